package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/setup"
	"stadion/core"
	"stadion/core/state"
	"stadion/leader/store"
	"stadion/offers/fence"
	"stadion/offers/mesos"
)

// setupCommand returns "stadion setup" with its subcommands for a running cluster.
func setupCommand() *cobra.Command {
	help := "\nCommands for a running cluster\n"
	parent := newCommand(flags.Setup, nil)
	parent.RunE = func(c *cobra.Command, args []string) error {
		return parseAndRun(c, flags.Setup, args, help, requireLinux(runtime.GOOS, runSetup))
	}
	m := setup.Maintenance{Out: os.Stdout}
	add := func(spec flags.Command, run runFunc) {
		help += fmt.Sprintf("  %-9s%s\n", strings.TrimPrefix(spec.Name, "setup "), spec.Summary)
		parent.AddCommand(newCommand(spec, func(ctx context.Context, f *flags.Values) error { return withSetupExitCode(run(ctx, f)) }))
	}
	add(flags.SetupRemove, func(ctx context.Context, f *flags.Values) error { return m.Remove(ctx, f.Operand(), false) })
	add(flags.SetupReplace, func(ctx context.Context, f *flags.Values) error { return m.Remove(ctx, f.Operand(), true) })
	add(flags.SetupRecover, func(ctx context.Context, f *flags.Values) error {
		return m.Recover(ctx, setup.Recovery{Backup: f.Operand(), Confirm: confirmOnlyServer(ctx, f, "recover")})
	})
	add(flags.SetupUser, func(ctx context.Context, f *flags.Values) error {
		return m.SetUser(ctx, f.Operand(), f.Setup.Permissions, func() (string, error) { return readNewPassword(ctx) })
	})
	add(flags.SetupSecret, func(ctx context.Context, f *flags.Values) error {
		return m.SetSecret(ctx, f.Operand(), func() ([]byte, error) { return readSecretValue(ctx) })
	})
	return parent
}

// confirmOnlyServer returns a function that prompts the operator to type a word. It returns nil if --yes is set.
func confirmOnlyServer(ctx context.Context, f *flags.Values, word string) func() error {
	if f.IsConfirmed {
		return nil
	}
	return func() error {
		fmt.Printf("\nThis machine will become the only server. The other servers must be lost or stay switched off.\n"+
			"Type %q to continue: ", word)
		answer, err := readInputLine(ctx, false)
		if err != nil || answer != word {
			return errors.New("the recovery was not confirmed, and nothing was changed; use --yes in a script")
		}
		return nil
	}
}

// runCheckEngines implements setup.CheckEnginesCommand.
func runCheckEngines(ctx context.Context) error {
	f, err := flags.Server.Parse(nil, os.Environ())
	if err != nil {
		return err
	}
	archive, err := store.ReadBackup(os.Stdin)
	if err != nil {
		return err
	}
	restored, _, err := archive.Load(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("The selected data is intact. Apps and pods: %d. Jobs: %d.\n", len(slices.Collect(restored.SpecsBelow(core.Root))),
		len(slices.Collect(restored.Jobs(""))))
	err = printNewerTasks(ctx, f, &restored.View)
	if err != nil {
		fmt.Printf("Warning: cannot compare the data with the tasks on Mesos: %v\n", err)
	}
	fmt.Println("Checking that no other server controls the tasks. This can take half a minute.")
	err = checkNoLiveScheduler(ctx, f, &restored.View)
	switch {
	case errors.Is(err, fence.ErrOccupied):
		return fmt.Errorf("%w; the cluster is not lost, so repair the connection to it, or stop all its servers first", err)
	case err != nil:
		return fmt.Errorf("%w; the cluster may still be running, so repair the connection to the engine first", err)
	}
	return nil
}

// printNewerTasks lists the tasks on Mesos that a state lacks. They are the only evidence of changes on the lost machines.
func printNewerTasks(ctx context.Context, f *flags.Values, restored *state.View) error {
	const timeout = 15 * time.Second
	framework := restored.Connection(core.Mesos).FrameworkID
	if f.Mesos.Master == "" || framework == "" {
		return nil
	}
	master, err := masterAccess(f)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	newer, err := mesos.ActiveTasks(ctx, master, framework)
	if err != nil {
		return err
	}
	for i := range restored.Instances() {
		for _, task := range i.Tasks {
			delete(newer, task.ID)
		}
	}
	if len(newer) > 0 {
		fmt.Println("These tasks on Mesos are newer than the selected data. They keep running, but their definitions may be lost:")
	}
	for _, id := range slices.Sorted(maps.Keys(newer)) {
		fmt.Printf("  %s\n", id)
	}
	return nil
}

// readSecretValue returns the exact contents of stdin. In a terminal, it prompts for one line.
func readSecretValue(ctx context.Context) ([]byte, error) {
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return io.ReadAll(io.LimitReader(os.Stdin, installation.MaxSecretBytes+1))
	}
	fmt.Fprint(os.Stderr, "Value: ")
	line, err := readInputLine(ctx, true)
	return []byte(line), err
}

// readNewPassword prompts twice for a password. Without a terminal, it reads one line from stdin.
func readNewPassword(ctx context.Context) (string, error) {
	prompts := []string{""}
	isTerminal := term.IsTerminal(int(os.Stdin.Fd()))
	if isTerminal {
		prompts = []string{"New password: ", "Repeat the password: "}
	}
	var password string
	for n, prompt := range prompts {
		fmt.Fprint(os.Stderr, prompt)
		line, err := readInputLine(ctx, isTerminal)
		switch {
		case err != nil:
			return "", fmt.Errorf("read the password: %w", err)
		case line == "":
			return "", errors.New("the password is empty; type it at the prompt, or write it to stdin")
		case n > 0 && line != password:
			return "", errors.New("the passwords differ, and nothing was changed")
		}
		password = line
	}
	return password, nil
}

// readInputLine reads one line from stdin, and returns early if ctx is canceled. isHidden requires a terminal.
func readInputLine(ctx context.Context, isHidden bool) (string, error) {
	fd := int(os.Stdin.Fd())
	read := func() ([]byte, error) { return bufio.NewReader(os.Stdin).ReadBytes('\n') }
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
		return strings.TrimRight(string(line), "\r\n"), nil
	}
}
