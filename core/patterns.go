package core

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"strings"
	"unicode/utf8"

	"stadion/core/lazyregexp"
)

// These limits apply to all LIKE and UNLIKE patterns of one definition combined. The leader compiles and matches the
// patterns in the scheduler's single goroutine, so one expensive pattern would slow down scheduling for all users.
const (
	// MaxPatternBytes is the maximum total length. It is enough for several hundred host names.
	MaxPatternBytes = 32 << 10
	// MaxPatternSteps is the maximum total compiled size, in steps (see PatternSteps). Each character of a pattern
	// takes about one step per repetition.
	MaxPatternSteps = 20000
	// storedLimitFactor is the factor by which stored patterns may exceed both limits. Marathon may have
	// accepted larger patterns, and the apps that use them must keep running.
	storedLimitFactor = 4
	// backtrackingSteps is the fixed cost of a pattern that RE2 does not support. The pattern's length is added to it.
	backtrackingSteps = 2000
)

// ErrInvalidPattern means that a string is not a valid regular expression.
var ErrInvalidPattern = errors.New("is not a valid regular expression")

// PatternBudget accumulates the cost of the patterns in one definition. The zero value enforces the limits for new
// definitions.
type PatternBudget struct {
	limitFactor  int // multiplies the limits; 0 means 1
	bytes, steps int
}

// Add adds the cost of a pattern. It returns ErrInvalidPattern or an error that names the exceeded limit. A pattern is
// parsed only if its length is within the limit.
func (p *PatternBudget) Add(pattern string) error {
	factor := max(p.limitFactor, 1)
	p.bytes += parseCost(pattern)
	if p.bytes > factor*MaxPatternBytes {
		return fmt.Errorf("LIKE and UNLIKE patterns are too long: their total length must not exceed %d bytes, "+
			"and a class such as \\p{L} counts as %d bytes", MaxPatternBytes, classBytes)
	}
	if p.steps > factor*MaxPatternSteps {
		return errTooManySteps
	}

	steps := backtrackingSteps + len(pattern)
	if re, err := syntax.Parse(pattern, syntax.Perl); err == nil {
		steps = PatternSteps(re)
	} else if _, err := CompileBacktracking(pattern); err != nil {
		return err
	}

	p.steps += steps
	if p.steps > factor*MaxPatternSteps {
		return errTooManySteps
	}
	return nil
}

var errTooManySteps = fmt.Errorf("LIKE and UNLIKE patterns are too large: their total compiled size must not "+
	"exceed %d steps; each character takes about one step per repetition, as in .{1000}", MaxPatternSteps)

// Some constructs take much longer to parse than their length suggests. These constants give the number of bytes that
// each such construct counts toward MaxPatternBytes.
const (
	classBytes       = 256   // for example \p{L}
	foldedClassBytes = 64    // for example \W in a case-insensitive pattern
	foldedRangeBytes = 12000 // for example case-insensitive [a-\x{1e943}], where every character is looked up
)

// caseInsensitiveFlag matches the case-insensitive flag, as in (?i) or (?si:a).
var caseInsensitiveFlag = lazyregexp.New(`\(\?[a-zA-Z]*i`)

// parseCost returns the length of a pattern plus a surcharge for constructs that are expensive to parse.
func parseCost(pattern string) int {
	cost := len(pattern)
	foldsCase := caseInsensitiveFlag.MatchString(pattern)
	for i := 0; i+1 < len(pattern); i++ {
		current, next := pattern[i], pattern[i+1]
		if current == '\\' && (next == 'p' || next == 'P') {
			cost += classBytes
			continue
		}
		if !foldsCase {
			continue
		}

		switch {
		case current == '\\' && strings.IndexByte("dDsSwW", next) >= 0, current == '[' && next == ':':
			cost += foldedClassBytes
		case current == '-' && (next >= utf8.RuneSelf || strings.HasPrefix(pattern[i+1:], `\x`)):
			cost += foldedRangeBytes
		}
	}
	return cost
}

// maxCountedSteps caps the step count to prevent overflow. It is larger than any limit.
const maxCountedSteps = 1 << 30

// PatternSteps estimates the number of instructions in the compiled expression. It may overestimate slightly, and it
// adds a surcharge for large character classes. See regexp/syntax.Regexp.Simplify.
func PatternSteps(re *syntax.Regexp) int {
	n := 0
	for _, sub := range re.Sub {
		n = min(n+PatternSteps(sub), maxCountedSteps)
	}

	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpCharClass:
		return 1 + len(re.Rune)/16 // Rune holds the bounds of ranges; \pL has several hundred
	case syntax.OpConcat:
		return n
	case syntax.OpAlternate:
		return n + len(re.Sub)
	case syntax.OpCapture:
		return n + 2
	case syntax.OpRepeat:
		return min(n*max(re.Min, re.Max, 1)+max(re.Max-re.Min, 1), maxCountedSteps)
	}
	return n + 1
}

// CheckStoredPatterns returns an error if the patterns of a stored definition are too expensive for a leader to
// evaluate. Its limits are storedLimitFactor times as high as the limits for new definitions.
func CheckStoredPatterns(s RunSpec) error {
	p := PatternBudget{limitFactor: storedLimitFactor}
	check := func(list []Constraint) error {
		for _, c := range list {
			if !c.HasPattern() {
				continue
			}
			if err := p.Add(c.Value); err != nil && !errors.Is(err, ErrInvalidPattern) { // an invalid pattern matches nothing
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
