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
	if d := definition("{}"); portList(&d).write(&d, strings.Repeat("1\n", maxListEntries+1)) == nil {
		t.Error("a list over the entry limit was accepted")
	}
}

func sameJSON(t *testing.T, got definition, want string) {
	t.Helper()
	if !reflect.DeepEqual(gjson.Parse(string(got)).Value(), gjson.Parse(want).Value()) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// A form field changes only the values that it displays and preserves all others (U-54).
func TestFields(t *testing.T) {
	byName := map[string]field{}
	for _, s := range sections {
		for _, f := range s.fields {
			byName[f.Name] = f
		}
	}
	for _, c := range []struct{ name, from, text, want string }{
		{"env", `{"env":{"S":{"secret":"s"},"OLD":"1"}}`, "A.B=x=y\nM=\"a\\nb\"\nQ=\"q\"",
			`{"env":{"S":{"secret":"s"},"M":"a\nb","A.B":"x=y","Q":"\"q\""}}`},
		{"ports", `{"portDefinitions":[{"port":1,"labels":{"a":"b"}},{"port":2,"labels":{"c":"d"}}]}`, "2\n53/udp dns",
			`{"portDefinitions":[{"port":2,"labels":{"c":"d"}},{"port":53,"protocol":"udp","name":"dns"}]}`},
		{"ports", `{"container":{"docker":{}}}`, "80",
			`{"container":{"docker":{},"portMappings":[{"containerPort":80}]},"networks":[{"mode":"container/bridge"}]}`},
		{"healthChecks", `{"healthChecks":[{"protocol":"MESOS_HTTPS","path":"/a","port":9}]}`, "/b",
			`{"healthChecks":[{"protocol":"MESOS_HTTPS","path":"/b","port":9}]}`},
		{"volumes", `{}`, "/a:/b:ro\ndata 5 MiB", `{"container":{"type":"MESOS","volumes":[
			{"hostPath":"/a","containerPath":"/b","mode":"RO"},{"containerPath":"data","mode":"RW","persistent":{"size":5}}]}}`},
		{"constraints", `{}`, "rack LIKE a b", `{"constraints":[["rack","LIKE","a b"]]}`},
		{"image", `{"container":{"type":"DOCKER","docker":{"image":"x"}}}`, "", `{}`},
		{"image", `{"container":{"type":"MESOS","docker":{"image":"x","forcePullImage":true}}}`, "",
			`{"container":{"type":"MESOS","docker":{"forcePullImage":true}}}`},
		{"hosts", `{}`, "a.example\nb.example", `{"labels":{"HAPROXY_GROUP":"external","HAPROXY_0_VHOST":"a.example,b.example"}}`},
		{"hosts", `{"labels":{"HAPROXY_GROUP":"internal"}}`, "a", `{"labels":{"HAPROXY_GROUP":"internal","HAPROXY_0_VHOST":"a"}}`},
		{"secrets", `{}`, "./key=shop/db\nPW=shop/db", `{"secrets":{"db":{"source":"shop/db"}},"env":{"PW":{"secret":"db"}},
			"container":{"type":"MESOS","volumes":[{"containerPath":"key","secret":"db"}]}}`},
		{"secrets", `{"secrets":{"a":{"source":"x"},"b":{"source":"y"},"pull":{"source":"z"}},
			"env":{"A":{"secret":"a"},"B":{"secret":"b"},"C":"c"}}`, "A=x",
			`{"secrets":{"a":{"source":"x"},"pull":{"source":"z"}},"env":{"A":{"secret":"a"},"C":"c"}}`},
		{"files", `{"container":{"volumes":[{"containerPath":"/a","content":"x"},{"hostPath":"/h"}]}}`, "/b\n/c",
			`{"container":{"volumes":[{"containerPath":"/b","content":"x"},{"hostPath":"/h"},{"containerPath":"/c","content":""}]}}`},
		{"volumes", `{"container":{"volumes":[{"content":""},{"hostPath":"/h"},{"secret":"s"}]}}`, "",
			`{"container":{"volumes":[{"content":""},{"secret":"s"}]}}`},
		{"mem", `{"mem":1}`, "", `{}`},
	} {
		d, f := definition(c.from), byName[c.name]
		if err := f.write(&d, c.text); err != nil || f.read(&d) != c.text {
			t.Errorf("%s: write error = %v, read back %q", c.name, err, f.read(&d))
		}
		sameJSON(t, d, c.want)
	}
	for name, text := range map[string]string{"env": "x", "ports": "http", "healthChecks": "x", "volumes": "x",
		"constraints": "x", "mem": "NaN", "hosts": "http://a", "secrets": "x"} {
		if d := definition("{}"); byName[name].write(&d, text) == nil || d != "{}" {
			t.Errorf("%s accepted %q, want an error and no change: %s", name, text, d)
		}
	}
}

func TestCommandsAreSafeToCopy(t *testing.T) { // U-08
	q := &dialog{IDs: []string{"/a;rm 'x"}, Value: "3x"}
	if q.setHeadingAndCommand(actions["scale"], "stadion"); q.Command != `stadion scale '/a;rm '\''x' 3x`+"\n" {
		t.Errorf("command = %v, want stadion scale with the ID quoted for the shell", q.Command)
	}
}

func TestDeletedHostLeavesNoNewGroup(t *testing.T) {
	for _, stored := range []definition{`{"labels":{}}`, `{"labels":{"HAPROXY_GROUP":"external"}}`} {
		d := stored
		for _, text := range []string{"shop.example", ""} {
			(&input{field: hostsField}).apply(&d, &stored, text)
		}
		sameJSON(t, d, string(stored))
	}
}

func TestEditKeepsOtherArguments(t *testing.T) {
	const args = `"-c","a b","a\nb",""," a","\"a\"","null"`
	d := definition(`{"args":[` + args + `]}`)
	err := writeArguments(&d, readArguments(&d)+"\nnew")
	if got, want := d.Get("args").Raw, `[`+args+`,"new"]`; err != nil || got != want {
		t.Errorf("args = %s, %v, want %s", got, err, want)
	}
}
