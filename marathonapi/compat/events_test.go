package compat

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/render"
)

// threeDeployments returns a state in which /mine/a, /theirs/b and /mine/c were created at the times 1000, 2000 and
// 3000. /mine/c has a persistent volume.
func threeDeployments() *state.State {
	st := state.New()
	for n, id := range []core.PathID{"/mine/a", "/theirs/b", "/mine/c"} {
		version := core.Timestamp(1000 * (n + 1))
		app := &core.App{ID: id, Version: version}
		if id == "/mine/c" {
			app.Container = &core.Container{Volumes: []core.AppVolume{{Persistent: &core.PersistentVolume{}}}}
		}
		st.PutGroup(&core.Group{ID: id.Parent()})
		st.PutSpec(app)
		st.SetRoot(&core.RootVersion{Version: version, Specs: []core.SpecChange{{ID: id, To: version}}})
	}
	return st
}

// translateEvent returns the data of an event after the translation, or "" if it was dropped.
func translateEvent(t *testing.T, w EventWriter, version core.CompatVersion, event core.Event) string {
	t.Helper()
	data, err := render.Event(&event)
	if err != nil {
		t.Fatal(err)
	}
	recorder, view := httptest.NewRecorder(), &threeDeployments().View
	w.ResponseWriter, w.Cache = recorder, &Cache{}
	w.Current = func() (core.CompatVersion, *state.View) { return version, view }
	const comment = ": comment\r\n\r\n"
	head := "id: 1\r\nevent: " + event.Type + "\r\ndata: "
	if _, err := fmt.Fprintf(&w, "%s%s\r\n\r\n%s", head, data, comment); err != nil {
		t.Fatal(err)
	}
	frame, hasComment := strings.CutSuffix(recorder.Body.String(), comment)
	got := strings.TrimSuffix(strings.TrimPrefix(frame, head), "\r\n\r\n")
	if !hasComment || frame != "" && !gjson.Valid(got) {
		t.Fatalf("malformed stream: %q", recorder.Body)
	}
	return got
}

func TestPlansContainTheTreesThatTheUserMayView(t *testing.T) {
	file := filepath.Join(t.TempDir(), "permissions")
	if err := os.WriteFile(file, []byte("ann view /mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	rules, err := auth.ReadRules(file)
	if err != nil {
		t.Fatal(err)
	}
	const both = `["/mine/a"] ["/mine/a","/theirs/b"]`
	for name, c := range map[string]struct {
		writer  EventWriter
		version core.CompatVersion
		want    string
	}{
		"1.6":             {EventWriter{}, core.Compat1_6, both},
		"restricted user": {EventWriter{Actor: rules.ActorFor("ann")}, core.Compat1_6, `["/mine/a"] ["/mine/a"]`},
		"light in 1.4":    {EventWriter{Light: true}, core.Compat1_4, both},
		"light in 1.5":    {EventWriter{Light: true}, core.Compat1_5, " "},
		"1.7":             {EventWriter{}, core.Compat1_7, " "},
	} {
		event := core.Event{Type: "deployment_success", Body: core.DeploymentEnd{Plan: core.Plan{Version: 2000}}}
		data := translateEvent(t, c.writer, c.version, event)
		apps := func(tree string) string { return gjson.Get(data, "plan."+tree+".groups.#.apps.#.id|@flatten").Raw }
		if got := apps("original") + " " + apps("target"); got != c.want {
			t.Errorf("%s: the trees have the apps %s, want %s", name, got, c.want)
		}
		if c.writer.Actor != nil && strings.Contains(data, "theirs") {
			t.Errorf("%s: the event names a group that the user may not view: %s", name, data)
		}
	}
}

func TestInstanceConditionsBefore18(t *testing.T) {
	host := new("host")
	for _, c := range []struct {
		change core.InstanceChanged
		want   string // empty if the event is dropped
	}{
		{core.InstanceChanged{Condition: "Scheduled", RunSpecID: "/mine/c"}, ""},
		{core.InstanceChanged{Condition: "Scheduled", RunSpecID: "/mine/c", Host: host}, "Reserved"},
		{core.InstanceChanged{Condition: "Scheduled", RunSpecID: "/mine/a", Host: host}, ""},
		{core.InstanceChanged{Condition: "Provisioned", RunSpecID: "/mine/a", Host: host}, "Created"},
		{core.InstanceChanged{Condition: "Killed", RunSpecID: "/mine/a", Host: host}, "Killed"},
	} {
		event := core.Event{Type: "instance_changed_event", Body: c.change}
		for version, want := range map[core.CompatVersion]string{
			core.Compat1_7: c.want, core.Compat1_8: c.change.Condition,
		} {
			if got := gjson.Get(translateEvent(t, EventWriter{}, version, event), "condition").Str; got != want {
				t.Errorf("version %s, %+v: condition %q, want %q", version, c.change, got, want)
			}
		}
	}
}

func TestCacheStaysWithinItsLimit(t *testing.T) {
	var cache Cache
	large, renders := strings.Repeat("x", 1<<20), 0
	render := func() string { renders++; return large }
	const count = 100
	for range count {
		key := cacheKey{spec: &core.App{}}
		cache.get(key, render)
		cache.get(key, render)
		if size := len(cache.entries) * len(large); size > maxCacheBytes {
			t.Fatalf("the cache holds %d bytes, want at most %d", size, maxCacheBytes)
		}
	}
	if renders != count {
		t.Errorf("%d definitions were rendered %d times", count, renders)
	}
}
