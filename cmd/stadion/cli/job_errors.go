package cli

import (
	"regexp"
	"strings"
)

// jobViolations maps the JSON schema errors that Metronome's API reports for a job to clearer messages.
var jobViolations = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(`does not match pattern '\^\(\[a-z0-9\]\+\(\\-\+\S*'\.`),
		"must be a path of lowercase letters, digits, hyphens and dots, as in /reports/nightly"},
	{regexp.MustCompile(`Property (\S+) missing\.`), `the field "$1" is required`},
	{regexp.MustCompile(`Additional properties are not allowed, but found properties ('.*?')\.(;|$| \(line)`),
		"unknown fields are not allowed: $1$2"},
}

// explainJobViolations rewrites the validation errors of a rejected job with jobViolations and joins them into one
// message. Errors that match no pattern stay unchanged.
func explainJobViolations(messages []string) []string {
	text := strings.Join(messages, "; ")
	for _, v := range jobViolations {
		text = v.pattern.ReplaceAllString(text, v.replacement)
	}
	return []string{text}
}
