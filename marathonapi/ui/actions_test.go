package ui

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"stadion/cmd/stadion/cli"
)

func TestDialogsShowValidCommands(t *testing.T) {
	for name, a := range actions {
		if a.command == "" {
			continue
		}

		command, args, err := cli.Root().Find(strings.Fields(a.command))
		if err != nil || command.HasSubCommands() {
			t.Errorf("the dialog %s shows the unknown command %q (error: %v)", name, a.command, err)
			continue
		}
		if err := command.ParseFlags(args); err != nil {
			t.Errorf("the dialog %s shows %q: %v", name, a.command, err)
		}
		if command.Flags().NArg() >= len(strings.Fields(command.Use)) {
			t.Errorf("the dialog %s shows %q, which has more arguments than %q", name, a.command, command.Use)
		}
	}
}

func TestSubmissionLogIsLimited(t *testing.T) {
	var log submissionLog
	keyOf := func(n int) [sha256.Size]byte { return sha256.Sum256(fmt.Append(nil, n)) }
	for n := range maxSubmissions + 1 {
		log.claim(keyOf(n))
	}

	if _, isNew := log.claim(keyOf(maxSubmissions)); isNew || len(log.entries) != maxSubmissions {
		t.Errorf("the log has %d entries, want the latest %d", len(log.entries), maxSubmissions)
	}
}

// An action without a simulated plan, such as a drain, is bound to the sentences that its dialog shows.
func TestFingerprintCoversTheSentences(t *testing.T) { // U-08
	before, after := &dialog{}, &dialog{}
	before.Effects, after.Effects = []string{"1 instance will move."}, []string{"1 instance will stop and find no other agent."}
	if before.Fingerprint() == after.Fingerprint() {
		t.Error("two different effects have the same fingerprint")
	}
}
