package core

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core/lazyregexp"
)

// PathID is the absolute ID of an app, pod or group, such as "/" or "/a/b". The zero value is invalid.
type PathID string

// Root is the ID of the root group.
const Root PathID = "/"

// MaxPathDepth is the maximum number of segments in an ID. It prevents clients from creating excessively deep trees.
const MaxPathDepth = 256

var pathSegmentPattern = lazyregexp.New(`^(([a-z0-9]|[a-z0-9][a-z0-9\-]*[a-z0-9])\.)*([a-z0-9]|[a-z0-9][a-z0-9\-]*[a-z0-9])$`)

// IsPathSegment reports whether a name is a valid segment of an ID.
func IsPathSegment(name string) bool { return pathSegmentPattern.MatchString(name) }

// ParsePath converts a path to an absolute ID, resolving a relative ID, "." and ".." against base. It returns an error
// if a segment is invalid, if the path leads above the root, or if it is deeper than MaxPathDepth.
func ParsePath(path string, base PathID) (PathID, error) {
	full := path
	if !strings.HasPrefix(path, "/") {
		full = string(base) + "/" + path
	}

	var segments []string
	for _, s := range strings.Split(full, "/") {
		switch s {
		case "", ".":
		case "..":
			if len(segments) == 0 {
				return "", fmt.Errorf("path %q leads above the root group", path)
			}
			segments = segments[:len(segments)-1]
		default:
			if !pathSegmentPattern.MatchString(s) {
				return "", fmt.Errorf("path %q has the invalid segment %q", path, s)
			}
			segments = append(segments, s)
		}
	}

	if len(segments) > MaxPathDepth {
		return "", fmt.Errorf("path has %d segments; the maximum is %d", len(segments), MaxPathDepth)
	}
	return PathID("/" + strings.Join(segments, "/")), nil
}

// Segments returns the segments of the path from the top down, or nil for the root.
func (p PathID) Segments() []string {
	if p == Root || p == "" {
		return nil
	}
	return strings.Split(string(p)[1:], "/")
}

// Parent returns the ID of the enclosing group. The root is its own parent.
func (p PathID) Parent() PathID {
	i := strings.LastIndexByte(string(p), '/')
	if i <= 0 {
		return Root
	}
	return p[:i]
}

// Name returns the last segment, or "" for the root.
func (p PathID) Name() string {
	return string(p[strings.LastIndexByte(string(p), '/')+1:])
}

// TopLevel returns the ID that consists of the first segment of p, for example /a for /a/b/c. For the root it returns
// the root.
func (p PathID) TopLevel() PathID {
	if p == Root || p == "" {
		return Root
	}
	if i := strings.IndexByte(string(p)[1:], '/'); i >= 0 {
		return p[:i+1]
	}
	return p
}

// IsWithin reports whether p is the given group or lies below it.
func (p PathID) IsWithin(group PathID) bool {
	return p == group || p.IsBelow(group)
}

// IsBelow reports whether p lies strictly below the given group.
func (p PathID) IsBelow(group PathID) bool {
	if group == Root {
		return p != Root
	}
	return len(p) > len(group) && p[len(group)] == '/' && p[:len(group)] == group
}

// Child returns the ID of the direct child with the given name.
func (p PathID) Child(name string) PathID {
	if p == Root {
		return PathID("/" + name)
	}
	return p + PathID("/"+name)
}

// SafePath returns the form of the ID that is used in instance and task IDs. It has no leading slash, and has "_" in
// place of every other "/".
func (p PathID) SafePath() string {
	return strings.ReplaceAll(strings.TrimPrefix(string(p), "/"), "/", "_")
}

// FromSafePath is the inverse of SafePath. The conversion is unambiguous because segments never contain "_".
func FromSafePath(s string) PathID {
	return PathID("/" + strings.ReplaceAll(s, "_", "/"))
}

// Hostname returns the ID as a DNS-style name, with the segments reversed and joined by dots.
func (p PathID) Hostname() string {
	s := p.Segments()
	slices.Reverse(s)
	return strings.Join(s, ".")
}
