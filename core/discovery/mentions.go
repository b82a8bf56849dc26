package discovery

import (
	"strings"

	"stadion/core"
)

// Mention is a word that is in the zone of Mesos-DNS or DC/OS.
type Mention struct {
	Word
	Field string // such as "env.DB_HOST"
}

// FindMentions returns the names of Mesos-DNS and DC/OS that the tasks of a definition may have to resolve, in a fixed order.
// It searches TaskSettings and the configuration files. The domain is that of Mesos-DNS.
//
// The result includes doubtful and incomplete names, because a task fails if it lacks a name server for one of them. A caller
// that reports a name as wrong must check IsLiteral first.
func FindMentions(spec core.RunSpec, domain string) (mentions []Mention) {
	for _, s := range SettingsWithFiles(spec) {
		mentions = append(mentions, s.Mentions(domain)...)
	}
	return mentions
}

// SettingsWithFiles returns TaskSettings and the lines of the definition's configuration files.
func SettingsWithFiles(spec core.RunSpec) []Setting {
	return append(TaskSettings(spec), configFileLines(spec)...)
}

// Mentions is FindMentions for a single value, such as that of a secret.
func (s Setting) Mentions(domain string) (mentions []Mention) {
	// Splitting a value into words is slow, and few values contain such a name.
	lower := strings.ToLower(s.Value)
	if !strings.Contains(lower, "."+domain) && !strings.Contains(lower, DCOSZone) {
		return nil
	}

	for w := range s.Words() {
		isKey := strings.HasPrefix(w.After, "=") // as in -Dlog.mesos=WARN
		if !isKey && ZoneOf(w.Name, domain) != "" {
			mentions = append(mentions, Mention{Word: w, Field: s.Field})
		}
	}
	return mentions
}

// IsLiteral reports whether the mention is a complete name in a place where a host name can occur.
func (m Mention) IsLiteral() bool { return m.MayBeHost() && !m.followsPlaceholder() }

// configFileLines returns the lines of a definition's configuration files, except for comments.
func configFileLines(spec core.RunSpec) (lines []Setting) {
	add := func(field string, content *string) {
		if content == nil {
			return
		}
		for line := range strings.Lines(*content) {
			if !strings.HasPrefix(strings.TrimSpace(line), "#") {
				lines = append(lines, Setting{Field: field, Value: line})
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
