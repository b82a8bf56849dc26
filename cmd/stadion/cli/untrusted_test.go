package cli

import (
	"strings"
	"testing"

	"stadion/cmd/stadion/cli/terminal"
)

func TestDefinitionCannotControlATerminal(t *testing.T) {
	for output, want := range map[string]string{"json": `"ä\u009b2J"`, "yaml": `"ä\x9B2J"`} {
		var out strings.Builder
		c := &invocation{out: terminal.NewStream(&out)}
		c.output = output
		if err := c.printDefinition(map[string]string{"cmd": "ä\u009b2J"}, ""); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("printDefinition() as %s = %q, %v, want %s", output, out.String(), err, want)
		}
	}
}
