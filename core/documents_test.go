package core_test

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// specifications lists the documents that define rule codes.
var specifications = []string{
	"core/behaviour.md", "core/reliability.md", "marathonapi/ui/ui.md", "marathonapi/gateway/gateway.md", "offers/kubernetes/engine.md",
	"marathonapi/jobs/jobs.md", "marathonapi/jobs/metronome/metronome.md", "marathonapi/jobs/chronos/chronos.md",
}

const ruleForm = `[DJKTU]-\d\d|JI-\d+|(?:UP|[FIRS])[1-9]\d?`

var (
	rule      = regexp.MustCompile(`(^|[^\w-])(` + ruleForm + `)\b`)
	ruleTitle = regexp.MustCompile(`^\*\*(` + ruleForm + `)\.`)
	section   = regexp.MustCompile(`\b(?:behaviour|http-api|(?:behaviour|http-api|design|reliability|jobs)\.md) (?:section )?[A-E]?\.?\d`)
	source    = regexp.MustCompile(`\b[a-z][a-z0-9]\w*\.go\b(?:\.\w)?`)
	// The name of another project's module can end like that of a source file.
	importPath = regexp.MustCompile(`"github\.com/[^"]+"`)
)

// kinds lists the extensions of the files that are searched for references.
var kinds = []string{".go", ".md", ".sh", ".script", ".txt", ".yaml", ".json"}

// repositoryFiles returns the contents of the repository's sources, scripts and documents, keyed by path.
func repositoryFiles(t *testing.T) map[string]string {
	t.Helper()
	out := map[string]string{}
	err := filepath.WalkDir("..", func(file string, d fs.DirEntry, err error) error {
		name := d.Name()
		switch {
		case err != nil:
			return err
		case d.IsDir() && (name == "bin" || name == "fixtures" || len(name) > 2 && name[0] == '.' && name != ".github"):
			return filepath.SkipDir
		case d.IsDir() || !slices.Contains(kinds, path.Ext(name)) && name != "Makefile":
			return nil
		}
		text, err := os.ReadFile(file)
		out[strings.TrimPrefix(filepath.ToSlash(file), "../")] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// rulesOf returns the rule codes that a document defines in the first column of its tables, or in bold at the start of a
// paragraph.
func rulesOf(text string) (ids []string) {
	for line := range strings.Lines(text) {
		if m := ruleTitle.FindStringSubmatch(line); m != nil {
			ids = append(ids, m[1])
		}
		if first, _, isRow := strings.Cut(strings.TrimPrefix(line, "| "), " |"); isRow &&
			strings.HasPrefix(line, "| ") {
			for _, m := range rule.FindAllStringSubmatch(first, -1) {
				ids = append(ids, m[2])
			}
		}
	}
	return ids
}

// keepCandidateLines returns the lines that have a number or the name of a source file. No other line can have a reference, and
// the regular expressions are slow.
func keepCandidateLines(text string) string {
	var kept strings.Builder
	for line := range strings.Lines(text) {
		if strings.ContainsAny(line, "0123456789") || strings.Contains(line, ".go") {
			kept.WriteString(line)
		}
	}
	return kept.String()
}

// TestReferencesExist checks that every referenced rule and source file exists. Section numbers change, so nothing may cite them.
func TestReferencesExist(t *testing.T) {
	all := repositoryFiles(t)
	sources := map[string]bool{}
	for file := range all {
		sources[path.Base(file)] = true
	}
	rules := map[string]bool{}
	for _, file := range specifications {
		for _, id := range rulesOf(all[file]) {
			rules[id] = true
		}
	}
	for file, text := range all {
		if path.Ext(file) == ".json" {
			continue
		}

		text = keepCandidateLines(text)
		for _, m := range rule.FindAllStringSubmatch(text, -1) {
			if !rules[m[2]] {
				t.Errorf("%s names the rule %s, which no document states", file, m[2])
			}
		}
		if cited := section.FindString(text); cited != "" {
			t.Errorf("%s cites a section by number in %q; name the rule instead", file, cited)
		}
		for _, name := range source.FindAllString(importPath.ReplaceAllString(text, ""), -1) {
			isFile := strings.HasSuffix(name, ".go") // the name of a metric continues after ".go"
			if isFile && !sources[name] {
				t.Errorf("%s names %s, which is nowhere", file, name)
			}
		}
	}
}

var (
	link  = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	code  = regexp.MustCompile("`[^`\n]*`")
	noise = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// anchorsOf returns the link anchors of a page's headings.
func anchorsOf(text string) map[string]bool {
	out := map[string]bool{}
	for line := range strings.Lines(text) {
		if title := strings.TrimLeft(line, "#"); title != line {
			out[strings.ReplaceAll(noise.ReplaceAllString(strings.ToLower(strings.TrimSpace(title)), ""), " ",
				"-")] = true
		}
	}
	return out
}

// TestLinksResolve checks that all linked files and headings exist.
func TestLinksResolve(t *testing.T) {
	all := repositoryFiles(t)
	for file, text := range all {
		if path.Ext(file) != ".md" {
			continue
		}
		for _, m := range link.FindAllStringSubmatch(code.ReplaceAllString(text, ""), -1) {
			target, anchor, _ := strings.Cut(m[1], "#")
			if strings.Contains(target, "://") {
				continue
			}
			to := file
			if target != "" {
				to = path.Join(path.Dir(file), target)
			}
			if _, err := os.Stat(filepath.Join("..", to)); err != nil {
				t.Errorf("%s links %s: %v", file, m[1], err)
			} else if anchor != "" && !anchorsOf(all[to])[anchor] {
				t.Errorf("%s links %s, but there is no such heading", file, m[1])
			}
		}
	}
}

// TestWalkthroughIdentifiersExist checks that the identifiers in the design document's code walkthroughs are declared in the linked
// files.
func TestWalkthroughIdentifiersExist(t *testing.T) {
	all := repositoryFiles(t)
	row := regexp.MustCompile("(?m)^\\| (\\[.*) \\| (`.*) \\| .* \\|$")
	steps := 0
	for _, m := range row.FindAllStringSubmatch(all["core/design.md"], -1) {
		text := ""
		for _, f := range link.FindAllStringSubmatch(m[1], -1) {
			text += all[path.Join("core", f[1])]
		}
		for name := range strings.SplitSeq(m[2], ", ") {
			declared := regexp.MustCompile(`(?m)^(func (\(\w+ \*?\w+\) )?|type |var )` + strings.Trim(name, "`") + `\b`)
			if steps++; !declared.MatchString(text) {
				t.Errorf("%s has no %s", m[1], name)
			}
		}
	}
	if steps < 40 {
		t.Errorf("found only %d names, want at least 40", steps)
	}
}
