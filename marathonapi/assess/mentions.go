package assess

import (
	"regexp"
	"slices"
	"strings"

	"stadion/core"
)

// Mention is a DNS name in a command, variable, artifact or configuration file of a definition.
type Mention struct {
	Field  string // such as "env.DB_HOST"
	Name   string // in lower case
	Port   string // the number in NAME:PORT, or empty
	IsHost bool   // the name is clearly used as a host name, and is not a Java package, for example
}

// FindMentions returns the names in a definition that end in one of the suffixes, such as ".mesos". It omits the names that are
// completed at run time.
func FindMentions(spec core.RunSpec, suffixes []string) (mentions []Mention) {
	for _, text := range append(newSubject(spec).texts, configFileLines(spec)...) {
		// Splitting a text into words is slow, and few texts contain such a name.
		if !slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.Contains(text.value, suffix) }) {
			continue
		}

		for w := range text.words() {
			hasSuffix := slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(w.name, suffix) })
			followsPlaceholder := strings.TrimRight(w.before, "})%") != w.before
			if hasSuffix && w.mayBeHost() && !followsPlaceholder {
				mentions = append(mentions, Mention{Field: text.field, Name: w.name, Port: w.literalPort(), IsHost: w.isHost()})
			}
		}
	}
	return mentions
}

// literalPortSuffix matches a port that no placeholder completes.
var literalPortSuffix = regexp.MustCompile(`^:([1-9]\d{0,4})($|[^\w${%])`)

func (w word) literalPort() string {
	if match := literalPortSuffix.FindStringSubmatch(w.after); match != nil {
		return match[1]
	}
	return ""
}

// configFileLines returns the lines of a definition's configuration files, except for comments.
func configFileLines(spec core.RunSpec) (lines []setting) {
	add := func(field string, content *string) {
		if content == nil {
			return
		}
		for line := range strings.Lines(*content) {
			if !strings.HasPrefix(strings.TrimSpace(line), "#") {
				lines = append(lines, setting{field: field, value: line})
			}
		}
	}

	if app, isApp := spec.(*core.App); isApp && app.Container != nil {
		for _, v := range app.Container.Volumes {
			add("container.volumes", v.Content)
		}
	}
	if pod, isPod := spec.(*core.Pod); isPod {
		for _, v := range pod.Volumes {
			add("volumes", v.Content)
		}
	}
	return lines
}
