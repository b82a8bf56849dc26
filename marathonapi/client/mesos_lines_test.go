package client

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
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

func TestProcessTreeOfMesosIsOmitted(t *testing.T) {
	const log = "last words\nI20261231 20:59:33.359766  5854 executor.cpp:932] Sent SIGTERM to the following process trees:\n" +
		"[ \n-+- 12 sh -c echo one\nsleep 9 \n \\--- 13 sleep 9 \n]\nstopping\n[ \n--- 1 test\n]\n"
	const want = "last words\nstopping\n[ \n--- 1 test\n]\n"

	for _, r := range []io.Reader{strings.NewReader(log), iotest.OneByteReader(strings.NewReader(log))} {
		if got, err := io.ReadAll(WithoutMesosLines(r)); string(got) != want || err != nil {
			t.Errorf("log = %q, %v, want %q", got, err, want)
		}
	}
}
