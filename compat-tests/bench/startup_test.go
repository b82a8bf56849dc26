package main

import (
	"os/exec"
	"regexp"
	"strconv"
	"testing"

	"stadion/compat-tests/harness"
)

// TestInitializersAreCheap limits the memory that Stadion's packages allocate before every command. That memory stands for the CPU
// time of the initializers and of the garbage collections that they cause, but does not depend on the machine.
func TestInitializersAreCheap(t *testing.T) {
	const maxBytesPerPackage, maxBytes = 1 << 20, 4 << 20

	command := exec.Command(harness.Binary(t), "version")
	command.Env = []string{"GODEBUG=inittrace=1"}
	trace, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, trace)
	}

	total := 0
	for _, m := range regexp.MustCompile(`(?m)^init (stadion/\S+) .* (\d+) bytes`).FindAllSubmatch(trace, -1) {
		bytes, _ := strconv.Atoi(string(m[2])) // The pattern admits only digits.
		if bytes > maxBytesPerPackage {
			t.Errorf("%s allocates %d bytes, want at most %d; use core/lazyregexp or sync.OnceValue", m[1], bytes, maxBytesPerPackage)
		}
		total += bytes
	}

	if total == 0 || total > maxBytes {
		t.Errorf("the initializers allocate %d bytes, want 1 to %d; GODEBUG=inittrace=1 lists them", total, maxBytes)
	}
}
