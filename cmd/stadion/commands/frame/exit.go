package frame

import (
	"errors"

	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/server"
)

// ExitCodeOf returns the exit code for an error, which is 0 for nil.
func ExitCodeOf(err error) int {
	if err == nil {
		return 0
	}

	var serverErr *server.Error
	if errors.As(err, &serverErr) {
		return serverErr.Code
	}

	var cliErr *cli.Error
	if errors.As(err, &cliErr) {
		return cliErr.Code
	}

	return server.ExitInternal
}

// ExitSetupFailed is the exit code of "stadion setup" and "stadion takeover start" after any failure except an invalid flag.
const ExitSetupFailed = 1

// WithSetupExitCode gives an error the code ExitSetupFailed, unless it already has a code.
func WithSetupExitCode(err error) error {
	if err == nil || ExitCodeOf(err) == server.ExitFlag {
		return err
	}
	return server.Errorf(ExitSetupFailed, "%w", err)
}
