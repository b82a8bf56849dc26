// Package redact removes credentials from commands, URLs and messages before they are logged or displayed.
//
// It recognizes the usual ways to pass a credential. It cannot recognize a credential in a positional argument, or in
// an option whose name does not suggest a credential.
package redact

import (
	"regexp"
	"strings"

	"stadion/core/lazyregexp"
)

// Placeholder is the string that replaces a credential.
const Placeholder = "xxxxxxxx"

// DefaultNames matches the names of variables, labels and options that usually hold a credential.
const DefaultNames = `(?i)(pass|secret|token|credential|private|api[_-]?key|access[_-]?key)`

var defaultNames = lazyregexp.New(DefaultNames)

// valuePattern matches one quoted string or one unquoted word.
const valuePattern = `("[^"]*"|'[^']*'|[^\s;&|"']+)`

// credentialPatterns match credentials that are recognized by their context instead of by a name. The first group of
// each match is kept, and the rest is redacted.
var credentialPatterns = []*lazyregexp.Regexp{
	lazyregexp.New(`(?i)(\bauthorization:\s*(?:basic\s+|bearer\s+|token[\s=]+)?)[^\s"']+`),
	lazyregexp.New(`(\b(?:curl|wget)\b[^;|&\n]*?\s(?:-u\s*|--user[\s=]+)["']?[^\s:]*:)[^\s"']+`),
	lazyregexp.New(`(\b(?:mysql|mariadb)\w*\b[^;|&\n]*?\s-p)` + valuePattern),
	lazyregexp.New(`(\b(?:sshpass|mongo\w*|docker\s+login)\b[^;|&\n]*?\s-p\s*)` + valuePattern),
	lazyregexp.New(`(\bredis-cli\b[^;|&\n]*?\s-a\s+)` + valuePattern),
	lazyregexp.New(`(?i)([?&;](?:sig|pwd|key|(?:x-amz-|x-goog-)?signature)=)[^\s;&|"']+`),
}

var (
	// A password may contain an unescaped @ or /, so the match extends to the last @ of the word.
	urlPassword = lazyregexp.New(`(://[^\s/:@"']*:)[^\s"']+@`)
	urlPort     = lazyregexp.New(`^://[^:]*:\d+[/,?]`)
	// The data source names of Go's MySQL driver have no scheme: user:password@tcp(host)/db.
	dsnPassword = lazyregexp.New(`(:)[^\s"']+(@(?:tcp[46]?|unix)\()`)
	// A long user name without a password is assumed to be an access token.
	urlToken = lazyregexp.New(`(://)[^\s/:@"']{20,}@`)

	// namedPrefix matches a name and the separator before its value: NAME=, --name followed by a space, "name": or a
	// header such as X-Name:. namedValue matches the value that follows.
	namedPrefix = lazyregexp.New(`([\w.-]+)=|(?:^|\s)--?([\w.-]+)\s+|([\w.-]+)"\s*:\s*|\b((?i:x|private)-[\w-]+):\s*`)
	namedValue  = lazyregexp.New(`^` + valuePattern)
)

var (
	webURL     = lazyregexp.New(`(?i)\b(?:https?|ftps?)://[^\s;|"'<>]+`)
	userInfo   = lazyregexp.New(`^(\w+://)[^/?]+@`)
	queryValue = lazyregexp.New(`([?&](?:[^=&#]*=)?)[^&#]+`)

	// assignment matches a variable that a shell command sets. A value that starts with $ only refers to another variable.
	assignment = lazyregexp.New(`((?:^|[\s;&|("'])[A-Z_][A-Z0-9_]*=)("[^"]*"|'[^']*'|[^\s;&|"'$][^\s;&|"']*)`)
)

// String returns a message with credentials replaced as by StringWith with DefaultNames. It also replaces the user and the
// values in the query of every web URL, because a server can take a token under any name.
func String(s string) string { return replaceURLValues(StringWith(defaultNames.Compiled(), s)) }

// Command is like String for a shell command, and also replaces the values of the variables that the command sets.
func Command(s string) string { return Values(StringWith(defaultNames.Compiled(), s)) }

// Values replaces the values in the web URLs and variable assignments of s, whatever their names are.
func Values(s string) string {
	s = replaceURLValues(s)
	if !strings.Contains(s, "=") {
		return s
	}
	return assignment.ReplaceAllString(s, "${1}"+Placeholder)
}

func replaceURLValues(s string) string {
	if !strings.Contains(s, "://") {
		return s
	}

	return webURL.Compiled().ReplaceAllStringFunc(s, func(url string) string {
		url = userInfo.ReplaceAllString(url, "${1}"+Placeholder+"@")
		query := strings.IndexByte(url, '?')
		if query < 0 {
			return url
		}
		return url[:query] + queryValue.ReplaceAllString(url[query:], "${1}"+Placeholder)
	})
}

// StringWith returns s with credentials replaced. It replaces passwords in URLs, authorization headers, and the
// password options of common programs. It also replaces the value of any variable, option or query parameter whose name
// matches the given pattern. If the pattern is nil, s is returned unchanged.
func StringWith(names *regexp.Regexp, s string) string {
	if names == nil || !strings.ContainsAny(s, "=:-") {
		return s
	}

	s = urlPassword.Compiled().ReplaceAllStringFunc(s, func(match string) string {
		if urlPort.MatchString(match) { // host:port followed by a path that contains @
			return match
		}
		return urlPassword.ReplaceAllString(match, "${1}"+Placeholder+"@")
	})
	s = urlToken.ReplaceAllString(s, "${1}"+Placeholder+"@")
	s = dsnPassword.ReplaceAllString(s, "${1}"+Placeholder+"${2}")

	for _, pattern := range credentialPatterns {
		s = pattern.ReplaceAllString(s, "${1}"+Placeholder)
	}
	return replaceNamedValues(names, s)
}

func replaceNamedValues(names *regexp.Regexp, s string) string {
	var out strings.Builder
	for {
		match := namedPrefix.Compiled().FindStringSubmatchIndex(s)
		if match == nil {
			return out.String() + s
		}

		prefix := s[match[0]:match[1]]
		out.WriteString(s[:match[1]])
		s = s[match[1]:]

		// An option that is followed by another option is a switch and has no value.
		isSwitch := match[4] >= 0 && strings.HasPrefix(s, "-")
		if isSwitch || !names.MatchString(strings.Trim(prefix, " \t\n-=:\"")) {
			continue
		}
		if secret := namedValue.FindString(s); secret != "" {
			out.WriteString(Placeholder)
			s = s[len(secret):]
		}
	}
}

// Args returns a copy of an argument list with credentials replaced as by StringWith. It also recognizes an option and
// its value in separate arguments, as in ["--password", "secret"].
func Args(names *regexp.Regexp, args []string) []string {
	var out []string
	for n, arg := range args {
		redacted := StringWith(names, arg)
		if n > 0 && redacted == arg && strings.HasPrefix(args[n-1], "-") {
			// The program's name is included because the meaning of an option such as -p depends on the program.
			context := args[0] + " " + args[n-1] + " "
			before := StringWith(names, context)
			if StringWith(names, context+arg) != before+arg {
				redacted = Placeholder
			}
		}
		out = append(out, redacted)
	}
	return out
}
