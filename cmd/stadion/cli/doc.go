/*
Package cli implements the commands that talk to a running server. They use only the HTTP API.
The user guide is ../docs/command-line.md, and rules U-30 to U-36 specify the behavior.

	commands.go              the table of commands, shared by help and completion
	flags.go                 how a command gets its own flags, which are declared next to its code
	connection.go            the flags that select a server
	backend.go               server queries, whose responses have the types of marathonapi/types
	change.go                the steps of every change: preview, conflict check, confirmation, request
	wait.go                  the wait for the result of a change
	prompts.go               input from the keyboard and from stdin
	errors.go                exit codes and suggested commands

These parts are packages of their own, which know nothing about commands:

	terminal                 lines and tables for terminals and pipelines
	contexts                 the saved contexts, and the choice of a server and its credentials
	handover                 the import and handover of the jobs of Metronome and Chronos
	waiting                  the loop of every wait, and the display of its progress

Statuses, explanations and advice come from the server, and this package only formats them. Results go to stdout, and
everything else goes to stderr.
*/
package cli
