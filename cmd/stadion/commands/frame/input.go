package frame

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"stadion/core/textfile"
)

// ReadInputLine reads one line from stdin, and returns early if ctx is canceled. isHidden requires a terminal.
func ReadInputLine(ctx context.Context, isHidden bool) (string, error) {
	fd := int(os.Stdin.Fd())
	var in io.Reader = os.Stdin
	if !term.IsTerminal(fd) {
		in = textfile.NewReader(in)
	}

	read := func() ([]byte, error) { return bufio.NewReader(in).ReadBytes('\n') }
	if isHidden {
		state, err := term.GetState(fd)
		if err != nil {
			return "", err
		}
		defer func() {
			_ = term.Restore(fd, state) // An interruption would otherwise leave the echo switched off.
			fmt.Fprintln(os.Stderr)
		}()
		read = func() ([]byte, error) { return term.ReadPassword(fd) }
	}

	var line []byte
	done := make(chan error, 1)
	go func() {
		var err error
		line, err = read()
		done <- err
	}()

	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case err := <-done:
		if err != nil && !errors.Is(err, io.EOF) {
			return "", err
		}
		return strings.TrimRight(string(line), "\r\n"), textfile.Check(line)
	}
}
