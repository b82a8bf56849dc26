package frame

import (
	"context"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
)

// RunFunc is the implementation of a subcommand.
type RunFunc func(context.Context, *flags.Values) error

// RequireLinux returns the run function unchanged if goos is "linux". Otherwise, it returns a function that fails with
// an explanation.
func RequireLinux(goos string, run RunFunc) RunFunc {
	if goos == "linux" {
		return run
	}
	return func(context.Context, *flags.Values) error {
		return server.Errorf(server.ExitFlag, "this command requires Linux, but this system is %s; "+
			"run it in a Linux container or virtual machine", goos)
	}
}
