package core

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// The bounds of the patterns of LIKE and UNLIKE in one definition, all of them together. Whoever leads compiles them
// and holds them against offers in the goroutine that decides for everybody, so nobody may choose what that costs.
const (
	// MaxPatternBytes is the length: some hundred host names.
	MaxPatternBytes = 32 << 10
	// MaxPatternSteps is the size when compiled: about one step for a character, times its repetitions.
	MaxPatternSteps = 20000
	// storedSlack is by how much stored patterns may exceed both: an earlier release took them, and their app runs.
	storedSlack = 4
	// backtrackingSteps is the size that a pattern outside RE2 counts for, besides its length.
	backtrackingSteps = 2000
)

// ErrPattern means that a string is not a valid regular expression.
var ErrPattern = errors.New("is not a valid regular expression")

// Patterns adds up what the patterns of one definition cost. The zero value has the bounds of new definitions.
type Patterns struct {
	slack        int // the bounds times so much; 0: 1
	bytes, steps int
}

// Add adds the cost of a pattern. It returns ErrPattern or an error that names the exceeded limit. A pattern is parsed
// only if its length is within the limit.
func (p *Patterns) Add(pattern string) error {
	slack := max(p.slack, 1)
	if p.bytes += readingCost(pattern); p.bytes > slack*MaxPatternBytes {
		return fmt.Errorf("the patterns of LIKE and UNLIKE are too long: all together may have %d bytes, where a class such as \\p{L} counts as %d",
			MaxPatternBytes, classBytes)
	}
	if p.steps > slack*MaxPatternSteps {
		return errTooManySteps
	}
	steps := backtrackingSteps + len(pattern)
	if re, err := syntax.Parse(pattern, syntax.Perl); err == nil {
		steps = PatternSteps(re)
	} else if _, err := CompileBacktracking(pattern); err != nil {
		return err
	}
	if p.steps += steps; p.steps > slack*MaxPatternSteps {
		return errTooManySteps
	}
	return nil
}

var errTooManySteps = fmt.Errorf("the patterns of LIKE and UNLIKE are too large: all together may have %d steps, about one for each character, "+
	"times its repetitions as in .{1000}", MaxPatternSteps)

// What takes much longer to parse than its length says, in bytes that take as long.
const (
	classBytes       = 256   // \p{L}
	foldedClassBytes = 64    // \W where upper and lower case are the same
	foldedRangeBytes = 12000 // [a-\x{1e943}] there: each character between is looked up
)

// foldsCase finds the flag i, as in (?i) or (?si:a).
var foldsCase = regexp.MustCompile(`\(\?[a-zA-Z]*i`)

// readingCost is the length of a pattern, with what is dear to parse counted for more.
func readingCost(p string) int {
	cost, folds := len(p), foldsCase.MatchString(p)
	for i := 0; i+1 < len(p); i++ {
		switch next := p[i+1]; {
		case p[i] == '\\' && (next == 'p' || next == 'P'):
			cost += classBytes
		case !folds:
		case p[i] == '\\' && strings.IndexByte("dDsSwW", next) >= 0, p[i] == '[' && next == ':':
			cost += foldedClassBytes
		case p[i] == '-' && (next >= utf8.RuneSelf || strings.HasPrefix(p[i+1:], `\x`)):
			cost += foldedRangeBytes
		}
	}
	return cost
}

// maxSteps is more than any bound; steps are not counted beyond it.
const maxSteps = 1 << 30

// PatternSteps is how many instructions the compiled form has, a few more at most, and more for large classes; see
// regexp/syntax.Regexp.Simplify.
func PatternSteps(re *syntax.Regexp) int {
	n := 0
	for _, sub := range re.Sub {
		n = min(n+PatternSteps(sub), maxSteps)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpCharClass:
		return 1 + len(re.Rune)/16 // pairs of ends; those of \pL are some hundred
	case syntax.OpConcat:
		return n
	case syntax.OpAlternate:
		return n + len(re.Sub)
	case syntax.OpCapture:
		return n + 2
	case syntax.OpRepeat:
		return min(n*max(re.Min, re.Max, 1)+max(re.Max-re.Min, 1), maxSteps)
	}
	return n + 1
}

// CheckStored says why a stored definition is too dear for any leader. Definitions that are merely beyond the bounds of
// new ones are not.
func CheckStored(s RunSpec) error {
	p := Patterns{slack: storedSlack}
	check := func(list []Constraint) error {
		for _, c := range list {
			if !c.HasPattern() {
				continue
			}
			if err := p.Add(c.Value); err != nil && err != ErrPattern { // those match nothing
				return err
			}
		}
		return nil
	}
	if err := check(s.PlacementConstraints()); err != nil {
		return err
	}
	for _, v := range PersistentVolumes(s) {
		if err := check(v.Constraints); err != nil {
			return err
		}
	}
	return nil
}
