package ui

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"stadion/core/format"
)

var (
	// assignmentPattern matches a line of an .env file up to the "=".
	assignmentPattern = regexp.MustCompile(`^(?:export[\s\p{Zs}]+)?([\pL_][\pL\d_.-]*)[\t\p{Zs}]*=`)
	quotedPattern     = regexp.MustCompile(`^(?s:"((?:[^"\\]|\\.)*)"|'([^']*)')`)
	commentPattern    = regexp.MustCompile(`[\t\p{Zs}]#.*`)

	unescapeValue = strings.NewReplacer(`\n`, "\n", `\r`, "\r", `\t`, "\t", `\"`, `"`, `\$`, "$", `\\`, `\`).Replace
)

// parseDotenv returns the names and values in an .env file in their order, including repeated names. Like Docker Compose, it accepts
// comments, "export" and quoted values with several lines. Unlike Compose and the libraries for this format, it expands no variables,
// because a "$" in a password must stay and the server's own variables must not appear.
func parseDotenv(text string) (variables [][]string, err error) {
	text = browserText(strings.ReplaceAll(text, "\uFEFF", ""))
	for rest := strings.TrimSpace(text); rest != ""; rest = strings.TrimSpace(rest) {
		if rest[0] == '#' {
			_, rest, _ = strings.Cut(rest, "\n")
			continue
		}

		// An error does not quote the line, which may be a secret.
		start := len(strings.TrimRightFunc(text, unicode.IsSpace)) - len(rest)
		fail := func(problem string) error {
			return fmt.Errorf("line %d %s", 1+strings.Count(text[:start], "\n"), problem)
		}

		m := assignmentPattern.FindStringSubmatch(rest)
		if m == nil {
			return nil, fail("does not have the form NAME=value")
		}

		var value, problem string
		if value, rest, problem = cutValue(rest[len(m[0]):]); problem != "" {
			return nil, fail(problem)
		}
		if variables = append(variables, []string{m[1], value}); len(variables) > maxRows {
			return nil, fail(fmt.Sprintf("exceeds the limit of %d variables; edit the JSON instead", maxRows))
		}
	}
	return variables, nil
}

// cutValue returns the value at the start of text and the lines after it, or a phrase that describes why the value is invalid.
func cutValue(text string) (value, rest, problem string) {
	line, rest, _ := strings.Cut(text, "\n")
	value = strings.TrimSpace(commentPattern.ReplaceAllString(line, ""))
	if strings.IndexAny(value, "“”‘’„") == 0 {
		return "", "", `has a typographic quote; use " instead`
	}
	if strings.IndexAny(value, `"'`) != 0 {
		return value, rest, ""
	}

	text = strings.TrimLeftFunc(text, unicode.IsSpace)
	m := quotedPattern.FindStringSubmatch(text)
	if m == nil {
		return "", "", "has no closing quote"
	}

	tail, rest, _ := strings.Cut(text[len(m[0]):], "\n")
	if tail = strings.TrimSpace(tail); tail != "" && tail[0] != '#' {
		return "", "", "has text after its closing quote"
	}
	return unescapeValue(m[1]) + m[2], rest, ""
}

// importVariables turns the pasted .env file into rows. A variable that the form already has gets the new value. If the file is invalid,
// its field stays open with the error.
func (f *form) importVariables() {
	p := f.part(variablesPartName)
	variables, err := parseDotenv(*f.Paste)
	rows := p.filledRows()
	replaceable, added := slices.Clone(rows), 0
	targets := make([]*row, len(variables))
	for n, v := range variables {
		// If the file repeats a name, that name gets a second row, so that the form reports the duplicate.
		if k := slices.IndexFunc(replaceable, func(r *row) bool { return r.Cells[0].value() == v[0] }); k >= 0 {
			targets[n] = replaceable[k]
			replaceable = slices.Delete(replaceable, k, k+1)
		} else {
			added++
		}
	}

	if err == nil && (len(rows)+added > maxRows || p.IsTooLong()) {
		err = fmt.Errorf("edit lists with more than %d entries in the JSON", maxRows)
	}
	if err != nil {
		f.PasteError, f.Focus = format.Sentence(err.Error()), "field-dotenv"
		return
	}

	p.Rows, f.Paste, f.Focus = rows, nil, "add-"+p.Name
	for n, v := range variables {
		if targets[n] == nil {
			p.addRow(v...)
		} else {
			targets[n].Cells[1].Text = browserText(v[1])
		}
	}
}
