package ui

import (
	"slices"
	"strings"
	"unicode/utf8"

	"stadion/marathonapi/types"
)

// Limits that keep the changed fields of a release in one line.
const (
	maxListedChanges = 3  // names of changed fields in a row
	maxShownValues   = 2  // fields in a row that also show their values
	maxValueLength   = 20 // characters of such a value
)

// change is a changed field in a row. To is empty if the row has no room for the values, or must not show them.
type change struct {
	Name, From, To string
	IsCount        bool // Name says how many fields are omitted
}

// summarizeFields returns the first changed fields in a form that fits into one line.
func summarizeFields(fields []types.Field) (changes []change) {
	values := 0
	for _, f := range fields {
		isCount := f.From == "" && f.To == "" && len(f.Lines) == 0 // The server has omitted further fields.
		if len(changes) == maxListedChanges || isCount {
			return append(changes, change{Name: "and more", IsCount: true})
		}

		c := change{Name: f.Name}
		if from, to := shortenValues(f); values < maxShownValues && to != "" {
			c.From, c.To = from, to
			values++
		}
		changes = append(changes, c)
	}
	return changes
}

// inlineFields returns the result of summarizeFields if it shows all values in full, and otherwise nil.
func inlineFields(fields []types.Field) []change {
	changes := summarizeFields(fields)
	if slices.ContainsFunc(changes, func(c change) bool { return c.To == "" }) {
		return nil
	}
	return changes
}

// shortenValues returns the values of a changed field without a common image name or unit. It returns empty strings if they are still
// too long, or if they are hidden and therefore look alike.
func shortenValues(f types.Field) (from, to string) {
	from, to = f.From, f.To
	if n := strings.LastIndexByte(to, ':'); strings.HasSuffix(f.Name, "image") && n >= 0 && strings.HasPrefix(from, to[:n+1]) {
		from, to = from[n+1:], to[n+1:]
	}
	if n := strings.LastIndexByte(to, ' '); n >= 0 && strings.HasSuffix(to, "iB") {
		from = strings.TrimSuffix(from, to[n:])
	}

	if f.From == f.To || len(f.Lines) > 0 || max(utf8.RuneCountInString(from), utf8.RuneCountInString(to)) > maxValueLength {
		return "", ""
	}
	return from, to
}
