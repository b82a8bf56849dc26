package core

import (
	"strings"
	"time"

	"github.com/dlclark/regexp2/v2"
)

// BacktrackingTimeout is the time limit for matching one value against a pattern that RE2 does not support.
const BacktrackingTimeout = 20 * time.Millisecond

func init() {
	// By default the library checks for timeouts only every 100 ms, which is too coarse for BacktrackingTimeout.
	regexp2.SetTimeoutCheckPeriod(BacktrackingTimeout / 4)
}

// CompileBacktracking compiles a pattern that uses Java syntax beyond RE2, such as lookahead, backreferences or
// possessive quantifiers. The returned function reports whether the whole value matches, and returns an error if
// matching takes longer than BacktrackingTimeout. This timeout is the scheduler's only dependency on real time.
func CompileBacktracking(pattern string) (func(value string) (bool, error), error) {
	pattern = expandPOSIXClasses(pattern)
	// Compile the pattern alone first. An invalid pattern such as "a)(b" would compile once it is wrapped in a group.
	if _, err := regexp2.Compile(pattern); err != nil {
		return nil, ErrInvalidPattern
	}

	re, err := regexp2.Compile(`\A(?:` + pattern + `)\z`)
	if err != nil {
		return nil, ErrInvalidPattern
	}
	re.MatchTimeout = BacktrackingTimeout
	return re.MatchString, nil
}

// posixClasses maps Java's character classes, such as \p{Alpha}, to their characters. Neither regexp nor regexp2
// supports these classes.
var posixClasses = map[string]string{"Lower": "a-z", "Upper": "A-Z", "Alpha": "a-zA-Z", "Digit": "0-9",
	"Alnum": "a-zA-Z0-9", "XDigit": "0-9a-fA-F", "Punct": `!-/:-@\[-\x60{-~`, "Graph": "!-~", "Print": " -~",
	"Blank": ` \t`, "Space": ` \t-\r`}

// expandPOSIXClasses replaces each class from posixClasses in a pattern with the characters of that class.
func expandPOSIXClasses(pattern string) string {
	var out strings.Builder
	inClass := false
	for pattern != "" {
		token := pattern[:1]
		if token == `\` && len(pattern) > 1 {
			token = pattern[:2]
		}
		pattern = pattern[len(token):]
		switch token {
		case "[":
			inClass = true
		case "]":
			inClass = false
		}

		if token == `\p` {
			name, rest, _ := strings.Cut(strings.TrimPrefix(pattern, "{"), "}")
			if characters, ok := posixClasses[name]; ok {
				token = characters
				if !inClass {
					token = "[" + characters + "]"
				}
				pattern = rest
			}
		}
		out.WriteString(token)
	}
	return out.String()
}
