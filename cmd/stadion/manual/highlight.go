package manual

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"

	"github.com/yuin/goldmark/util"
)

// Patterns that several languages share.
const (
	quotedPattern  = `"(?:[^"\\]|\\.)*"`
	commentPattern = `(?:^|[ \t])(?P<comment>#.*)`
	literalPattern = `-?\d+(?:\.\d+)?|true|false|null`
)

// languages returns the pattern for each language of the manual. The text of a named group gets the group's name as its
// CSS class. The patterns need to handle only the manual's own examples, whereas a general highlighter such as Chroma
// would add megabytes of lexers to the binary and load them at the start of every command.
var languages = sync.OnceValue(func() map[string]*regexp.Regexp {
	compile := func(alternatives ...string) *regexp.Regexp {
		return regexp.MustCompile("(?m)" + strings.Join(alternatives, "|"))
	}
	return map[string]*regexp.Regexp{
		"json": compile(`(?P<key>`+quotedPattern+`)\s*:`, `(?P<string>`+quotedPattern+`)`, `(?P<literal>`+literalPattern+`)`),
		"yaml": compile(commentPattern, `(?:^[ -]*|[{,] *)(?P<key>[\w./-]+):(?:$| (?P<literal>`+literalPattern+`)$|\B)`,
			`(?P<string>`+quotedPattern+`|\B'[^'\n]*')`),
		"ini": compile(commentPattern, `^(?P<key>[\w.-]+) *=`, `^(?P<literal>\[.*\])`),
		"sh": compile(`\\\n[ \t]*(?:(?P<key>--?[a-zA-Z][\w-]*)|[\w./-]*)`, commentPattern, `(?P<string>`+quotedPattern+`|'[^']*')`,
			`(?P<literal>\$\w+|\$\{\w+\})`, `[ \t](?P<key>--?[a-zA-Z][\w-]*)`, `\w+=`,
			`(?:^|\| |&& |; |\$\()(?P<command>[a-z][\w./-]*)(?:$|\b)`),
	}
})

// writeCode writes a code block as HTML with colors. In the language "console", the lines after a prompt are shell
// commands, and the other lines are output. An unknown language gets no colors.
func writeCode(w io.Writer, language, code string) {
	if language != "console" {
		writeTokens(w, languages()[language], code)
		return
	}

	command := ""
	for line := range strings.Lines(code) {
		if command == "" && !strings.HasPrefix(line, "$ ") {
			writeTokens(w, nil, line)
			continue
		}

		command += line
		if !strings.HasSuffix(line, "\\\n") {
			fmt.Fprint(w, `<span class="prompt">$ </span><b>`)
			writeTokens(w, languages()["sh"], strings.TrimPrefix(command, "$ "))
			fmt.Fprint(w, "</b>")
			command = ""
		}
	}
	writeTokens(w, nil, command)
}

// writeTokens escapes code and wraps the named groups of pattern in spans. The pattern may be nil.
func writeTokens(w io.Writer, pattern *regexp.Regexp, code string) {
	escape := func(text string) []byte { return util.EscapeHTML([]byte(text)) }
	written := 0
	if pattern != nil {
		for _, match := range pattern.FindAllStringSubmatchIndex(code, -1) {
			for group, class := range pattern.SubexpNames() {
				start := match[2*group]
				if class == "" || start < 0 {
					continue
				}
				end := match[2*group+1]
				fmt.Fprintf(w, `%s<span class="%s">%s</span>`, escape(code[written:start]), class, escape(code[start:end]))
				written = end
			}
		}
	}
	fmt.Fprintf(w, "%s", escape(code[written:]))
}
