package compat

import (
	"net/http/httptest"
	"slices"
	"testing"

	"stadion/core"
	"stadion/core/state"
)

func TestFramesAreTranslatedAcrossWrites(t *testing.T) {
	const (
		head = "id: 1-1.1\r\nevent: deployment_failed\r\ndata: "
		sent = head + `{"eventType":"deployment_failed","reason":"x"}` + frameEnd
		want = head + `{"eventType":"deployment_failed"}` + frameEnd
	)
	for size := 1; size <= 2*len(sent); size++ {
		out := httptest.NewRecorder()
		w := &EventWriter{ResponseWriter: out,
			Current: func() (core.CompatVersion, *state.View) { return core.Compat1_4, nil }}
		for _, piece := range append(slices.Collect(slices.Chunk([]byte(sent+sent), size)), []byte(keepAlive)) {
			if n, err := w.Write(piece); n != len(piece) || err != nil {
				t.Fatalf("wrote %d of %d bytes: %v", n, len(piece), err)
			}
		}
		if got := out.Body.String(); got != want+want+keepAlive {
			t.Fatalf("in pieces of %d bytes: %q", size, got)
		}
	}
}
