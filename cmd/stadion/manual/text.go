package manual

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/yuin/goldmark/ast"
)

const (
	indexTopic     = "manual" // the topic of the index page
	maxTextResults = 8        // the number of search results in a terminal
)

// commentLine matches the instructions for the search and for the tests, which are not meant for readers.
var commentLine = regexp.MustCompile(`(?m)^<!--.*-->\n`)

// Text returns the Markdown of a topic, or "" if there is no such topic. A topic is the name of a page, optionally followed by
// "#" and the anchor of a section. It may also be written as in a link, such as "backup.md#lost-quorum" or "/docs/backup".
func (h *Handler) Text(topic string) (string, error) {
	s, err := h.site()
	if err != nil {
		return "", err
	}

	name, anchor, _ := strings.Cut(strings.TrimPrefix(topic, urlPrefix+"/"), "#")
	if name = strings.TrimSuffix(name, ".md"); name == indexTopic {
		name = indexPage
	}
	p := s.pages[name]
	if p == nil {
		return "", nil
	}

	text := string(p.source)
	if anchor != "" {
		text = cmp.Or(p.sectionSource(anchor), p.rowText(anchor))
	}
	return commentLine.ReplaceAllString(text, ""), nil
}

// SearchText returns the best results for a query, each with the command that prints it. It returns "" if nothing matches.
func (h *Handler) SearchText(query string) (string, error) {
	s, err := h.site()
	if err != nil {
		return "", err
	}

	var b strings.Builder
	results, _ := s.search(query)
	for _, result := range results[:min(len(results), maxTextResults)] {
		fmt.Fprintf(&b, "%s\n  stadion help %s\n", result.Heading, result.URL)
	}
	return b.String(), nil
}

// sectionSource returns the Markdown of the section with the given anchor, including its subsections. It returns "" if no heading
// has that anchor.
func (p *page) sectionSource(anchor string) string {
	start, level := 0, 0
	for block := p.document.FirstChild(); block != nil; block = block.NextSibling() {
		heading, isHeading := block.(*ast.Heading)
		if !isHeading || heading.Lines().Len() == 0 {
			continue
		}

		lineStart := bytes.LastIndexByte(p.source[:heading.Lines().At(0).Start], '\n') + 1
		if heading.Level <= level {
			return string(p.source[start:lineStart])
		}
		if id, _ := heading.AttributeString("id"); id == anchor {
			start, level = lineStart, heading.Level
		}
	}

	if level == 0 {
		return ""
	}
	return string(p.source[start:])
}

// rowText returns the table row with the given anchor as plain text, or "" if there is none. The search finds such rows.
func (p *page) rowText(anchor string) string {
	for _, row := range p.passages {
		if row.anchor == anchor {
			return row.heading + "\n  " + row.text + "\n"
		}
	}
	return ""
}
