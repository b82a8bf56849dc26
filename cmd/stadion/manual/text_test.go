package manual

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestText(t *testing.T) {
	const (
		index  = "# Index\n## Start\n- [Guide](guide.md)\n"
		first  = "## First\n```sh\n# not a heading\n```\n### Inner\nText.\n"
		second = "## Second\n| Flag | Effect |\n|---|---|\n| `--port` | Listens. |\n"
	)
	h := New(fstest.MapFS{
		"docs/README.md": {Data: []byte(index)},
		"docs/guide.md":  {Data: []byte("# Guide\n<!-- search: hidden -->\n" + first + second)},
	}, "")

	for topic, want := range map[string]string{
		"manual":             index,
		"guide":              "# Guide\n" + first + second,
		"guide#first":        first,
		"guide.md#inner":     "### Inner\nText.\n",
		"/docs/guide#second": second,
		"guide#row---port":   "--port\n  Listens.\n",
		"guide#missing":      "",
		"../docs/guide":      "",
		"":                   "",
	} {
		if got, err := h.Text(topic); got != want || err != nil {
			t.Errorf("Text(%q) = %q, %v, want %q", topic, got, err, want)
		}
	}
}

func TestEverySearchResultCanBePrinted(t *testing.T) {
	for _, p := range repositorySite(t).passages {
		if p.anchor == "" {
			continue
		}
		topic := p.page.Name + "#" + p.anchor
		if strings.ContainsAny(topic, " '\"$&;()<>|*?") {
			t.Errorf("the topic %q needs quotes in a shell", topic)
		}
		if p.page.sectionSource(p.anchor) == "" && p.page.rowText(p.anchor) == "" {
			t.Errorf("the topic %q has no text", topic)
		}
	}
}
