package compat

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
)

func newResponse(version core.CompatVersion, route string, w http.ResponseWriter) *ResponseWriter {
	w.Header().Set("Content-Type", "application/json")
	return (&Translator{Version: version, View: &state.New().View, Route: route}).WrapWriter(w)
}

const (
	tasks111 = `{"tasks":[{"id":"a","state":"TASK_FAILED","localVolumes":[],"role":"r"},` +
		`{"id":"\"}]","state":"TASK_RUNNING","localVolumes":[],"role":"r"},` +
		`{"id":"c","state":"TASK_KILLED","localVolumes":[{}],"role":"r"}]}`
	tasks17 = `{"tasks":[{"id":"\"}]","state":"TASK_RUNNING","localVolumes":[]},` +
		`{"id":"c","state":"TASK_STAGING","localVolumes":[{}]}]}`
)

func TestResponseDoesNotDependOnHowItIsSplitIntoWrites(t *testing.T) {
	for size := 1; size <= len(tasks111); size++ {
		recorder := httptest.NewRecorder()
		w := newResponse(core.Compat1_7, "POST /v2/tasks/delete", recorder)
		for chunk := range slices.Chunk([]byte(tasks111), size) {
			if _, err := w.Write(chunk); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil || recorder.Body.String() != tasks17 {
			t.Fatalf("writes of %d bytes: got %s, %v; want %s", size, recorder.Body, err, tasks17)
		}
	}
}

func TestLongListIsNotBuffered(t *testing.T) {
	recorder := httptest.NewRecorder()
	w := newResponse(core.Compat1_10, "GET /v2/pods", recorder)
	const pod, count = `{"id":"/pod"},`, 20_000
	if _, err := w.Write([]byte(`[` + strings.Repeat(pod, count))); err != nil {
		t.Fatal(err)
	}
	if held := count*len(pod) - recorder.Body.Len(); held > outputBufferSize {
		t.Errorf("%d bytes are held back, want at most %d", held, outputBufferSize)
	}
	if err := w.Close(); !errors.Is(err, errIncomplete) {
		t.Errorf("Close in the middle of the list returned %v, want %v", err, errIncomplete)
	}
}

type brokenWriter struct{ http.ResponseWriter }

var errBroken = errors.New("broken pipe")

func (brokenWriter) Write([]byte) (int, error) { return 0, errBroken }

func TestWriteErrorReachesTheHandler(t *testing.T) {
	w := newResponse(core.Compat1_7, "POST /v2/tasks/delete", brokenWriter{httptest.NewRecorder()})
	defer w.Close()
	if _, err := w.Write([]byte(tasks111)); !errors.Is(err, errBroken) {
		t.Errorf("Write returned %v, want %v", err, errBroken)
	}
}

func TestNewestVersionNeedsNoWriter(t *testing.T) {
	if w := newResponse(core.CompatNewest, "GET /v2/pods", httptest.NewRecorder()); w != nil {
		t.Error("the response of the newest version is translated")
	}
}
