package ui

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
	"pgregory.net/rapid"

	"stadion/marathonapi/client"
	"stadion/marathonapi/client/logs"
)

// A status bar has one cell per item if they fit and never exceeds its width. Even a single failing item gets a cell
// (U-13).
func TestStatusBarCells(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		numbers := rapid.SliceOfN(rapid.IntRange(0, 100000), 1, 5).Draw(t, "numbers")
		var amounts []segment
		total, drawn := 0, 0
		for _, n := range numbers {
			amounts, total = append(amounts, segment{count: n}), total+n
		}
		cells := allocateCells(amounts, maxCellsInList)
		for k, n := range cells {
			if drawn += n; (n == 0) != (numbers[k] == 0) {
				t.Fatalf("cells = %v, want a nonzero cell count exactly for the nonzero numbers", cells)
			}
		}
		if drawn != min(total, maxCellsInList) || total <= maxCellsInList && !slices.Equal(cells, numbers) {
			t.Fatalf("cells = %v, want one per instance, up to cellsInList", cells)
		}
	})
}

func TestExcerpt(t *testing.T) { // U-53
	e := newLogExcerpt("a\n\x1b[1;31m<b>\x1b[0m \x1b[2K\x1b[38;5;32mc\r\n10%\r99%\na\n\xff", 10, "")
	var got []string
	for _, l := range e.Lines {
		got = append(got, string(l.HTML))
	}
	if want := []string{"a", `<span class="c1">&lt;b&gt;</span> c`, "99%", "a", "�"}; !slices.Equal(got, want) ||
		e.Lines[0].ID == e.Lines[3].ID || e.Cut {
		t.Errorf("excerpt = %+v, want 5 escaped lines, distinct IDs for equal lines, and nothing cut", e)
	}
	e = newLogExcerpt(strings.Repeat(strings.Repeat("<", 3*maxLineLength)+"\n", defaultLogLines), defaultLogLines, "")
	if size := len(fmt.Sprint(e.Lines)); size > 110_000 || !e.Cut {
		t.Errorf("%d bytes", size)
	}
}

func TestMatchHasContextAndLink(t *testing.T) {
	const trace = "1\n2\n3\n4\nTraceback\n a\n b\n c\n d\nKeyError\n5\n6\n7\n"
	const shown = "2,3,4,<mark>Traceback</mark>, a, b, c, d,KeyError,5,6,"
	e := newLogExcerpt(trace+trace, 20, "traceback")

	got := ""
	for _, l := range e.Lines {
		got += string(l.HTML) + ","
	}
	if want := shown + "…," + shown; got != want {
		t.Errorf("the search shows %s, want %s", got, want)
	}

	page := newLogExcerpt(trace, defaultLogLines, "")
	source := &logs.Source{Task: client.TaskRef{ID: "t"}}
	match := mergedEntry{Entry: &logs.Entry{Source: source, Stream: "stderr", Lines: []string{"Traceback\n", " a\n"}}}
	if want := "/ui/instances/t/log?at=" + page.Lines[4].ID + "&stream=stderr#" + page.Lines[4].ID; match.URL(true) != want {
		t.Errorf("URL() = %s, want %s", match.URL(true), want)
	}
}

func TestResultIsVisible(t *testing.T) {
	for _, line := range []string{strings.Repeat("é", 3*maxLineLength) + " Order 4711", "Order 4711\r100%"} {
		if html := renderLogLine(line, "order 4711", false); !strings.Contains(string(html), "Order 4711") {
			t.Errorf("the match in a line of %d bytes is invisible", len(line))
		}
	}

	text := "wanted\n" + strings.Repeat(strings.Repeat("<", 150)+"\n", 12_000)
	if e := newExcerptAt(text, lineID("wanted")); e.Lines[0].ID != lineID("wanted") || e.Note != "" {
		t.Errorf("the page begins with %s and has the note %q, want the selected line", e.Lines[0].ID, e.Note)
	}
	if e := newExcerptAt(text, lineID("gone")); e.Note == "" {
		t.Error("the page does not say that the selected line is gone")
	}
}

func TestTextLimits(t *testing.T) {
	if checkJSON("{}"+strings.Repeat(" ", maxDefinitionBytes)) == nil {
		t.Error("JSON over the size limit was accepted")
	}
}

func sameJSON(t *testing.T, got definition, want string) {
	t.Helper()
	if !reflect.DeepEqual(gjson.Parse(string(got)).Value(), gjson.Parse(want).Value()) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestCommandsAreSafeToCopy(t *testing.T) { // U-08
	q := &dialog{IDs: []string{"/a;rm 'x"}, Value: "3x"}
	if q.setHeadingAndCommand(actions["scale"], "stadion"); q.Command != `stadion scale '/a;rm '\''x' 3x`+"\n" {
		t.Errorf("command = %v, want stadion scale with the ID quoted for the shell", q.Command)
	}
}
