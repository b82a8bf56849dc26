package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"

	"stadion/compat-tests/harness"
)

// wrapper is the program stadion of a shell. It also passes the server in STADION_URL as a flag, unless the command selects its
// own server or needs none. Every test thereby also checks that the suggested commands name that server.
const wrapper = `#!/bin/sh
case " $* " in
*" --server "* | *" --context "* | *" --etcd_"*) ;;
" init "* | " login "* | " context "* | " completion "* | " __complete "* | " -"* | "  ") ;;
*) if [ -n "$STADION_URL" ]; then set -- --server "$STADION_URL" "$@"; fi ;;
esac
exec %q "$@"
`

var (
	serverFlag = regexp.MustCompile(`stadion\s+--server\s+\S+\s+`)

	// commandWithoutFlags matches a command whose first argument is not a flag, with the text that introduces it.
	commandWithoutFlags = regexp.MustCompile(`(?:: |"|\b[Rr]un |\b[Uu]se |\| )stadion [a-z][^"\n]*?(?:   |"|\n|$)`)
	needsNoServer       = regexp.MustCompile(`stadion (dev|init|setup|recover|takeover|login|context)\b|--help`)
)

func installWrapper(t *testing.T, dir string) {
	script := fmt.Appendf(nil, wrapper, harness.Binary(t))

	// A write that is open during the fork of a parallel test would make the execution fail with "text file busy".
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()

	if err := os.WriteFile(filepath.Join(dir, "stadion"), script, 0o700); err != nil {
		t.Fatal(err)
	}
}

// checkSuggestions fails the test if the output suggests a command that would run against another server than the selected one.
func (p *process) checkSuggestions() {
	if slices.Contains(p.cmd.Env, "STADION_URL=") || needsNoServer.MatchString(p.line) {
		return
	}

	for _, command := range commandWithoutFlags.FindAllString(p.all.raw(), -1) {
		if !needsNoServer.MatchString(command) {
			p.Errorf("$ %s\nsuggests a command without the flag that selected the server: %s", p.line, command)
		}
	}
}
