package manual

import (
	"regexp"
	"strings"
	"testing"
)

func TestWriteCode(t *testing.T) {
	span := regexp.MustCompile(`<span class="(\w+)">([^<]*)</span>`)
	for _, c := range []struct{ language, code, want string }{
		{"json", `{"a": "<b>: 1", "n": 0.5}`, `{key["a"]: string["&lt;b&gt;: 1"], key["n"]: literal[0.5]}`},
		{"yaml", "- id: /a#b # why\n  mem: 32\n  url: http://x\n",
			"- key[id]: /a#b comment[# why]\n  key[mem]: literal[32]\n  key[url]: http://x\n"},
		{"sh", "ls -l $HOME \\\n  --all 'a # b' | wc # why\n",
			"command[ls] key[-l] literal[$HOME] \\\n  key[--all] string['a # b'] | command[wc] comment[# why]\n"},
		{"console", "$ ls \\\n  a\nls -l\n", "prompt[$ ]<b>command[ls] \\\n  a\n</b>ls -l\n"},
		{"text", "<a> # 1", "&lt;a&gt; # 1"},
	} {
		var out strings.Builder
		writeCode(&out, c.language, c.code)
		got := strings.ReplaceAll(span.ReplaceAllString(out.String(), "$1[$2]"), "&quot;", `"`)
		if got != c.want {
			t.Errorf("writeCode(%s, %q) = %q, want %q", c.language, c.code, got, c.want)
		}
	}
}
