package project

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

const (
	guidePath      = "../../cmd/stadion/docs/project.md"
	clusterHeading = "\n## Set up the cluster\n"
)

var codeBlock = regexp.MustCompile("(?ms)^```\\w*\n(.*?)\n```$")

// guide holds the code blocks of a part of the manual's page that a test has not run yet.
type guide struct {
	blocks []block
}

// block is a code block of the page.
type block struct {
	script string
	output []string // the lines of output that the page shows
}

// readGuide returns the parts of the page about the laptop and about production.
func readGuide(t *testing.T) (onLaptop, inProduction *guide) {
	page, err := os.ReadFile(guidePath)
	must(t, err)

	before, after, found := strings.Cut(string(page), clusterHeading)
	if !found {
		t.Fatalf("%s lacks the heading %q", guidePath, clusterHeading)
	}
	return parseGuide(before), parseGuide(after)
}

func parseGuide(markdown string) *guide {
	g := &guide{}
	for _, match := range codeBlock.FindAllStringSubmatch(markdown, -1) {
		var commands, output []string
		for line := range strings.SplitSeq(strings.ReplaceAll(match[1], "\\\n", ""), "\n") {
			if command, isCommand := strings.CutPrefix(line, "$ "); isCommand {
				commands = append(commands, command)
			} else {
				output = append(output, line)
			}
		}
		g.blocks = append(g.blocks, block{strings.Join(commands, "\n"), output})
	}
	return g
}

// next removes and returns the next block. The block must contain the phrase, which keeps the test in step with the page.
func (g *guide) next(t *testing.T, phrase string) block {
	t.Helper()
	if len(g.blocks) == 0 || !strings.Contains(g.blocks[0].script, phrase) {
		t.Fatalf("the next block of %s lacks %q; the remaining blocks are %q", guidePath, phrase, g.blocks)
	}

	b := g.blocks[0]
	g.blocks = g.blocks[1:]
	return b
}

func (g *guide) checkFinished(t *testing.T) {
	t.Helper()
	if len(g.blocks) > 0 {
		t.Errorf("these blocks of %s did not run: %q", guidePath, g.blocks)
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
