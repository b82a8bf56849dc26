/*
Package cli holds the commands that talk to a running server, or to a Marathon, over the HTTP API alone. README.md is
their manual; the rules are U-30 to U-36.

	commands.go  flags.go    the tables of commands and flags, which help and completion share
	backend.go  marathon.go  what is asked of a server: Stadion answers in the types of marathonapi/status, and
	                         Marathon's answers are put into the same types as far as they go
	change.go                every change: plan, deployments in the way, question, request
	wait.go                  --wait
	console.go               terminal or pipeline: tables, lines that change in place, questions
	errors.go                exit codes, and the command that helps

Statuses, sentences and advice are the server's (U-10); this package only lays them out. Results go to stdout and all
else to stderr.
*/
package cli
