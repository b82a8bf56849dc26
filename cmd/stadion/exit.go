package main

import (
	"errors"

	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/server"
)

// The exit codes that the other commands share with the server.
const (
	exitStoreUnreachable = server.ExitStoreUnreachable
	exitStoreLost        = server.ExitStoreLost
	exitBind             = server.ExitBind
	exitFlag             = server.ExitFlag
)

// exitWith returns an error that makes the process exit with the given code.
func exitWith(code int, format string, args ...any) error {
	return server.Errorf(code, format, args...)
}

// exitCodeOf returns the exit code for an error, which is 0 for nil.
func exitCodeOf(err error) int {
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
