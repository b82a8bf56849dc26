package cli

import (
	"bytes"
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"stadion/core"
)

func onStaging() *invocation {
	root := Root(ListFirst(&cobra.Command{Use: "setup"}), &cobra.Command{Use: "recover"})
	return &invocation{command: root, commonFlags: commonFlags{servers: Connection{context: "staging"}}}
}

func TestErrorOfTheServerSuggestsACommandForTheSameCluster(t *testing.T) {
	c := onStaging()
	c.ctx = t.Context()

	err := c.errorWithHints(&core.Error{Kind: core.Unavailable, Message: `Run "stadion job resume".`})
	for _, want := range []string{`Run "stadion --context staging job resume".`, "Check the cluster: stadion --context staging cluster"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %q, want it to contain %q", err, want)
		}
	}
}

func TestRelayChangesOnlyCommandsThatCallTheServer(t *testing.T) {
	c := onStaging()
	if got, want := c.relay("Restore it: stadion rollback /web"), "Restore it: stadion --context staging rollback /web"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	for _, message := range []string{`Run "sudo stadion cluster" there.`, `Repeat "stadion setup --join".`, `Run "stadion recover".`,
		"The prefix stadion is reserved.", "Undo it: stadion --context staging rollback /web"} {
		if got := c.relay(message); got != message {
			t.Errorf("got %q, want the unchanged message %q", got, message)
		}
	}
}

// The black-box tests see only the suggestions of the situations that they create. This test covers the others.
func TestNoLiteralSuggestsACommandWithoutTheServer(t *testing.T) {
	suggestion := regexp.MustCompile(`(^.|: |")stadion [a-z%]`)
	needsNoServer := regexp.MustCompile(`stadion (dev|init|help|setup|recover|login (URL|%s)|context|(\w+ )*--help)`)

	var files []string
	for _, pattern := range []string{"*.go", "*/*.go"} {
		matches, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, matches...)
	}

	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") || name == "suggestions.go" {
			continue
		}
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}

		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(name, -1, len(source)), source, nil, 0)
		field := ""
		for _, kind, literal := s.Scan(); kind != token.EOF; _, kind, literal = s.Scan() {
			if kind == token.IDENT {
				field = literal
			}

			// A help text knows no server. The other exceptions only name the running command, or describe one that runs on a server.
			isExempt := field == "long" || name == "help.go" || field == "connectOldScheduler" ||
				strings.Contains(literal, "if root runs it")
			if kind != token.STRING || isExempt || !suggestion.MatchString(needsNoServer.ReplaceAllString(literal, "")) {
				continue
			}
			if isMapKey := bytes.Contains(source, []byte(literal+":")); !isMapKey {
				t.Errorf("%s must build the command in %s with commandf", name, literal)
			}
		}
	}
}
