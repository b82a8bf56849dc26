package cli

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"

	"golang.org/x/term"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core/textfile"
)

// readInterruptibly calls read and returns early if ctx is canceled. Ctrl-C does not by itself interrupt a read from the
// keyboard or a pipe.
func readInterruptibly[T any](ctx context.Context, read func() (T, error)) (zero T, _ error) {
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = read()
		done <- err
	}()

	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return zero, ctx.Err()
	}
}

// isInteractive reports whether the user can be prompted, which requires stdin and stderr to be terminals.
func (c *invocation) isInteractive() bool {
	_, ok := terminal.FD(c.in)
	return ok && c.log.IsTerminal()
}

// prompt prints a prompt and returns the line that the user types. At the end of the input it returns "".
func (c *invocation) prompt(question string) (string, error) {
	fmt.Fprint(c.log, terminal.StripControls(question)+" ")
	answer, err := readInterruptibly(c.ctx, func() (string, error) { return bufio.NewReader(c.in).ReadString('\n') })
	if err != nil {
		fmt.Fprintln(c.log)
	}
	return strings.TrimSpace(answer), c.ctx.Err()
}

// readStdin reads all of stdin. If stderr is a terminal, it then switches the input to /dev/tty, so that the command
// can still prompt the user after it has read its input from a pipe.
func (c *invocation) readStdin() ([]byte, error) {
	in := c.in
	data, err := readInterruptibly(c.ctx, func() ([]byte, error) { return textfile.ReadAll(in, stdinName) })
	if c.log.IsTerminal() {
		if tty, err := os.Open(keyboardDevice); err == nil {
			c.in = tty
		}
	}
	return data, err
}

// readHidden prompts for one line without showing it. Without a terminal, it returns all of stdin.
func (c *invocation) readHidden(prompt string) ([]byte, error) {
	fd, ok := terminal.FD(c.in)
	if !ok {
		return c.readStdin()
	}

	termState, err := term.GetState(fd)
	if err != nil {
		return nil, err
	}
	defer term.Restore(fd, termState) // restores echo even after Ctrl-C

	fmt.Fprint(c.log, prompt)
	defer fmt.Fprintln(c.log)
	return readInterruptibly(c.ctx, func() ([]byte, error) { return term.ReadPassword(fd) })
}
