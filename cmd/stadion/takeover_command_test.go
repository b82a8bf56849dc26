package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestTakeoverUsageErrors(t *testing.T) {
	for args, want := range map[string]string{
		"takeover revert --bogus": "stadion takeover revert --help",
	} {
		root := rootCommand()
		root.SetArgs(strings.Fields(args))
		if err := root.ExecuteContext(t.Context()); exitCodeOf(err) != exitFlag ||
			!strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got the error %v, want %q", args, err, want)
		}
	}
}
