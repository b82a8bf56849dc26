package cli

import (
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestPendingInput(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	expect := func(name string, in *os.File, want bool) {
		t.Helper()
		if got := (&invocation{ctx: t.Context(), in: in}).awaitInput(); got != want {
			t.Errorf("awaitInput() with %s = %t, want %t", name, got, want)
		}
	}

	pipe, writer, err := os.Pipe()
	check(err)
	defer pipe.Close()
	expect("an idle pipe", pipe, false)

	_, err = writer.WriteString("row")
	check(err)
	check(writer.Close())
	expect("a pipe with data", pipe, true)

	if data, err := io.ReadAll(pipe); string(data) != "row" {
		t.Errorf("the pipe still has %q, %v, want all of its data", data, err)
	}
	expect("a closed and empty pipe", pipe, false)

	name := filepath.Join(t.TempDir(), "dump.sql")
	check(os.WriteFile(name, []byte("row"), 0o600))
	file, err := os.Open(name)
	check(err)
	defer file.Close()
	expect("a file", file, true)

	_, err = io.ReadAll(file)
	check(err)
	expect("a file that has been read", file, false)
}
