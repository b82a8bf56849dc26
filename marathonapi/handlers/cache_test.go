package handlers

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/tidwall/gjson"
	"pgregory.net/rapid"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/render"
	"stadion/marathonapi/types"
)

// TestCachedListsAreFresh checks that after any change, a server with cached apps and list segments returns the same response
// as a server with empty caches, in every compatibility version (D-39). Small cache limits force constant eviction.
func TestCachedListsAreFresh(t *testing.T) {
	paths := []string{"/v2/apps", "/v2/apps?embed=apps.tasks&embed=apps.readiness",
		"/v2/apps?label=env==prod&id=app-1", "/v2/tasks", "/v2/tasks?status=running",
		"/v2/apps/*", "/v2/apps/group-1/*/tasks", "/v2/groups", "/v2/groups?embed=group.groups&embed=group.apps",
		"/v2/groups/apps", "/v2/apps/group-1/app-1/tasks"}
	rapid.Check(t, func(t *rapid.T) {
		st := state.New()
		for g := range 3 {
			st.PutGroup(&core.Group{ID: core.PathID(fmt.Sprintf("/group-%d", g)), Version: start})
		}
		kept, loop := staticServer(st)
		kept.caches = render.NewCache(render.CacheLimits{
			ListBytes: rapid.SampledFrom([]int{3000, 100000}).Draw(t, "bytes"),
			ChunkApps: rapid.IntRange(1, 5).Draw(t, "apps per run"),
			AppBytes:  rapid.SampledFrom([]int{1000, 10000, 100000}).Draw(t, "bytes of apps"),
		}, kept.now)
		versions := rapid.SliceOfN(rapid.SampledFrom(core.CompatVersions()), 1, 2).Draw(t, "versions")
		for n := range rapid.IntRange(1, 25).Draw(t, "steps") {
			mutate(t, st, n)
			mutatePod(t, st, n)
			loop.snap = st.Snapshot(uint64(100+n), 3, start+core.Timestamp(1000*n))
			path := rapid.SampledFrom(paths).Draw(t, "path")
			fresh, l := staticServer(state.New())
			l.snap = loop.snap
			for _, version := range versions {
				read := func(s *Server) string {
					return get(s, "GET", path, types.CompatVersionHeader, version.String()).Body.String()
				}
				fresh.caches = render.NewCache(render.DefaultCacheLimits, fresh.now)
				if got, want := read(kept), read(fresh); got != want || !json.Valid([]byte(got)) {
					t.Fatalf("%s as %s\ngot  %s\nwant %s", path, version, got, want)
				}
			}
		}
	})
}

// mutate changes one row.
func mutate(t *rapid.T, st *state.State, n int) {
	k := rapid.IntRange(0, 11).Draw(t, "app")
	app := testApp(core.PathID(fmt.Sprintf("/group-%d/app-%d", k%3, k)), 1)
	app.Version += core.Timestamp(n)
	i := runningInstance(app, rapid.IntRange(0, 3).Draw(t, "instance"))
	switch rapid.IntRange(0, 7).Draw(t, "deed") {
	case 0, 1:
		app.Mem = core.Num(n)
		st.PutSpec(app)
	case 2:
		st.RemoveSpec(app.ID)
	case 3, 4:
		i.Tasks[0].HostPorts[0] = 20000 + n
		if rapid.Bool().Draw(t, "has failed") { // Old versions omit such a task.
			i.Tasks[0].Condition = core.Failed
		}
		st.PutInstance(i)
	case 5:
		st.RemoveInstance(i.ID)
	case 6:
		st.PutHealth(i.ID, &state.HealthResults{Results: []state.HealthResult{
			{Reported: true, Alive: n%2 == 0, ConsecutiveFailures: n}}})
	case 7:
		d := &core.Deployment{ID: fmt.Sprint(k % 2), Steps: []core.Step{{Actions: []core.Action{{Spec: app.ID}}}}}
		if _, runs := st.Deployment(d.ID); runs {
			st.RemoveDeployment(d.ID)
		} else {
			st.PutDeployment(d)
		}
	}
}

// mutatePod changes at most one row of a pod.
func mutatePod(t *rapid.T, st *state.State, n int) {
	pod := podOf("/group-1/pod", 1+n%2)
	condition := rapid.SampledFrom([]core.Condition{core.Staging, core.Running, core.Failed}).Draw(t, "condition")
	i := podInstanceIn(pod, rapid.IntRange(0, 1).Draw(t, "pod instance"), condition, core.Healthy)
	i.Since += core.Timestamp(n)

	switch rapid.IntRange(0, 6).Draw(t, "change of the pod") {
	case 0, 1:
		pod.Version += core.Timestamp(n)
		st.PutSpec(pod)
	case 2, 3:
		st.PutInstance(i)
	case 4:
		st.RemoveInstance(i.ID)
	}
}

// TestCachedPodStatusIsComplete compares the pods of a group with statuses that are encoded as a whole.
func TestCachedPodStatusIsComplete(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		st := state.New()
		st.PutGroup(&core.Group{ID: "/group-1", Version: start})
		st.PutSpec(podOf("/group-1/pod", 1))
		s, loop := staticServer(st)

		for n := range rapid.IntRange(1, 15).Draw(t, "steps") {
			mutatePod(t, st, n)
			loop.snap = st.Snapshot(uint64(100+n), 3, start+core.Timestamp(1000*n))

			pod, _ := loop.snap.Spec("/group-1/pod")
			want, err := core.EncodeJSON(render.PodStatus(loop.snap, pod.(*core.Pod)))
			got := gjson.Get(get(s, "GET", "/v2/groups/group-1").Body.String(), "pods.0").Raw
			if err != nil || got != string(want) {
				t.Fatalf("got  %s\nwant %s, %v", got, want, err)
			}
		}
	})
}

// TestLargeAppIsNotCached checks that an app with many instances is streamed correctly instead of being cached.
func TestLargeAppIsNotCached(t *testing.T) {
	const apps, instances = 3, render.MaxCachedAppInstances + 1
	s, _ := staticServer(populatedState(apps, instances))

	// The second round would be served from the cache.
	for range 2 {
		for path, tasks := range map[string]string{"/v2/apps?embed=apps.tasks": "apps.#.tasks|@flatten", "/v2/tasks": "tasks"} {
			body := get(s, "GET", path).Body.String()
			if got := len(gjson.Get(body, tasks).Array()); !gjson.Valid(body) || got != apps*instances {
				t.Errorf("%s lists %d tasks, want valid JSON with %d", path, got, apps*instances)
			}
		}
	}

	_, assembled := s.caches.Size()
	if assembled != 0 {
		t.Errorf("kept %d bytes of apps and lists, want 0", assembled)
	}
}

// TestCacheSizeFollowsCurrentState checks that cache size depends on the current state, not on its history.
func TestCacheSizeFollowsCurrentState(t *testing.T) {
	const apps, rounds = 50, 40
	st := populatedState(apps, 2)
	s, loop := staticServer(st)
	list := func() int {
		n := 0
		for _, path := range []string{"/v2/apps?embed=apps.tasks", "/v2/apps", "/v2/tasks"} {
			n += get(s, "GET", path).Body.Len()
		}
		return n
	}
	shown := list()
	for n := range rounds {
		for spec := range st.SpecsBelow(core.Root) {
			next := *spec.(*core.App)
			next.Version += core.Timestamp(n + 1)
			next.Mem = core.Num(n)
			st.PutSpec(&next)
			for i := range st.InstancesOf(next.ID) {
				moved := i.Clone()
				moved.Since++
				st.PutInstance(moved)
			}
		}
		loop.snap = st.Snapshot(uint64(100+n), 3, start)
		if now := list(); now < shown*9/10 {
			t.Fatalf("round %d: %d bytes shown, %d at first", n, now, shown)
		}
	}
	fragments, assembled := s.caches.Size()
	// Each string can be in several of the three caches, in two generations, and from up to two rounds.
	if got := fragments + assembled; got > 12*shown {
		t.Errorf("%d bytes are kept to show %d", got, shown)
	} else {
		t.Logf("%d bytes are kept to show %d", got, shown)
	}
	if got := fragments + assembled; got < shown {
		t.Errorf("the caches hold %d bytes, want at least the %d bytes served", got, shown)
	}
}
