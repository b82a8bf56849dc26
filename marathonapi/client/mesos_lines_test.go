package client

import (
	"io"
	"strings"
	"testing"
)

func TestWithoutMesosLines(t *testing.T) {
	var pieces []io.Reader
	for _, piece := range []string{"Preparing rootfs at '/var/", "lib'\n", "Changing root to /x\nready\napp: ", "Changing root to /y"} {
		pieces = append(pieces, strings.NewReader(piece))
	}

	const want = "ready\napp: Changing root to /y"
	if got, err := io.ReadAll(WithoutMesosLines(io.MultiReader(pieces...))); string(got) != want || err != nil {
		t.Errorf("log = %q, %v, want %q", got, err, want)
	}
}
