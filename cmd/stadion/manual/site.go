package manual

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/yuin/goldmark/ast"
)

const (
	indexPage  = "README" // the navigation is read from this page
	openGroups = 1        // its first group is the path for newcomers, and all others are folded
)

// site is the rendered manual. It does not change after loadSite.
type site struct {
	searchIndex

	pages      map[string]*page // by name
	navigation []navigationGroup
}

type navigationGroup struct {
	Title    string
	Entries  []navigationEntry
	IsFolded bool // the entries are hidden until the reader opens the group or one of its pages
}

// Contains reports whether the group lists the page.
func (g navigationGroup) Contains(p *page) bool {
	return slices.ContainsFunc(g.Entries, func(entry navigationEntry) bool { return entry.Page == p })
}

type navigationEntry struct {
	Label string
	Page  *page

	summary string // the text of the page's item in the index
}

// loadSite renders all pages in the "docs" directory of the given file system.
func loadSite(files fs.FS) (*site, error) {
	paths, err := fs.Glob(files, "docs/*.md")
	if err != nil {
		return nil, err
	}

	s := &site{pages: map[string]*page{}}
	markdown := newMarkdown()
	for _, file := range paths {
		source, err := fs.ReadFile(files, file)
		if err != nil {
			return nil, err
		}
		name := strings.TrimSuffix(path.Base(file), ".md")
		if s.pages[name], err = renderPage(markdown, name, source); err != nil {
			return nil, err
		}
	}

	if s.pages[indexPage] == nil {
		return nil, fmt.Errorf("the index page docs/%s.md is missing", indexPage)
	}

	s.readNavigation(s.pages[indexPage])
	s.indexPassages()
	return s, nil
}

// indexPassages builds the search index. It omits duplicate passages, such as a flag that several commands share.
func (s *site) indexPassages() {
	s.searchIndex = searchIndex{stems: map[string]string{}, postings: map[string][]posting{}}
	seen := map[[2]string]bool{}
	for _, entry := range s.entries() {
		s.addWords(entry.Page.passages[0], keywords(entry.summary), titleWeight)
		for _, p := range entry.Page.passages {
			if key := [2]string{p.heading, p.text}; !seen[key] {
				seen[key] = true
				s.add(p)
			}
		}
	}
}

// readNavigation creates a group for each heading of the index that is followed by a list of links to pages.
func (s *site) readNavigation(index *page) {
	title := ""
	for block := index.document.FirstChild(); block != nil; block = block.NextSibling() {
		switch block.Kind() {
		case ast.KindHeading:
			title = index.plainText(block)
		case ast.KindList:
			if entries := s.linkedPages(index, block); len(entries) > 0 {
				isFolded := len(s.navigation) >= openGroups
				s.navigation = append(s.navigation, navigationGroup{Title: title, Entries: entries, IsFolded: isFolded})
			}
		}
	}
}

// linkedPages returns a navigation entry for each list item that starts with a link to a page.
func (s *site) linkedPages(index *page, list ast.Node) (entries []navigationEntry) {
	for item := list.FirstChild(); item != nil; item = item.NextSibling() {
		if !item.HasChildren() {
			continue
		}
		if link, ok := item.FirstChild().FirstChild().(*ast.Link); ok {
			if target := s.pages[strings.TrimSuffix(string(link.Destination), ".md")]; target != nil {
				entries = append(entries, navigationEntry{index.plainText(link), target, index.plainText(item)})
			}
		}
	}
	return entries
}

// entries returns the entries of all navigation groups in reading order.
func (s *site) entries() (all []navigationEntry) {
	for _, group := range s.navigation {
		all = append(all, group.Entries...)
	}
	return all
}

// neighbors returns the entries before and after p in reading order. A missing neighbor has a nil Page.
func (s *site) neighbors(p *page) (previous, next navigationEntry) {
	all := s.entries()
	for i := 1; i < len(all); i++ {
		if all[i].Page == p {
			previous = all[i-1]
		}
		if all[i-1].Page == p {
			next = all[i]
		}
	}
	return previous, next
}
