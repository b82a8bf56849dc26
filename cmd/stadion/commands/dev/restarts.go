package dev

import (
	"context"
	"errors"
	"net"

	"go.uber.org/zap"

	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/commands/serve"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
	"stadion/leader/store"
)

// runServer runs the server on its listeners until ctx is canceled. Stadion dev has no supervisor, and its exit would stop the tasks,
// so a server that has lost the leadership starts again. The function newOptions is called for each start.
func runServer(ctx context.Context, f *flags.Values, l *server.Listeners, log *zap.Logger,
	newOptions func() (server.Options, error)) error {
	// The gateway and the user know the port, which the system may have chosen.
	ports := options.HTTP(f)
	if ports.Plain {
		ports.Port = l.Addr().(*net.TCPAddr).Port
	}

	return serve.RunWithRestarts(ctx, log, canRestart, func() (err error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()

		o, err := newOptions()
		if err != nil {
			return err
		}
		if l == nil {
			if l, err = server.Listen(ports); err != nil {
				return err
			}
		}

		defer func() { l = nil }() // The server closes its listeners.
		return serve.Run(ctx, f, l, o)
	})
}

// canRestart reports whether a server has stopped for a reason that passes, such as a stalled disk.
func canRestart(err error) bool {
	if errors.Is(err, server.ErrAbdicated) { // Marathon's clients expect the exit.
		return false
	}

	code := frame.ExitCodeOf(err)
	return code == server.ExitLeadershipLost || code == server.ExitStoreUnreachable || errors.Is(err, store.ErrUnavailable)
}
