package deployments

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	"stadion/core"
)

// TestVersionTimestamps checks the version timestamps and steps over the life of one app, with extra rows for D-05 and for a
// combined change.
func TestVersionTimestamps(t *testing.T) {
	tree := newTree()
	withResources := func(a *core.App, cpus core.Num) *core.App {
		a.ExecutorResources = &core.ExecutorResources{CPUs: cpus}
		return a
	}
	for _, c := range []struct {
		name                     string
		change                   core.Change
		stamp                    core.Timestamp
		version, scaling, config core.Timestamp
		steps                    string
		stored                   int
	}{
		{"create", put(app("/a", "x", 2)), 1, 1, 1, 1, "Start /a | Scale /a", 1},
		{"instances 4", put(app("/a", "x", 4)), 2, 2, 2, 1, "Scale /a", 1},
		{"cmd", put(app("/a", "y", 4)), 3, 3, 3, 3, "Restart /a", 1},
		{"cmd and instances", put(app("/a", "z", 1)), 4, 4, 4, 4, "Restart /a", 1},
		{"identical", put(app("/a", "z", 1)), 5, 4, 4, 4, "", 0},
		{"restart", core.Change{Restart: []core.PathID{"/a"}}, 6, 6, 4, 6, "Restart /a", 1},
		{"cmd and instances 0", put(app("/a", "w", 0)), 7, 7, 7, 7, "Scale /a", 1},
		{"cmd while at 0", put(app("/a", "v", 0)), 8, 8, 8, 8, "Scale /a", 1},
		{"restart at 0", core.Change{Restart: []core.PathID{"/a"}}, 9, 9, 8, 9, "Scale /a", 1},
		{"up again", put(app("/a", "v", 3)), 10, 10, 10, 9, "Scale /a", 1},
		{"D-05 executorResources", put(withResources(app("/a", "v", 3), 1)), 11, 11, 10, 9, "", 1},
		{"D-05 with instances", put(withResources(app("/a", "v", 4), 2)), 12, 12, 12, 9, "Scale /a", 1},
		{"same and restart", core.Change{Put: []core.RunSpec{withResources(app("/a", "v", 4), 2)},
			Restart: []core.PathID{"/a"}}, 13, 13, 12, 13, "Restart /a", 1},
	} {
		next, u := change(t, tree, c.change, c.stamp)
		tree = next
		s := tree.specs["/a"]
		if s.SpecVersion() != c.version || s.SpecVersionInfo().LastScalingAt != c.scaling ||
			s.SpecVersionInfo().LastConfigChangeAt != c.config {
			t.Errorf("%s: version %d, stamps %v", c.name, s.SpecVersion(), s.SpecVersionInfo())
		}
		if got := steps(u); got != c.steps {
			t.Errorf("%s: steps %q, want %q", c.name, got, c.steps)
		}
		if len(u.Specs) != c.stored || len(u.Changes) != c.stored {
			t.Errorf("%s: stores %d specs, %d changes", c.name, len(u.Specs), len(u.Changes))
		}
	}
}

// Changing a pod's killSelection, unreachableStrategy, executorResources or legacySharedCgroups restarts nothing
// (D-05).
func TestPodVersionTimestamps(t *testing.T) {
	tree, _ := change(t, newTree(), put(pod("/p", 1)), 1)
	quiet := pod("/p", 1)
	quiet.LegacySharedCgroups, quiet.Scheduling.KillSelection = true, core.OldestFirst
	tree, u := change(t, tree, put(quiet), 2)
	if s := tree.specs["/p"]; s.SpecVersion() != 2 || s.SpecVersionInfo().LastConfigChangeAt != 1 || steps(u) != "" {
		t.Errorf("quiet change: %v, %q", s.SpecVersionInfo(), steps(u))
	}
	loud := *quiet
	loud.Labels = map[string]string{"a": "b"}
	if _, u = change(t, tree, put(&loud), 3); steps(u) != "Restart /p" {
		t.Errorf("label change (D-41): %q", steps(u))
	}
}

func TestGroups(t *testing.T) {
	tree, u := change(t, newTree(), put(app("/a/b/c", "x", 1)), 1)
	if len(u.Groups) != 2 || u.Groups[0].ID != "/a" || u.Groups[0].Version != 1 || u.Groups[0].EnforceRole == nil ||
		u.Groups[1].EnforceRole != nil {
		t.Fatalf("groups = %+v, want the missing parents, with enforceRole only on the top one", u.Groups)
	}
	tree, u = change(t, tree, core.Change{Remove: []core.PathID{"/a/b/c"}}, 2)
	if len(u.Groups)+len(u.RemovedGroups) != 0 || len(u.Removed) != 1 {
		t.Errorf("removing the last app keeps its group: %+v", u)
	}
	if c := u.Changes[0]; c.From != 1 || c.To != 0 {
		t.Errorf("change of a removed spec: %+v", c)
	}
	_, u = change(t, tree, core.Change{PutGroups: []core.Group{{ID: "/a/b", Dependencies: []core.PathID{}}}}, 3)
	if len(u.Groups) != 0 || len(u.GroupChanges) != 0 {
		t.Errorf("an unchanged group is not written: %+v", u.Groups)
	}
	next, u := change(t, tree, core.Change{PutGroups: []core.Group{group("/a/b", "/x")}}, 3)
	if len(u.Groups) != 1 || u.GroupChanges[0].From == nil || u.Groups[0].Version != 3 {
		t.Errorf("changed group: %+v", u.GroupChanges)
	}
	if treeText(u.Target) != next.text() {
		t.Errorf("target tree differs from the stored one:\n%s\n%s", treeText(u.Target), next.text())
	}
	_, u = change(t, tree, core.Change{RemoveGroups: []core.PathID{"/a"}}, 3)
	if !slices.Equal(u.RemovedGroups, []core.PathID{"/a", "/a/b"}) {
		t.Errorf("removed groups: %v", u.RemovedGroups)
	}
	full, _ := change(t, tree, put(app("/a/b/c", "x", 1)), 4)
	if _, err := Prepare(full, core.Change{RemoveGroups: []core.PathID{"/a"}}, 5, ports); err == nil {
		t.Error("Prepare() removed a group without its contents, want an error")
	}
	if _, err := Prepare(full, core.Change{RemoveGroups: []core.PathID{core.Root}}, 5, ports); err == nil {
		t.Error("Prepare() removed the root group, want an error")
	}
	if _, u = change(t, full, core.Change{RemoveGroups: []core.PathID{"/a"}, Remove: []core.PathID{"/a/b/c"}},
		5); steps(u) != "Stop /a/b/c" {
		t.Errorf("removal with content: %q", steps(u))
	}
	// An app that is removed and added again unchanged in one change is kept.
	same := core.Change{RemoveGroups: []core.PathID{"/a"}, Remove: []core.PathID{"/a/b/c"},
		Put: []core.RunSpec{app("/a/b/c", "x", 1)}}
	if next, u = change(t, full, same, 5); steps(u) != "" || len(next.specs) != 1 || len(next.groups) != 3 {
		t.Errorf("repeating the change produced steps %q, want none\n%s", steps(u), next.text())
	}
}

// TestNameClashes checks that apps, pods and groups cannot share an ID.
func TestNameClashes(t *testing.T) {
	tree, _ := change(t, newTree(), put(app("/g/a", "x", 1), pod("/g/p", 1)), 1)
	for name, c := range map[string]struct {
		ch   core.Change
		text string
	}{
		"app named as a group":     {put(app("/g", "x", 1)), groupOrAppMessage},
		"pod named as a group":     {put(pod("/g", 1)), groupOrPodMessage},
		"group named as an app":    {core.Change{PutGroups: []core.Group{group("/g/a")}}, groupOrAppMessage},
		"app below an app":         {put(app("/g/a/b", "x", 1)), groupOrAppMessage},
		"app below a pod":          {put(app("/g/p/b", "x", 1)), groupOrPodMessage},
		"app named as a pod":       {put(app("/g/p", "x", 1)), appOrPodMessage},
		"pod named as an app":      {put(pod("/g/a", 1)), appOrPodMessage},
		"app and pod in one":       {put(app("/n", "x", 1), pod("/n", 1)), appOrPodMessage},
		"app below another in one": {put(app("/n", "x", 1), app("/n/m", "x", 1)), groupOrAppMessage},
		"root":                     {put(app("/", "x", 1)), "must not be root"},
	} {
		_, err := Prepare(tree, c.ch, 2, ports)
		if err == nil {
			t.Errorf("%s: accepted", name)
			continue
		}
		mustFail(t, err, core.Invalid, c.text)
	}
	ok := core.Change{Remove: []core.PathID{"/g/a"}, Put: []core.RunSpec{app("/g/a/b", "x", 1)}}
	if _, err := Prepare(tree, ok, 2, ports); err != nil {
		t.Errorf("Prepare() failed to replace a removed app with a group: %v", err)
	}
	_, err := Prepare(tree, core.Change{Restart: []core.PathID{"/none"}}, 2, ports)
	mustFail(t, err, core.NotFound, "App '/none' does not exist")
}

func host(id core.PathID, nums ...int) *core.App {
	a := app(id, "x", 1)
	for _, n := range nums {
		a.PortDefinitions = append(a.PortDefinitions, core.PortDefinition{Port: n, Protocol: "tcp"})
	}
	return a
}

func bridge(id core.PathID, nums ...int) *core.App {
	a := app(id, "x", 1)
	a.Networks = []core.Network{{Mode: core.NetworkBridge}}
	a.Container = &core.Container{Type: "MESOS"}
	for _, n := range nums {
		a.Container.PortMappings = append(a.Container.PortMappings, core.PortMapping{ServicePort: n, Protocol: "tcp"})
	}
	return a
}

// TestServicePorts checks the assignment of service ports.
func TestServicePorts(t *testing.T) {
	base, _ := change(t, newTree(), put(host("/used", 10000, 10002)), 1)
	for name, c := range map[string]struct {
		old, put *core.App
		want     []int
	}{
		"lowest free ones":       {nil, host("/a", 0, 0), []int{10001, 10003}},
		"explicit ones are kept": {nil, host("/a", 0, 80, 10001), []int{10003, 80, 10001}},
		"mappings":               {nil, bridge("/a", 0, 10001, 0), []int{10003, 10001, 10004}},
		"posting 0 again keeps":  {host("/a", 10005, 10004), host("/a", 0, 0), []int{10005, 10004}},
		"kept ones in old order": {host("/a", 10005, 10004), host("/a", 10004, 0, 0),
			[]int{10004, 10005, 10001}},
		"ports outside are not kept":    {host("/a", 80, 10010, 10007), host("/a", 0, 0), []int{10007, 10001}},
		"from host to bridge":           {host("/a", 10005), bridge("/a", 0), []int{10005}},
		"a shared explicit port stands": {nil, host("/a", 10000), []int{10000}},
	} {
		tree := base
		if c.old != nil {
			tree, _ = change(t, tree, put(c.old), 2)
		}
		before := slices.Clone(c.put.ServicePorts())
		_, u := change(t, tree, put(c.put), 3)
		s, _ := u.Target.Spec("/a")
		if got := s.(*core.App).ServicePorts(); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
		if name == "posting 0 again keeps" && steps(u) != "" {
			t.Errorf("posting port 0 again produced steps %q, want none", steps(u))
		}
		if !slices.Equal(c.put.ServicePorts(), before) {
			t.Errorf("%s: the request was changed", name)
		}
	}
	_, u := change(t, base, put(host("/a", 0), host("/b", 0), host("/c", 10001)), 3)
	if got := treeText(u.Target); !contains(got, "/a x n=1 deps=[] ports=[10003]") ||
		!contains(got, "/b x n=1 deps=[] ports=[10004]") {
		t.Errorf("want ports set explicitly anywhere in the change to be skipped, got:\n%s", got)
	}
	_, err := Prepare(base, put(host("/a", make([]int, 9)...)), 3, ports)
	mustFail(t, err, core.Invalid, "All ports in the range [10000-10009) are already in use")
}

// A restored definition does not reclaim a service port that has since been assigned to another app, because load
// balancers would mix the two apps.
func TestRestoredAppDoesNotReclaimPorts(t *testing.T) {
	for name, c := range map[string]struct {
		before, since core.Change
		want          int // port of /g/a after it is restored
	}{
		"nobody took it":         {put(host("/g/a", 0)), core.Change{}, 10000},
		"another app has it":     {put(host("/g/a", 0)), put(host("/n", 0)), 10001},
		"it was shared before":   {put(host("/g/a", 10000), host("/b", 10000)), core.Change{}, 10000},
		"the other one goes too": {put(host("/g/a", 0)), put(host("/g/n", 0)), 10000},
		"chosen by somebody":     {put(host("/g/a", 80)), put(host("/n", 80)), 80},
	} {
		tree, _ := change(t, newTree(), c.before, 1)
		gone, u := change(t, tree, core.Change{Remove: []core.PathID{"/g/a"}}, 2)
		now, _ := change(t, gone, c.since, 3)
		undo, err := Revert(&core.Deployment{ID: "d", Version: 2, Specs: u.Changes, Groups: u.GroupChanges}, now)
		if err != nil {
			t.Fatal(err)
		}
		was, _ := tree.Spec("/g/a")
		rollback := core.Change{Put: []core.RunSpec{was}, RestoredVersion: 1}
		undo.Remove, rollback.Remove = []core.PathID{"/g/n"}, []core.PathID{"/g/n"}
		for way, ch := range map[string]core.Change{"revert": undo, "rollback of the group": rollback} {
			_, u := change(t, now, ch, 4)
			s, ok := u.Target.Spec("/g/a")
			if !ok || s.(*core.App).ServicePorts()[0] != c.want {
				t.Errorf("%s, %s: %v, want port %d", name, way, s, c.want)
			}
		}
	}
}

// An app or pod replaces a group with the same ID if the group contains only empty groups.
func TestSpecReplacesEmptyGroup(t *testing.T) {
	base, _ := change(t, newTree(), core.Change{PutGroups: []core.Group{group("/g/svc/inner/most")},
		Put: []core.RunSpec{app("/h/a", "x", 1)}}, 1)
	for _, s := range []core.RunSpec{app("/g/svc", "x", 1), pod("/g/svc", 1)} {
		next, u := change(t, base, put(s), 2)
		if got := fmt.Sprint(u.RemovedGroups); got != "[/g/svc /g/svc/inner /g/svc/inner/most]" {
			t.Error("removed:", got)
		}
		if _, ok := next.Group("/g"); !ok {
			t.Error("the parent group /g was removed")
		}
	}
	for name, ch := range map[string]core.Change{
		"a group with an app": put(app("/h", "x", 1)),
		"asked for by the same change": {Put: []core.RunSpec{app("/g/svc", "x", 1)},
			PutGroups: []core.Group{group("/g/svc")}},
		"one in it is asked for": {Put: []core.RunSpec{app("/g/svc", "x", 1)},
			PutGroups: []core.Group{group("/g/svc/inner")}},
		"an app below comes with the app": put(app("/g/svc", "x", 1), app("/g/svc/inner/a", "x", 1)),
	} {
		_, err := Prepare(base, ch, 2, ports)
		if err == nil {
			t.Error(name, "gave way")
			continue
		}
		mustFail(t, err, core.Invalid, groupOrAppMessage)
	}
}

// portIndexOnlyTree provides the next free port and fails the test if all apps are listed. The cost of a change must not depend
// on the size of the tree.
type portIndexOnlyTree struct {
	*memTree
	t *testing.T
}

func (b portIndexOnlyTree) FreeServicePort(from int) int { return max(from, 10003) }

func (b portIndexOnlyTree) SpecsBelow(g core.PathID) iter.Seq[core.RunSpec] {
	if g == core.Root {
		b.t.Error("all apps were listed")
	}
	return b.memTree.SpecsBelow(g)
}

func TestCostOfOneChange(t *testing.T) {
	tree, _ := change(t, newTree(), put(app("/g/db", "x", 1), app("/g/web", "x", 1, "/g/db")), 1)
	u, err := Prepare(portIndexOnlyTree{tree, t}, put(host("/n", 0), app("/g/web", "y", 1, "/g/db")), 2, ports)
	if err != nil {
		t.Fatal(err)
	}
	if s, _ := u.Target.Spec("/n"); s.(*core.App).ServicePorts()[0] != 10003 {
		t.Errorf("port %v", s.(*core.App).ServicePorts())
	}
}

func resident(id core.PathID) *core.App {
	a := host(id, 31000)
	a.Container = &core.Container{Type: "MESOS", Volumes: []core.AppVolume{{ContainerPath: "data", Mode: "RW",
		Persistent: &core.PersistentVolume{Type: "root", Size: 10}}}}
	a.UpgradeStrategy = core.UpgradeStrategy{MinimumHealthCapacity: 0.5}
	a.CPUs, a.Role = 1, "r"
	return a
}

func residentPod(id core.PathID) *core.Pod {
	p := pod(id, 1)
	p.Role = "r"
	p.Volumes = []core.PodVolume{{Name: "v", Persistent: &core.PersistentVolume{Type: "root", Size: 10}}}
	zero := 0
	p.Containers[0].Endpoints = []core.Endpoint{{Name: "e", HostPort: &zero}}
	return p
}

// TestResidentChanges checks which changes of a resident spec are allowed.
func TestResidentChanges(t *testing.T) {
	base, _ := change(t, newTree(), put(resident("/r"), residentPod("/p"), app("/plain", "x", 1)), 1)
	claiming := func(port int) core.Change {
		a := resident("/claims")
		a.RequirePorts, a.PortDefinitions[0].Port = true, port
		return put(a)
	}
	base, _ = change(t, base, claiming(0), 2)
	appWith := func(f func(*core.App)) core.Change { a := resident("/r"); f(a); return put(a) }
	podWith := func(f func(*core.Pod)) core.Change { p := residentPod("/p"); f(p); return put(p) }
	forced := appWith(func(a *core.App) { a.Role = "s" })
	forced.Force = true
	reverted := appWith(func(a *core.App) { a.Role = "s" })
	reverted.Kind = core.ChangeRevert
	for name, c := range map[string]struct {
		ch   core.Change
		text string // expected error, or empty if accepted
	}{
		"scale":         {appWith(func(a *core.App) { a.Instances = 5 }), ""},
		"cmd":           {appWith(func(a *core.App) { y := "y"; a.Cmd = &y }), ""},
		"mem":           {appWith(func(a *core.App) { a.Mem = 5 }), ""},
		"gpus":          {appWith(func(a *core.App) { a.GPUs = 5 }), resourcesMessage},
		"requirePorts":  {appWith(func(a *core.App) { a.RequirePorts = true }), resourcesMessage},
		"service ports": {appWith(func(a *core.App) { a.PortDefinitions[0].Port = 31001 }), hostPortsMessage},
		"host ports":    {claiming(10005), hostPortsMessage},
		"dynamic again": {claiming(0), ""},
		"size":          {appWith(func(a *core.App) { a.Container.Volumes[0].Persistent.Size = 11 }), volumesMessage},
		"no volume":     {appWith(func(a *core.App) { a.Container = nil }), volumesMessage},
		"becomes one":   {put(func() core.RunSpec { a := resident("/plain"); return a }()), volumesMessage},
		"role": {appWith(func(a *core.App) {
			a.Role = "s"
		}), "previous role, r. Only new instances will be allocated with the new role, s."},
		"role, forced":   {forced, ""},
		"role, reverted": {reverted, ""},
		"pod scale":      {podWith(func(p *core.Pod) { p.Scaling.Instances = 3 }), ""},
		"pod volume":     {podWith(func(p *core.Pod) { p.Volumes[0].Persistent.Size = 1 }), podVolumesMessage},
		"pod cpus": {podWith(func(p *core.Pod) {
			p.Containers[0].Resources.CPUs = 2
		}), ""},
		"pod gpus": {podWith(func(p *core.Pod) {
			p.Containers[0].Resources.GPUs = 2
		}), "gpus cannot be updated"},
		"pod host ports":  {podWith(func(p *core.Pod) { p.Containers[0].Endpoints = nil }), podHostPortsMessage},
		"pod role change": {podWith(func(p *core.Pod) { p.Role = "s" }), "previous role, r."},
	} {
		_, err := Prepare(base, c.ch, 3, ports)
		if c.text == "" {
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		if err == nil {
			t.Errorf("%s: accepted", name)
			continue
		}
		mustFail(t, err, core.Invalid, c.text)
	}
}

func TestNoPlan(t *testing.T) {
	tree, _ := change(t, newTree(), put(app("/g/a", "x", 1)), 1)
	yes := true
	_, u := change(t, tree, core.Change{PutGroups: []core.Group{{ID: "/g", EnforceRole: &yes}}, NoPlan: true}, 2)
	if len(u.Steps) != 0 || len(u.Groups) != 1 || !*u.Groups[0].EnforceRole {
		t.Errorf("update = %+v, want no steps and one group with EnforceRole", u)
	}
}

// The target tree overlays the changed, removed and new entries on the base tree. Its listings are sorted and limited
// to the requested group.
func TestTargetTree(t *testing.T) {
	tree, _ := change(t, newTree(), put(app("/a/x", "1", 1), app("/a-b/y", "1", 1), app("/c/z", "1", 1)), 1)
	next, u := change(t, tree, core.Change{Put: []core.RunSpec{app("/a/x", "2", 1), app("/a/b", "1", 1),
		app("/d", "1", 1)},
		Remove: []core.PathID{"/c/z"}, RemoveGroups: []core.PathID{"/c"}}, 2)
	if treeText(u.Target) != next.text() {
		t.Errorf("target:\n%s\nstored:\n%s", treeText(u.Target), next.text())
	}
	var got []core.PathID
	for s := range u.Target.SpecsBelow("/a") {
		got = append(got, s.SpecID())
	}
	if !slices.Equal(got, []core.PathID{"/a/b", "/a/x"}) {
		t.Errorf("below /a: %v", got)
	}
	for s := range u.Target.SpecsBelow(core.Root) {
		got = append(got[:0], s.SpecID())
		break
	}
	if _, there := u.Target.Group("/c"); there || got[0] != "/a-b/y" || u.Target.TreeVersion() != 2 {
		t.Errorf("first %v", got)
	}
	if s, ok := u.Target.SpecAt("/a/x", 1); !ok || s.SpecVersion() != 1 {
		t.Error("the old version is gone")
	}
	if s, ok := u.Target.SpecAt("/a/x", 2); !ok || deref(s.(*core.App).Cmd) != "2" {
		t.Error("the new version is not seen")
	}
	if r, ok := u.Target.RootAt(1); !ok || r.TreeVersion() != 1 {
		t.Error("the old root is gone")
	}
	if r, ok := u.Target.RootAt(2); !ok || r.TreeVersion() != 2 {
		t.Error("the new root is not seen")
	}
}

// TestPlansAreBounded checks the limit on the size of a plan. A chain of dependent apps needs one step per app, and the
// plan is stored at each step.
func TestPlansAreBounded(t *testing.T) {
	chain := func(n int) (ch core.Change) {
		for i := range n {
			a := host(core.PathID(fmt.Sprintf("/a%06d", i)))
			if i > 0 {
				a.Dependencies = []core.PathID{core.PathID(fmt.Sprintf("/a%06d", i-1))}
			}
			ch.Put = append(ch.Put, a)
		}
		return ch
	}
	empty := newTree()
	if _, err := Prepare(empty, chain(999), 2, ports); err != nil { // one more step creates the apps
		t.Error(err)
	}
	if _, err := Prepare(empty, chain(1000), 2, ports); err == nil ||
		!strings.Contains(err.Error(), "exceeds the limit of 1000000") {
		t.Errorf("Prepare error = %v, want \"exceeds the limit of 1000000\"", err)
	}
	back := chain(1000)
	back.Kind = core.ChangeRevert
	if _, err := Prepare(empty, back, 2, ports); err != nil {
		t.Error(err)
	}
}
