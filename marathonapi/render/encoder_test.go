package render

import (
	"testing"

	"stadion/core"
)

func TestTimestampHasFormatOfAPI(t *testing.T) {
	for at, want := range map[core.Timestamp]string{
		0:                 `"1970-01-01T00:00:00.000Z"`,
		1:                 `"1970-01-01T00:00:00.001Z"`,
		1_700_000_000_012: `"2023-11-14T22:13:20.012Z"`,
	} {
		var e Encoder
		e.Timestamp(at)
		if got, err := e.Bytes(); err != nil || string(got) != want {
			t.Errorf("Timestamp(%d) = %q, %v, want %q", at, got, err, want)
		}
	}
}
