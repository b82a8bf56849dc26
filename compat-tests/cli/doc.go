// Package cli tests the command line as people use it: the built binary in a shell, in pipes and on a terminal, against
// servers with real tasks, and against one that has only Marathon's API. With -rewrite it makes the recordings in
// cmd/stadion/cli/README.md anew.
package cli
