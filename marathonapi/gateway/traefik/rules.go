package traefik

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stadion/core/lazyregexp"
	"stadion/marathonapi/routing"
)

var hostPattern = lazyregexp.New(`^((\*\.)?[a-z0-9_.-]+)?$`)

// isValidMatch reports whether Traefik accepts the host and path of m. This is a safeguard, because the label parser
// already rejects invalid hosts and paths.
func isValidMatch(m routing.Match) bool {
	return hostPattern.MatchString(m.Host) && (m.Path == "" || m.Path[0] == '/')
}

// buildRule returns a Traefik rule that combines the matches with AND. The matches must be unescaped.
func buildRule(matches []routing.Match) string {
	var conditions []string
	for _, m := range matches {
		for _, condition := range []string{hostCondition("Host", m.Host), pathCondition(m)} {
			if condition != "" && !slices.Contains(conditions, condition) {
				conditions = append(conditions, condition)
			}
		}
	}
	return cmp.Or(strings.Join(conditions, " && "), "PathPrefix(`/`)")
}

// hostCondition returns a Host or HostSNI matcher expression, or "" if any host matches. Wildcards are converted to
// regular expressions, because Traefik's own wildcards match only one DNS label.
func hostCondition(matcher, host string) string {
	if suffix, isWildcard := strings.CutPrefix(host, "*"); isWildcard {
		return formatMatcher(matcher+"Regexp", "^.+"+regexp.QuoteMeta(suffix)+`\.?$`)
	}
	if host == "" {
		return ""
	}
	return formatMatcher(matcher, host)
}

// pathCondition returns the matcher for a path, or "" for any path.
func pathCondition(m routing.Match) string {
	switch {
	case m.Path == "":
		return ""
	case m.IgnoreCase:
		// A pattern must be valid UTF-8. Converting to runes replaces each invalid byte with U+FFFD. The pattern still
		// matches, because regular expressions treat each invalid byte in the input as U+FFFD.
		pattern := "(?i)^" + regexp.QuoteMeta(string([]rune(m.Path)))
		if m.ExactPath {
			pattern += "$"
		}
		return formatMatcher("PathRegexp", pattern)
	case m.ExactPath:
		return formatMatcher("Path", m.Path)
	}
	return formatMatcher("PathPrefix", m.Path)
}

// formatMatcher formats a matcher expression such as Host(`example.com`). Traefik parses rules as Go expressions, so quoting the
// argument as a Go string literal prevents injection.
func formatMatcher(matcher, argument string) string {
	if isPrintableASCII(argument) && strconv.CanBackquote(argument) {
		return matcher + "(`" + argument + "`)"
	}
	return matcher + "(" + strconv.QuoteToASCII(argument) + ")"
}

func isPrintableASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' })
}

// mayOverlap reports whether a request can match both a and b. False positives are possible.
func mayOverlap(a, b routing.Match) bool {
	hostA, hostB := routing.Match{Host: a.Host}, routing.Match{Host: b.Host}
	if !hostA.Covers(hostB) && !hostB.Covers(hostA) {
		return false
	}

	if a.IgnoreCase || b.IgnoreCase {
		// Fold the case before comparing prefixes. Traefik folds all Unicode letters, and a letter's uppercase and
		// lowercase forms can differ in byte length.
		a.Path = strings.ToLower(strings.ToUpper(a.Path))
		b.Path = strings.ToLower(strings.ToUpper(b.Path))
	}
	return strings.HasPrefix(a.Path, b.Path) || strings.HasPrefix(b.Path, a.Path)
}

// matchIndex indexes matches by host, so that finding the matches that overlap a route does not require comparing the
// route with every match.
type matchIndex struct {
	matches   []routing.Match
	byHost    map[string][]int
	wildcards []int
}

func isExactHost(host string) bool { return host != "" && host[0] != '*' }

func (x *matchIndex) add(m routing.Match) {
	if x.byHost == nil {
		x.byHost = map[string][]int{}
	}
	if isExactHost(m.Host) {
		x.byHost[m.Host] = append(x.byHost[m.Host], len(x.matches))
	} else {
		x.wildcards = append(x.wildcards, len(x.matches))
	}
	x.matches = append(x.matches, m)
}

// findOverlapping returns the indexes of the matches that may overlap every element of parts, in insertion order.
func (x *matchIndex) findOverlapping(parts []routing.Match) []int {
	var candidates []int
	if i := slices.IndexFunc(parts, func(m routing.Match) bool { return isExactHost(m.Host) }); i >= 0 {
		candidates = slices.Concat(x.byHost[parts[i].Host], x.wildcards)
		slices.Sort(candidates)
	} else {
		for i := range x.matches {
			candidates = append(candidates, i)
		}
	}

	return slices.DeleteFunc(candidates, func(i int) bool {
		return slices.ContainsFunc(parts, func(part routing.Match) bool { return !mayOverlap(part, x.matches[i]) })
	})
}
