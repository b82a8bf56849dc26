package manual

import (
	"bytes"
	"fmt"
	"html/template"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	extensionast "github.com/yuin/goldmark/extension/ast"
	"github.com/yuin/goldmark/renderer"
	"github.com/yuin/goldmark/renderer/html"
	"github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"
)

// page is a rendered page of the manual.
type page struct {
	Name     string // the file name without ".md"
	Title    string
	Body     template.HTML
	Headings []heading // level 2 and 3 headings, for the table of contents

	source   []byte
	document ast.Node
	passages []*passage
	anchors  map[string]bool
}

type heading struct {
	Level        int
	Text, Anchor string
}

// URL returns the address of the page relative to any other page.
func (p *page) URL() string {
	if p.Name == indexPage {
		return "./"
	}
	return p.Name
}

// newMarkdown returns a converter for GitHub Flavored Markdown. Raw HTML is allowed, because the pages are embedded in
// the binary and therefore trusted.
func newMarkdown() goldmark.Markdown {
	// Align table cells with the align attribute, because the Content Security Policy blocks style attributes.
	tables := extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))
	return goldmark.New(goldmark.WithExtensions(tables, extension.Strikethrough),
		goldmark.WithRendererOptions(html.WithUnsafe(),
			renderer.WithNodeRenderers(util.Prioritized(blockRenderer{}, 0))))
}

func renderPage(markdown goldmark.Markdown, name string, source []byte) (*page, error) {
	p := &page{Name: name, Title: name, source: source, anchors: map[string]bool{}}
	p.document = markdown.Parser().Parse(text.NewReader(source))
	p.indexBlocks()

	var body bytes.Buffer
	if err := markdown.Renderer().Render(&body, source, p.document); err != nil {
		return nil, fmt.Errorf("render %s.md: %w", name, err)
	}
	p.Body = template.HTML(rewriteLinks(body.String()))
	return p, nil
}

// indexBlocks assigns anchors, and collects the title, the table of contents and the passages for the search.
func (p *page) indexBlocks() {
	section := p.addPassage("", "")
	for block := p.document.FirstChild(); block != nil; block = block.NextSibling() {
		switch block := block.(type) {
		case *ast.Heading:
			title := p.plainText(block)
			anchor := p.assignAnchor(block, title)
			if block.Level == 1 {
				p.Title = title
				section.heading = title
				continue
			}

			if block.Level <= 3 {
				p.Headings = append(p.Headings, heading{block.Level, title, anchor})
			}
			section = p.addPassage(title, anchor)
		case *extensionast.Table:
			p.indexTable(block, section)
		case *ast.HTMLBlock:
			aliases, found := strings.CutPrefix(string(block.Lines().Value(p.source)), "<!-- search:")
			if found {
				section.aliases = aliases
			}
		default:
			section.text += p.plainText(block) + " "
		}
	}
}

// indexTable adds a table's rows to the search index. A row that starts with a code span, such as a flag name, becomes
// a passage with its own anchor. Other rows are added to the enclosing section.
//
// indexTable also stores the column name in each cell's data-label attribute, which is displayed on narrow screens.
func (p *page) indexTable(table ast.Node, section *passage) {
	header := table.FirstChild()
	for row := header.NextSibling(); row != nil; row = row.NextSibling() {
		var cells []string
		for cell, column := row.FirstChild(), header.FirstChild(); cell != nil && column != nil; {
			cell.SetAttributeString("data-label", p.plainText(column))
			cells = append(cells, p.plainText(cell))
			cell, column = cell.NextSibling(), column.NextSibling()
		}

		if _, isNamed := row.FirstChild().FirstChild().(*ast.CodeSpan); isNamed {
			anchor := p.assignAnchor(row, "row "+cells[0])
			p.addPassage(cells[0], anchor).text = strings.Join(cells[1:], " · ")
		} else {
			section.text += strings.Join(cells, " · ") + " "
		}
	}
}

func (p *page) addPassage(heading, anchor string) *passage {
	added := &passage{page: p, heading: heading, anchor: anchor}
	p.passages = append(p.passages, added)
	return added
}

var notInAnchor = regexp.MustCompile(`[^\pL\pN_ -]`)

// assignAnchor sets the ID of node to the anchor that GitHub would give to a heading with this title. It returns the
// anchor.
func (p *page) assignAnchor(node ast.Node, title string) string {
	base := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
	anchor := base
	for n := 1; p.anchors[anchor]; n++ {
		anchor = fmt.Sprintf("%s-%d", base, n)
	}

	p.anchors[anchor] = true
	node.SetAttributeString("id", anchor)
	return anchor
}

// plainText returns the visible text of a node on one line.
func (p *page) plainText(root ast.Node) string {
	var b bytes.Buffer
	// The callback never returns an error.
	_ = ast.Walk(root, func(node ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		if node.Type() == ast.TypeBlock {
			b.WriteByte(' ')
		}

		switch node := node.(type) {
		case *ast.Text:
			value := node.Value(p.source)
			if !node.IsRaw() {
				value = util.ResolveEntityNames(util.UnescapePunctuations(value))
			}
			b.Write(value)
			if node.SoftLineBreak() || node.HardLineBreak() {
				b.WriteByte(' ')
			}
		case *ast.FencedCodeBlock, *ast.CodeBlock:
			b.Write(node.Lines().Value(p.source))
		}
		return ast.WalkContinue, nil
	})
	return strings.Join(strings.Fields(b.String()), " ")
}

// pageLink matches the href attribute of a link to another page. It cannot match the page's visible text, because the
// renderer escapes the quotes there.
var pageLink = regexp.MustCompile(`( href="[\w-]+)\.md([#"])`)

// rewriteLinks converts links to repository files into the URLs at which those files are served.
func rewriteLinks(body string) string {
	body = strings.NewReplacer(` href="`+indexPage+`.md`, ` href="./`, ` href="../packaging/`, ` href="packaging/`).
		Replace(body)
	return pageLink.ReplaceAllString(body, "$1$2")
}

// blockRenderer adds permalinks to headings, and adds file names and colors to code blocks.
type blockRenderer struct{}

func (blockRenderer) RegisterFuncs(r renderer.NodeRendererFuncRegisterer) {
	r.Register(ast.KindHeading, renderHeading)
	r.Register(ast.KindFencedCodeBlock, renderCodeBlock)
}

func renderHeading(w util.BufWriter, _ []byte, node ast.Node, entering bool) (ast.WalkStatus, error) {
	level := node.(*ast.Heading).Level
	anchor, hasAnchor := node.AttributeString("id")
	switch {
	case entering && hasAnchor:
		fmt.Fprintf(w, `<h%d id="%s">`, level, anchor)
	case entering:
		fmt.Fprintf(w, "<h%d>", level)
	case hasAnchor && level > 1:
		fmt.Fprintf(w, `<a class="permalink" href="#%s" aria-label="Link to this section"></a></h%d>`, anchor, level)
	default:
		fmt.Fprintf(w, "</h%d>", level)
	}
	return ast.WalkContinue, nil
}

var codeTitle = regexp.MustCompile(`title="([^"]+)"`)

func renderCodeBlock(w util.BufWriter, source []byte, node ast.Node, entering bool) (ast.WalkStatus, error) {
	if !entering {
		return ast.WalkContinue, nil
	}

	block := node.(*ast.FencedCodeBlock)
	fmt.Fprint(w, `<figure class="code">`)
	if block.Info != nil {
		if title := codeTitle.FindSubmatch(block.Info.Value(source)); title != nil {
			fmt.Fprintf(w, "<figcaption>%s</figcaption>", util.EscapeHTML(title[1]))
		}
	}

	fmt.Fprint(w, `<pre tabindex="0"><code>`)
	writeCode(w, string(block.Language(source)), string(block.Lines().Value(source)))
	fmt.Fprintln(w, "</code></pre></figure>")
	return ast.WalkContinue, nil
}
