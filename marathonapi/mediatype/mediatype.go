package mediatype

import (
	"slices"
	"strconv"
	"strings"
)

// MediaRange is a Content-Type, or one element of an Accept header.
type MediaRange struct {
	Name    string // in lower case, without parameters; may contain wildcards
	Quality float64
	Charset string
}

// ParseMediaRange parses one element of an Accept header, or a Content-Type header.
func ParseMediaRange(header string) MediaRange {
	name, params, _ := strings.Cut(header, ";")
	m := MediaRange{Name: strings.ToLower(strings.TrimSpace(name)), Quality: 1}
	for p := range strings.SplitSeq(params, ";") {
		key, value, _ := strings.Cut(strings.TrimSpace(p), "=")
		switch strings.ToLower(key) {
		case "q":
			if q, err := strconv.ParseFloat(value, 64); err == nil {
				m.Quality = q
			}
		case "charset":
			m.Charset = value
		}
	}
	return m
}

// Specificity rates how closely the range matches a media type. It returns 3 for an exact match, 2 for a range such as
// "text/*", 1 for "*/*", and 0 for no match.
func (m MediaRange) Specificity(mediaType string) int {
	kind, isWildcard := strings.CutSuffix(m.Name, "*")
	switch {
	case m.Name == mediaType:
		return 3
	case m.Name == "*/*" || m.Name == "*":
		return 1
	case isWildcard && strings.HasSuffix(kind, "/") && strings.HasPrefix(mediaType, kind):
		return 2
	}
	return 0
}

// AcceptedRanges parses Accept headers. If the header is missing or empty, the result accepts every type.
func AcceptedRanges(accept []string) (ranges []MediaRange) {
	joined := strings.Join(accept, ",")
	if strings.Trim(joined, ",") == "" {
		return []MediaRange{{Name: "*/*", Quality: 1}}
	}

	for part := range strings.SplitSeq(joined, ",") {
		ranges = append(ranges, ParseMediaRange(part))
	}
	return ranges
}

// Negotiate returns the offered media type that the client prefers, and the range in the Accept header that matched it.
// The returned type is empty if the client accepts none of the offered types. If the client prefers several types
// equally, the type that is offered first wins. As in Marathon, q=0 does not exclude a type.
func Negotiate(accept []string, offered []string) (best string, matched MediaRange) {
	ranges := AcceptedRanges(accept)
	for _, o := range offered {
		m := slices.MaxFunc(ranges, func(a, b MediaRange) int { return a.Specificity(o) - b.Specificity(o) })
		if m.Specificity(o) > 0 && (best == "" || m.Quality > matched.Quality) {
			best, matched = o, m
		}
	}
	return best, matched
}
