package project

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

const (
	guidePath      = "../../cmd/stadion/docs/project.md"
	clusterHeading = "\n## Set up the cluster\n"
)

var codeBlock = regexp.MustCompile("(?ms)^```\\w*(?: title=\"(\\S+)\")?\n(.*?)\n```$")

// guide holds the code blocks of a part of the manual's page that a test has not run yet.
type guide struct {
	blocks []block
}

// block is a code block of the page.
type block struct {
	script   string
	commands int      // the number of commands in the script, including those in a loop
	output   []string // the lines of output that the page shows
}

// readGuide returns the parts of the page about the laptop and about production.
func readGuide(t *testing.T) (onLaptop, inProduction *guide) {
	page, err := os.ReadFile(guidePath)
	harness.NoError(t, err)

	before, after, found := strings.Cut(string(page), clusterHeading)
	if !found {
		t.Fatalf("%s lacks the heading %q", guidePath, clusterHeading)
	}
	return parseGuide(before), parseGuide(after)
}

func parseGuide(markdown string) *guide {
	g := &guide{}
	for _, match := range codeBlock.FindAllStringSubmatch(markdown, -1) {
		if file := match[1]; file != "" {
			g.blocks = append(g.blocks, block{script: "cat >" + file + " <<'EOF'\n" + match[2] + "\nEOF"})
		} else {
			g.blocks = append(g.blocks, parseCommands(match[2]))
		}
	}
	return g
}

// parseCommands separates the commands of a block, which start with "$ " and continue on indented lines, from their output.
func parseCommands(contents string) block {
	var b block
	var lines []string
	for line := range strings.SplitSeq(strings.ReplaceAll(contents, "\\\n", ""), "\n") {
		command, isCommand := strings.CutPrefix(line, "$ ")
		if isCommand || strings.HasSuffix(line, "&&") {
			b.commands++
		}

		if isCommand || strings.HasPrefix(line, " ") {
			lines = append(lines, command)
		} else {
			b.output = append(b.output, line)
		}
	}

	b.script = strings.Join(lines, "\n")
	return b
}

// next removes and returns the next block. The block must contain the phrase, which keeps the test in step with the page.
func (g *guide) next(t *testing.T, phrase string) block {
	t.Helper()
	if len(g.blocks) == 0 || !strings.Contains(g.blocks[0].script, phrase) {
		t.Fatalf("the next block of the page lacks %q; the remaining blocks are %v", phrase, g.blocks)
	}

	b := g.blocks[0]
	g.blocks = g.blocks[1:]
	return b
}

func (g *guide) checkFinished(t *testing.T) {
	t.Helper()
	if len(g.blocks) > 0 {
		t.Errorf("these blocks of the page did not run: %v", g.blocks)
	}
}

// replace returns the block's script after the replacements, which are pairs of a string and its substitute.
func (b block) replace(replacements ...string) string {
	return strings.NewReplacer(replacements...).Replace(b.script)
}

// checkOutput requires the lines that the page shows. The page's "thu" represents any day of the week.
func (b block) checkOutput(t *testing.T, output string) {
	t.Helper()
	for _, line := range b.output {
		requireOutput(t, output, strings.ReplaceAll(regexp.QuoteMeta(line), " thu", ` \w{3}`)+`\b`)
	}
}
