// Package lazyregexp compiles regular expressions when they are first used. Every command and every shell completion runs the
// initializers of all packages, and compiling all patterns there would take a third of a short command's CPU time.
package lazyregexp

import (
	"os"
	"regexp"
	"strings"
	"sync"
)

// isTest makes an invalid pattern fail every test of its package, even if no test uses the pattern.
var isTest = len(os.Args) > 0 && strings.HasSuffix(os.Args[0], ".test")

// Regexp is a regular expression. Its methods behave like those of regexp.Regexp, and are safe for concurrent use.
type Regexp struct{ compile func() *regexp.Regexp }

// New returns a Regexp for a constant pattern. Its methods panic if the pattern is invalid.
func New(pattern string) *Regexp {
	r := &Regexp{sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })}
	if isTest {
		r.compile()
	}
	return r
}

// Compiled returns the compiled expression, which has all methods.
func (r *Regexp) Compiled() *regexp.Regexp { return r.compile() }

// MatchString reports whether s contains a match.
func (r *Regexp) MatchString(s string) bool { return r.compile().MatchString(s) }

// FindString returns the leftmost match, or "".
func (r *Regexp) FindString(s string) string { return r.compile().FindString(s) }

// FindStringSubmatch returns the leftmost match and its groups, or nil.
func (r *Regexp) FindStringSubmatch(s string) []string { return r.compile().FindStringSubmatch(s) }

// FindAllStringSubmatch returns up to n matches with their groups, or all matches if n is negative.
func (r *Regexp) FindAllStringSubmatch(s string, n int) [][]string {
	return r.compile().FindAllStringSubmatch(s, n)
}

// ReplaceAllString replaces all matches, and expands $1 and other groups in the replacement.
func (r *Regexp) ReplaceAllString(s, replacement string) string {
	return r.compile().ReplaceAllString(s, replacement)
}
