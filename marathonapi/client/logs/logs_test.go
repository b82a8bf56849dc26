package logs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"stadion/core"
	"stadion/core/dial/memnet"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
	"stadion/offers/inspect"
)

// at returns a line that was written in the given second after 12:00.
func at(second int, text string) string {
	return fmt.Sprintf("2026-01-31T12:00:%02d.000Z %s\n", second, text)
}

func atSecond(second int) core.Timestamp {
	return core.NewTimestamp(time.Date(2026, 1, 31, 12, 0, second, 0, time.UTC))
}

func serve(t *testing.T, handler http.HandlerFunc) *client.Client {
	server := memnet.Serve(t, handler)
	api, err := client.New([]string{server.URL}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return api
}

// stdoutOf serves the stdout of each task like Mesos. A task named "pod" runs on Kubernetes, and one named "silent" never responds.
func stdoutOf(logs map[string]string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		task := path.Base(path.Dir(r.URL.Path))
		text := logs[task]
		switch {
		case task == "silent":
			<-r.Context().Done()
		case task == "pod" && r.FormValue("timestamps") == "true":
			w.Header().Set(types.HeaderCombinedLog, "true")
		case r.FormValue("stream") != "stdout":
			return
		}

		if tail, err := strconv.Atoi(r.FormValue("tail")); err == nil {
			lines := slices.Collect(strings.Lines(text[max(0, len(text)-inspect.MaxTailBytes):]))
			text = strings.Join(lines[max(0, len(lines)-tail):], "")
		}
		fmt.Fprint(w, text)
	}
}

func sourcesOf(logs map[string]string) (sources []*Source) {
	for _, name := range slices.Sorted(maps.Keys(logs)) {
		s := &Source{Name: name, Task: client.TaskRef{ID: name}, Started: atSecond(0)}
		if name == "crashed" {
			s.Ended, s.Instance.Failed = atSecond(50), true
		}
		sources = append(sources, s)
	}
	return sources
}

// lastWords returns the last word of each line.
func lastWords(entries []*Entry) string {
	var words []string
	for _, e := range entries {
		for _, line := range e.Lines {
			fields := strings.Fields("_ " + line)
			words = append(words, fields[len(fields)-1])
		}
	}
	return strings.Join(words, " ")
}

func TestRead(t *testing.T) {
	const python = "Traceback (most recent call last):\n  File \"shop.py\", line 2, in pay\n    charge()\nshop.Declined: no\n"
	long := at(1, "r7") + strings.Repeat(at(2, strings.Repeat("x", 1000)), 5000) + at(3, "r7 end")

	for name, c := range map[string]struct {
		logs  map[string]string
		query Query
		want  string
		notes []string
	}{
		"merges by time": {
			logs: map[string]string{"a": at(1, "1") + "\tat trace\n" + at(4, "4"), "b": at(2, "2") + at(3, "3")}, want: "1 trace 2 3 4",
		},
		"keeps the order of a stream": {logs: map[string]string{"a": at(3, "3") + at(1, "1"), "b": at(2, "2")}, want: "2 3 1"},
		"uses and removes the times of Kubernetes": {
			logs:  map[string]string{"pod": at(1, "r7") + at(1, "\tat trace") + at(3, "r7 3") + at(9, " later"), "b": at(2, "r7 2")},
			query: Query{Search: "r7"}, want: "r7 trace 2 3",
		},
		"finds a whole stack trace": {
			logs:  map[string]string{"a": at(1, "other") + at(2, "failed") + python + "unrelated\n"},
			query: Query{Search: "DECLINED"}, want: "failed last): pay charge() no",
		},
		"reports lines without timestamps": {
			logs: map[string]string{"a": "x\ny\n", "b": at(1, "1")}, want: "1 x y", notes: []string{"Lines of a have no timestamps"},
		},
		"keeps the lines that may lie in the period": {
			logs:  map[string]string{"a": at(1, "1") + "early\n" + at(2, "2") + "maybe\n" + at(6, "6") + at(9, "9") + "late\n"},
			query: Query{Since: atSecond(5), Until: atSecond(8)}, want: "maybe 6", notes: []string{"or outside the period"},
		},
		"keeps a crash after an old line": {
			logs:  map[string]string{"crashed": at(1, "1") + python},
			query: Query{Since: atSecond(40)}, want: "1 last): pay charge() no", notes: []string{"or outside the period"},
		},
		"omits a crash before the period": {logs: map[string]string{"crashed": at(1, "1") + python}, query: Query{Since: atSecond(51)}},
		"reports assumed zones and coarse times": {
			logs: map[string]string{"a": "2026/01/31 12:00:01 1\n", "b": at(1, "2")}, want: "1 2",
			query: Query{Search: "12:00"}, notes: []string{"Timestamps of a have no time zone", "only whole seconds"},
		},
		"has no note about a zone that all tasks lack": {
			logs: map[string]string{"a": "2026/01/31 12:00:01 1\n", "b": "2026/01/31 12:00:01 2\n"}, want: "1 2",
		},
		"says how far back Kubernetes reaches": {
			logs: map[string]string{"pod": at(30, "r7")}, query: Query{Search: "r7"}, want: "r7",
			notes: []string{"lines before 31 Jan 12:00:30 UTC were not searched"},
		},
		"reports a zone that hides all lines": {
			logs:  map[string]string{"a": "2026/01/31 07:00:09 1\n"},
			query: Query{Since: atSecond(5)}, notes: []string{"Timestamps of a lie outside the life of the task"},
		},
		"reports the tail": {
			logs:  map[string]string{"a": at(1, "1") + at(3, "3") + at(4, "4"), "b": at(0, "0") + at(2, "2")},
			query: Query{Tail: 2}, want: "0 2 3 4", notes: []string{"Some lines of a before 31 Jan 12:00:03 UTC are omitted"},
		},
		"keeps the newest lines of all": {
			logs:  map[string]string{"a": at(1, "1") + at(3, "3"), "b": at(2, "2") + at(4, "4"), "c": "x\n"},
			query: Query{MaxLines: 3}, want: "2 3 4 x", notes: []string{"Some lines of a before", "Lines of c have no timestamps"},
		},
		"limits memory": {
			logs:  map[string]string{"a": at(1, "r7 1") + at(2, "r7 2") + at(3, "r7 3")},
			query: Query{Search: "r7", MaxBytes: 800}, want: "2 3", notes: []string{"Some lines of a before"},
		},
		"limits the memory of one entry": {
			logs:  map[string]string{"a": at(1, "1") + "\tat trace " + strings.Repeat(" ", 2*minEntryBytes) + "end\n\tat more\n"},
			query: Query{MaxBytes: 800}, want: "1 trace", notes: []string{"A line or stack trace of a is too long"},
		},
		"reports the end of a long log": {
			logs: map[string]string{"a": long}, query: Query{Search: "r7"}, want: "end", notes: []string{"only its end was searched"},
		},
		"has no note if the end covers the period": {logs: map[string]string{"a": long}, query: Query{Since: atSecond(3)}, want: "end"},
		"searches a whole log": {
			logs: map[string]string{"a": long}, query: Query{Search: "r7", ReadsAll: true}, want: "r7 end",
		},
	} {
		t.Run(name, func(t *testing.T) {
			q := c.query
			q.Now = func() core.Timestamp { return core.NewTimestamp(testNow) }
			if q.MaxBytes == 0 {
				q.MaxBytes = 1 << 20
			}

			log, err := Read(t.Context(), serve(t, stdoutOf(c.logs)), sourcesOf(c.logs), q)
			if err != nil || log.Err != nil {
				t.Fatalf("Read() = %+v, %v", log, err)
			}
			if got := lastWords(log.Entries); got != c.want {
				t.Errorf("lines = %.200q, want %q", got, c.want)
			}
			expectNotes(t, log.Notes, c.notes...)
		})
	}
}

func expectNotes(t *testing.T, notes []Note, want ...string) {
	t.Helper()
	if !slices.EqualFunc(notes, want, func(n Note, part string) bool { return strings.Contains(n.Text, part) }) {
		t.Errorf("notes = %v, want %q", notes, want)
	}
}

func serverTime() core.Timestamp { return core.NewTimestamp(time.Now()) }

func TestReadIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := map[string]string{"a": at(1, "1") + at(2, "2"), "silent": ""}
		api := serve(t, stdoutOf(logs))

		log, err := Read(t.Context(), api, sourcesOf(logs), Query{Now: serverTime, MaxBytes: 1 << 20, Timeout: 2 * time.Second})
		if err != nil || log.Err == nil || lastWords(log.Entries) != "1 2" {
			t.Fatalf("Read() = %+v, %v, want the lines of the agent that responds, and an error in the log", log, err)
		}
		expectNotes(t, log.Notes, "Cannot read the log of silent. The log did not arrive in time.")

		// The silent agent does not delay the error.
		if _, err := Read(t.Context(), api, sourcesOf(logs), Query{Now: serverTime, ReadsAll: true}); !errors.Is(err, ErrTooLarge) {
			t.Errorf("Read() of whole logs without memory = %v, want ErrTooLarge", err)
		}

		ctx, cancel := context.WithCancel(t.Context())
		api = serve(t, func(_ http.ResponseWriter, r *http.Request) {
			cancel()
			<-r.Context().Done()
		})
		if _, err := Read(ctx, api, sourcesOf(logs), Query{Now: serverTime}); !errors.Is(err, context.Canceled) {
			t.Errorf("Read() = %v, want the cancellation", err)
		}
	})
}

func TestFindReportsOmittedTasks(t *testing.T) {
	api := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v2/status/apps":
			fmt.Fprint(w, `{"total": 2, "partial": true, "rows": [{"id": "/g/a"}, {"id": "/g/b"}]}`)
		case r.FormValue("app") == "/g/a":
			fmt.Fprint(w, `{"rows": [{"id": "1", "spec": "/g/a", "host": "h", "tasks": ["1"]},
				{"id": "2", "spec": "/g/a", "host": "h", "tasks": ["2"]},
				{"id": "3", "spec": "/g/a", "host": "h", "tasks": ["3"], "status": "Unreachable"}],
				"ended": [{"id": "4", "spec": "/g/a", "host": "h", "tasks": ["4"], "status": "Ended", "since": "2026-01-31T12:00:05Z"}]}`)
		case r.FormValue("app") == "/g/b":
			fmt.Fprint(w, `{"rows": [{"id": "5", "spec": "/g/b", "host": "h", "tasks": ["5"]}]}`)
		case r.URL.Path == "/v2/jobs":
			fmt.Fprint(w, `{}`)
		}
	})

	const limited, unreachable = "only the apps and jobs that you may view", "Cannot read the log of /g/a 3. The agent is unreachable"
	for _, c := range []struct {
		selection Selection
		want      string
		notes     []string
	}{
		{Selection{Limit: 9}, "125", []string{limited, unreachable, "omits 1 terminated task"}},
		{Selection{Limit: 9, WithTerminated: true}, "1245", []string{limited, unreachable}},
		{Selection{Limit: 2, WithTerminated: true}, "15", []string{limited, "Only 2 tasks of /g", unreachable}},
		{Selection{Limit: 9, WithTerminated: true, Since: atSecond(6)}, "125", []string{limited, unreachable}},
	} {
		c.selection.ID, c.selection.IsGroup = "/g", true
		sources, notes, err := Find(t.Context(), api, c.selection)

		got := ""
		for _, s := range sources {
			got += s.Task.ID
		}
		if got != c.want || err != nil {
			t.Errorf("Find(%+v) = %q, %v, want %q", c.selection, got, err, c.want)
		}
		expectNotes(t, notes, c.notes...)
	}
}

func TestSuspendedAppsUseUpNoLimit(t *testing.T) {
	list := types.StatusList{Terminations: &types.Terminations{Latest: map[core.PathID]core.Timestamp{}}}
	for n := range 200 {
		id := core.PathID(fmt.Sprint("/bulk/", n))
		list.Rows = append(list.Rows, types.Row{ID: id, Status: core.StatusSuspended})
		list.Terminations.Latest[id] = atSecond(1)
	}
	list.Rows = append(list.Rows, types.Row{ID: "/shop"})

	api := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch app := r.FormValue("app"); {
		case r.URL.Path == "/v2/status/apps":
			_ = json.NewEncoder(w).Encode(list)
		case app == "/shop":
			fmt.Fprint(w, `{"rows": [{"id": "1", "host": "h", "tasks": ["a"]}, {"id": "2", "host": "h", "tasks": ["b"]}]}`)
		case app != "":
			fmt.Fprint(w, `{"ended": [{"id": "3", "host": "h", "tasks": ["old"], "status": "Ended", "since": "2026-01-31T12:00:01Z"}]}`)
		default:
			fmt.Fprint(w, `{}`)
		}
	})

	for _, c := range []struct {
		selection Selection
		want      string
		notes     []string
	}{
		{Selection{}, "a b", []string{"omits 200 terminated tasks"}},
		{Selection{WithTerminated: true}, "a b old", []string{"Only 3 tasks"}},
		{Selection{WithTerminated: true, Since: atSecond(2)}, "a b", nil},
	} {
		c.selection.ID, c.selection.IsGroup, c.selection.Limit = "/", true, 3
		sources, notes, err := Find(t.Context(), api, c.selection)

		var got []string
		for _, s := range sources {
			got = append(got, s.Task.ID)
		}
		if slices.Sort(got); strings.Join(got, " ") != c.want || err != nil {
			t.Errorf("Find(%+v) = %q, %v, want %q", c.selection, got, err, c.want)
		}
		expectNotes(t, notes, c.notes...)
	}
}

// The events are applied directly, because the order of arrival over the network depends on timing.
func TestFollowOrdersLinesThatArriveTogether(t *testing.T) {
	now := core.NewTimestamp(testNow)
	var got []*Entry
	f := &Follower{
		Query: Query{Search: "r7", Now: func() core.Timestamp { return now }},
		Emit:  func(e *Entry) error { got = append(got, e); return nil },
	}
	a, b := &stream{query: &f.Query, source: &Source{}}, &stream{query: &f.Query, source: &Source{}}
	expect := func(want string, errs ...error) {
		t.Helper()
		if err := errors.Join(append(errs, f.flush(holdTime))...); err != nil || lastWords(got) != want {
			t.Fatalf("lines = %.100q, %v, want %q", lastWords(got), err, want)
		}
		now = now.Add(holdTime)
	}

	expect("", f.add(a, at(1, "r7 1")), f.add(a, at(3, "r7 3")), f.add(b, at(2, "r7 2")), f.add(b, at(4, "other")))
	expect("1 2 3")
	expect("1 2 3 trace", f.add(a, "\tat trace\n"), f.add(b, "\tat other\n"))

	// A stream whose clock is ahead must not wait for a busy stream.
	expect("1 2 3 trace", f.add(b, at(59, "r7 59")))
	expect("1 2 3 trace 4 59", f.add(a, at(4, "r7 4")))

	expect("1 2 3 trace 4 59 full", f.add(a, at(5, "r7"+strings.Repeat("x", maxHeldBytes)+" full")))
}

func TestFollowEndsWithItsTasks(t *testing.T) {
	logs := map[string]string{"a": at(1, "r7 1") + at(2, "other") + at(3, "r7 3")}
	var got []*Entry
	f := &Follower{
		API: serve(t, stdoutOf(logs)), Query: Query{Search: "r7", Now: serverTime},
		Emit: func(e *Entry) error { got = append(got, e); return nil },
	}

	if err := f.Follow(t.Context(), sourcesOf(logs), nil); err != nil || lastWords(got) != "1 3" {
		t.Errorf("Follow() = %v with %q, want the two matches", err, lastWords(got))
	}
}

func TestForEachLineSplitsOnlyAboveTheLimit(t *testing.T) {
	var lengths []int
	text := strings.Repeat("x", maxLineBytes-1) + "\n" + strings.Repeat("y", maxLineBytes+5) + "\r\n\nlast"
	err := ForEachLine(strings.NewReader(text), func(line string) error {
		lengths = append(lengths, len(line))
		return nil
	})
	if want := []int{maxLineBytes, maxLineBytes, 7, 1, 4}; err != nil || !slices.Equal(lengths, want) {
		t.Errorf("ForEachLine() = %v with line lengths %v, want nil and %v", err, lengths, want)
	}
}

func TestNoteNamesEachApp(t *testing.T) {
	sources := []*Source{{Name: "/a 1"}, {Name: "/a 2"}, {Name: "/a 3"}, {Name: "/b 1"}}
	if got, want := ListSources(sources), "3 tasks of /a, 1 task of /b"; got != want {
		t.Errorf("ListSources() = %q, want %q", got, want)
	}
}
