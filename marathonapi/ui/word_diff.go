package ui

import (
	"html/template"
	"regexp"
	"strings"

	"github.com/pmezard/go-difflib/difflib"
)

var wordPattern = regexp.MustCompile(`(?s)\pN+(?:[.,]\pN+)+|[\pL\pN]+|.`)

// markChanges escapes a value and highlights the words that the other value lacks. It highlights nothing if the values
// have little in common.
func markChanges(value, other string) template.HTML {
	words := wordPattern.FindAllString(value, -1)
	matcher := difflib.NewMatcher(words, wordPattern.FindAllString(other, -1))
	areSimilar := matcher.Ratio() >= 0.5

	var out strings.Builder
	for _, op := range matcher.GetOpCodes() {
		part := template.HTMLEscapeString(strings.Join(words[op.I1:op.I2], ""))
		if areSimilar && op.Tag != 'e' && part != "" {
			part = "<mark>" + part + "</mark>"
		}
		out.WriteString(part)
	}
	return template.HTML(out.String())
}

// diffLine escapes a line of a unified diff and marks it as removed, added or unchanged. The style sheet restores the sign.
func diffLine(line string) template.HTML {
	element := "div"
	if text, isRemoved := strings.CutPrefix(line, "-"); isRemoved {
		element, line = "del", text
	} else if text, isAdded := strings.CutPrefix(line, "+"); isAdded {
		element, line = "ins", text
	} else if strings.HasPrefix(line, " ") {
		line = " " + line // A sign is followed by a space.
	}
	return template.HTML("<" + element + ">" + template.HTMLEscapeString(line) + "</" + element + ">")
}
