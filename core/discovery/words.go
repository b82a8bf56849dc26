package discovery

import (
	"iter"
	"strings"

	"stadion/core/lazyregexp"
)

var (
	wordPattern = lazyregexp.New(`[\w.-]+`)
	// nonHostSuffix matches the text after an assigned key, the scheme of a URL, or the user name in a URL.
	nonHostSuffix = lazyregexp.New(`^(=|://|(:[^\s/@,]{0,256})?@)`)
	portSuffix    = lazyregexp.New(`^:(\d{1,5}\b|\$)`)
	// literalPortSuffix matches a port that no placeholder completes.
	literalPortSuffix = lazyregexp.New(`^:([1-9]\d{0,4})($|[^\w${%])`)
	hostVariable      = lazyregexp.New(
		`(host|hostname|addr|address|server|endpoint|url|uri|node|broker|peer|seed|upstream)(s|es)?$`)
)

// Word is a sequence of the characters of host names within a setting. All its strings are in lower case.
type Word struct {
	Name          string // not empty, and without trailing dots or hyphens
	Before, After string // the rest of the value
	Variable      string // the name of the variable that holds the value, or empty
}

// Words yields the words in the value of a setting.
func (s Setting) Words() iter.Seq[Word] {
	return func(yield func(Word) bool) {
		text, variable := strings.ToLower(s.Value), strings.ToLower(s.Variable)
		for _, at := range wordPattern.Compiled().FindAllStringIndex(text, -1) {
			w := Word{strings.TrimRight(text[at[0]:at[1]], ".-"), text[:at[0]], text[at[1]:], variable}
			if w.Name != "" && !yield(w) {
				return
			}
		}
	}
}

// MayBeHost reports whether the text around the word allows it to be a host name. That excludes options, shell
// variables, parts of file paths and the other parts of a URL.
func (w Word) MayBeHost() bool {
	isOptionOrSuffix := strings.ContainsAny(w.Name[:1], ".-")
	if isOptionOrSuffix || nonHostSuffix.MatchString(w.After) {
		return false
	}

	isShellVariable := strings.HasSuffix(w.Before, "$") || strings.HasSuffix(w.Before, "${")
	if isShellVariable {
		return false
	}

	startsPath := strings.HasPrefix(w.After, "/") && !strings.HasSuffix(w.Before, "@")
	isInPath := startsPath || strings.HasSuffix(w.Before, "/")
	return !isInPath || strings.HasSuffix(w.Before, "://")
}

// IsHost reports whether the word is clearly used as a host name, which means in a URL, before a port, or in a variable
// such as DB_HOST.
func (w Word) IsHost() bool {
	if !w.MayBeHost() {
		return false
	}
	isInURL := strings.HasSuffix(w.Before, "://") || strings.HasSuffix(w.Before, "@")
	return isInURL || w.PortSuffix() != "" || w.IsInHostVariable()
}

// IsInHostVariable reports whether the word is in a variable whose name suggests an address, such as DB_HOST or API_URL.
func (w Word) IsInHostVariable() bool { return hostVariable.MatchString(w.Variable) }

// followsPlaceholder reports whether the start of the word is added at run time, as in ${STAGE}db.
func (w Word) followsPlaceholder() bool { return strings.TrimRight(w.Before, "})%") != w.Before }

// PortSuffix returns the port after the word with its colon, ":$" if the port is a variable, or "" if there is no port.
func (w Word) PortSuffix() string { return portSuffix.FindString(w.After) }

// LiteralPort returns the number in NAME:PORT. It returns "" if there is no port, or if a placeholder completes it.
func (w Word) LiteralPort() string {
	if match := literalPortSuffix.FindStringSubmatch(w.After); match != nil {
		return match[1]
	}
	return ""
}
