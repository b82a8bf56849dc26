/*
Command stadion contains all of Stadion in one static binary. Package commands defines its subcommands.

The flags have Marathon's names, and each can also be set with the environment variable MARATHON_<NAME>. The exit codes match
Marathon's.
*/
package main

import (
	"embed"
	"os"

	"stadion/cmd/stadion/commands"
	"stadion/cmd/stadion/startup"
)

// manualFiles holds the pages of the manual and the packaging files that they link to.
//
//go:embed docs packaging
var manualFiles embed.FS

func main() {
	startup.Finish()
	os.Exit(commands.Main(os.Args[1:], manualFiles))
}
