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

// exitWith returns an error that makes the process exit with code.
func exitWith(code int, format string, args ...any) error {
	return server.Errorf(code, format, args...)
}

// codeOf returns the exit code for an error, which is 0 for nil.
func codeOf(err error) int {
	if err == nil {
		return 0
	}
	var e *server.Error
	if errors.As(err, &e) {
		return e.Code
	}
	var c *cli.Error
	if errors.As(err, &c) {
		return c.Code
	}
	return server.ExitInternal
}
