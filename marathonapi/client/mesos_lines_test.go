package client

import (
	"io"
	"strings"
	"testing"
)

func TestWithoutMesosLines(t *testing.T) {
	var pieces []io.Reader
	for _, piece := range []string{
		"I", "20261231 20:59:33.359766  5854 fet", "cher.cpp:623] Successfully fetched all URIs\n",
		"Preparing rootfs at '/var/", "lib'\n", "Changing root to /x\nready\napp: ", "Changing root to /y\nI2",
	} {
		pieces = append(pieces, strings.NewReader(piece))
	}

	const want = "ready\napp: Changing root to /y\nI2"
	if got, err := io.ReadAll(WithoutMesosLines(io.MultiReader(pieces...))); string(got) != want || err != nil {
		t.Errorf("log = %q, %v, want %q", got, err, want)
	}
}
