package reference

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
)

// Marker is the line that separates the introduction of a page from its generated part.
const Marker = `<!-- The rest of this page is generated from the code. Run "make docs" instead of editing it. -->` + "\n"

// Generate returns the generated part of each reference page, keyed by file name. The root argument is the binary's
// command tree.
func Generate(root *cobra.Command) map[string]string {
	pages := map[string]string{}
	for name, write := range map[string]func(*document){
		"reference-flags.md":       writeFlags,
		"reference-commands.md":    func(d *document) { writeCommands(d, root) },
		"reference-fields.md":      writeFields,
		"reference-labels.md":      writeLabels,
		"reference-metrics.md":     writeMetrics,
		"reference-permissions.md": writePermissions,
		"reference-api.md":         writeAPI,
	} {
		d := &document{}
		write(d)
		pages[name] = d.String()
	}
	return pages
}

// document builds Markdown.
type document struct{ strings.Builder }

// block adds a heading or a paragraph.
func (d *document) block(format string, args ...any) { fmt.Fprintf(d, "\n"+format+"\n", args...) }

// table starts a table with the given columns.
func (d *document) table(columns ...string) {
	d.block("| %s |\n|%s", strings.Join(columns, " | "), strings.Repeat("---|", len(columns)))
}

// row adds a row of Markdown cells to the current table.
func (d *document) row(cells ...string) {
	d.WriteString("|")
	for _, cell := range cells {
		d.WriteString(" " + strings.ReplaceAll(cell, "|", `\|`) + " |")
	}
	d.WriteString("\n")
}

// The code function formats each non-empty value as a Markdown code span and joins the spans with commas.
func code(values ...string) string {
	var spans []string
	for _, value := range values {
		if value != "" {
			spans = append(spans, "`"+value+"`")
		}
	}
	return strings.Join(spans, ", ")
}

// proseToken matches a flag or a variable name, or else a character that has a meaning in Markdown.
var proseToken = regexp.MustCompile(`\B--[a-z][\w-]*|\b[A-Z]+(?:_[A-Z]+)+\b|[\\*<\[~]|\b_|_\b`)

// prose converts plain text to Markdown, with flags and variable names formatted as code.
func prose(text string) string {
	return proseToken.ReplaceAllStringFunc(strings.ReplaceAll(text, "`", ""), func(token string) string {
		if len(token) == 1 {
			return `\` + token
		}
		return code(token)
	})
}

// sentence is like prose, but capitalizes the text and ends it with a period.
func sentence(text string) string {
	if text == "" {
		return ""
	}
	return prose(strings.ToUpper(text[:1]) + strings.TrimSuffix(text[1:], ".") + ".")
}
