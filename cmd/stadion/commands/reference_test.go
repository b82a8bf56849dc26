package commands

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stadion/cmd/stadion/commands/reference"
)

var rewriteReference = flag.Bool("rewrite", false, "write the reference pages of the manual instead of comparing them")

func TestReferencePagesAreCurrent(t *testing.T) {
	for name, want := range reference.Generate(rootCommand(nil)) {
		file := filepath.Join("../docs", name)
		page, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		switch introduction, got, hasMarker := strings.Cut(string(page), reference.Marker); {
		case !hasMarker:
			t.Errorf("%s lacks the line %s", file, reference.Marker)
		case *rewriteReference:
			if err := os.WriteFile(file, []byte(introduction+reference.Marker+want), 0o644); err != nil {
				t.Fatal(err)
			}
		case got != want:
			t.Errorf(`%s does not match the tables in the code; run "make docs"`, file)
		}
	}
}
