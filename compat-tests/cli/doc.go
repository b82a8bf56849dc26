// Package cli tests the command line as users run it: in a shell, in pipes and on a terminal. It runs the built binary
// against servers with real tasks and against a server that offers only Marathon's API. The -rewrite flag regenerates
// the recorded sessions in cmd/stadion/cli/README.md.
package cli
