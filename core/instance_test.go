package core

import "testing"

// TestTaskIDForms checks the task ID formats in behaviour.md, starting with the newest.
func TestTaskIDForms(t *testing.T) {
	const u = "3f0c5a1e-9d1b-11ec-8d5d-0242ac110002"
	for id, want := range map[TaskID]TaskIDParts{
		"prod_shop.instance-" + u + "._app.1":  {"prod_shop.instance-" + u, "/prod/shop", "_app", 1},
		"prod_pod.instance-" + u + ".nginx.4":  {"prod_pod.instance-" + u, "/prod/pod", "nginx", 4},
		"a.b_c.instance-" + u + "._app.12":     {"a.b_c.instance-" + u, "/a.b/c", "_app", 12},
		"prod_shop.marathon-" + u + "._app.2":  {"prod_shop.marathon-" + u, "/prod/shop", "_app", 2},
		"prod_shop.instance-" + u + "._app":    {"prod_shop.instance-" + u, "/prod/shop", "_app", 0},
		"prod_shop." + u + ".3":                {"prod_shop.marathon-" + u, "/prod/shop", "_app", 3},
		"prod_shop." + u:                       {"prod_shop.marathon-" + u, "/prod/shop", "_app", 0},
		"prod_shop_" + u:                       {"prod_shop.marathon-" + u, "/prod/shop", "_app", 0},
		"prod_pod.instance-" + u + ".nginx":    {"prod_pod.instance-" + u, "/prod/pod", "nginx", 0},
		"prod_pod.instance-" + u + ".7":        {"prod_pod.instance-" + u, "/prod/pod", "7", 0},
		"prod_pod.instance-" + u + "." + u:     {"prod_pod.instance-" + u, "/prod/pod", u, 0},
		"prod_shop.instance-" + u + ".$anon.2": {"prod_shop.instance-" + u, "/prod/shop", "_app", 2},
		"db.instance-1." + u + ".2":            {"db.instance-1.marathon-" + u, "/db.instance-1", "_app", 2},
		"my.marathon-lb." + u:                  {"my.marathon-lb.marathon-" + u, "/my.marathon-lb", "_app", 0},
	} {
		got, err := ParseTaskID(id)
		if err != nil || got != want {
			t.Errorf("%s: got %+v, %v", id, got, err)
		}
	}
	for _, id := range []TaskID{"", "x", "no-form"} {
		if got, err := ParseTaskID(id); err == nil {
			t.Errorf("%q: got %+v, wanted an error (D-17)", id, got)
		}
	}
}

// TestParsersAgree checks that the fast parser agrees with the regular expressions on every ID that it accepts.
func TestParsersAgree(t *testing.T) {
	for _, s := range []string{"a.instance-x._app.1", "a.instance-b.instance-c._app.1", "a.instance-x.y.z.1",
		"a.instance-x_y.1", "a.instance-.c.1", ".instance-x.c.1",
		"a.instance-x.c.+1", "a.instance-x.c.-1", "a.instance-x.c."} {
		fast, ok := parseCurrentTaskID(s)
		if !ok {
			continue
		}
		m := numberedTaskIDPattern.FindStringSubmatch(s)
		if m == nil || InstanceID(m[1]) != fast.Instance || FromSafePath(m[2]) != fast.Spec || m[3] != fast.Container {
			t.Errorf("%s: fast %+v, expression %q", s, fast, m)
		}
	}
}

// TestInstanceIDForms checks that both formats of an instance ID are parsed from the right and that other strings are rejected.
func TestInstanceIDForms(t *testing.T) {
	for s, want := range map[string]PathID{"a_b.instance-1-2": "/a/b", "a.b.marathon-1": "/a.b",
		"a.instance-1.marathon-2": "/a.instance-1", "a.instance-": "", ".instance-1": "", "instance-1": "",
		"a.instance-1._app": "", "a.instances-1": "", "a.instance": "", "": ""} {
		if id, ok := ParseInstanceID(s); ok != (want != "") || id.Spec() != want {
			t.Errorf("%q: %v, of %q", s, ok, id.Spec())
		}
	}
}

// TestGoalsAndConditions checks that the goal Decommissioned is final (I20) and that only a relaunch leaves a
// terminal condition (I10).
func TestGoalsAndConditions(t *testing.T) {
	if GoalDecommissioned.CanTransitionTo(GoalRunning) || !GoalStopped.CanTransitionTo(GoalRunning) ||
		!GoalRunning.CanTransitionTo(GoalDecommissioned) {
		t.Error("the allowed changes of a goal differ from I20")
	}
	if Failed.CanTransitionTo(Running) || !Failed.CanTransitionTo(Provisioned) || !Unreachable.CanTransitionTo(Running) ||
		Scheduled.CanTransitionTo(Running) {
		t.Error("condition moves differ from the table")
	}
	for c := Scheduled; c < conditionCount; c++ {
		if back, ok := ParseCondition(c.String()); !ok || back != c {
			t.Errorf("%s does not round-trip through ParseCondition()", c)
		}
	}
}

// TestInstanceOfTask checks that the fast lookup of a task's instance agrees with the parser for every form.
func TestInstanceOfTask(t *testing.T) {
	const uuid = "0a30dfd7-6b3c-40d9-8009-ccc5424f61f3"
	for id, want := range map[TaskID]InstanceID{
		"a_b.instance-1-2._app.3":     "a_b.instance-1-2",
		"a.b.instance-1.c.4":          "a.b.instance-1",
		"a.instance-b.instance-1.c.4": "a.instance-b.instance-1",
		"a.marathon-1.c":              "a.marathon-1",
		"a." + uuid:                   "a.marathon-" + uuid,
		"a." + uuid + ".2":            "a.marathon-" + uuid,
		"a.instance-b." + uuid:        "a.instance-b.marathon-" + uuid,
		"a.1":                         "a.marathon-1",
		"a.marathon-1._app":           "a.marathon-1",
		"a.instance-1":                "a.marathon-instance-1",
		".instance-1.c.1":             ".instance-1.marathon-c",
		"a":                           "",
		"":                            "",
	} {
		got, ok := id.Instance()
		if got != want || ok != (want != "") {
			t.Errorf("%s: %q %v, want %q", id, got, ok, want)
		}
		if name, err := ParseTaskID(id); ok != (err == nil) || name.Instance != got {
			t.Errorf("ParseTaskID(%s) = %+v, %v; want the same instance", id, name, err)
		}
	}
	one := &Instance{ID: "i", Tasks: []Task{{ID: "t", HostPorts: []int{1}}}}
	c, s := one.CloneWithStatus()
	c.ID, c.Tasks[0].ID, c.Tasks[0].Status = "j", "u", s
	s.State = "TASK_RUNNING"
	if one.ID != "i" || one.Tasks[0].ID != "t" || one.Tasks[0].Status != nil || len(c.Tasks) != 1 ||
		cap(c.Tasks) != 1 || c.Tasks[0].HostPorts[0] != 1 {
		t.Errorf("original = %+v, copy = %+v; want the original unchanged and exactly one task in the copy", one, c)
	}
}

// TestEveryConditionHasAState checks the task state that the API reports for each condition.
func TestEveryConditionHasAState(t *testing.T) {
	for c, want := range map[Condition]string{Scheduled: "TASK_STAGING", Provisioned: "TASK_STAGING",
		Staging: "TASK_STAGING", Starting: "TASK_STARTING",
		Running: "TASK_RUNNING", Killing: "TASK_KILLING", Unreachable: "TASK_UNREACHABLE",
		UnreachableInactive: "TASK_UNREACHABLE", Finished: "TASK_FINISHED",
		Killed: "TASK_KILLED", ErrorCondition: "TASK_ERROR", Failed: "TASK_FAILED", Gone: "TASK_GONE",
		Dropped: "TASK_DROPPED", Unknown: "TASK_UNKNOWN"} {
		if got := c.TaskState(); string(got) != want {
			t.Errorf("%s is %s, want %s", c, got, want)
		}
	}
}

// TestErased checks that an instance counts as erased only if it is decommissioned, still has a reservation, and cannot
// be running on a reachable agent (D-52).
func TestErased(t *testing.T) {
	volume := &Reservation{ID: "i"}
	for _, x := range []struct {
		goal      Goal
		condition Condition
		left      *Reservation
		want      bool
	}{
		{GoalDecommissioned, Killed, volume, true}, {GoalDecommissioned, Scheduled, volume, true},
		{GoalDecommissioned, Unreachable, volume, true},
		{GoalDecommissioned, UnreachableInactive, volume, true}, {GoalDecommissioned, Running, volume, false},
		{GoalDecommissioned, Killing, volume, false},
		{GoalDecommissioned, Killed, nil, false}, {GoalStopped, Killed, volume, false},
		{GoalRunning, Unreachable, volume, false},
	} {
		i := &Instance{Goal: x.goal, Condition: x.condition, Reservation: x.left}
		if i.IsExpunged() != x.want {
			t.Errorf("%+v: erased is %v", x, !x.want)
		}
	}
}

// TestPaths checks that a single parser resolves valid IDs and rejects invalid ones (F30).
func TestPaths(t *testing.T) {
	for text, want := range map[string]PathID{"web": "/g/web", "/a/b": "/a/b", "../x": "/x", "": "/g", "./y/": "/g/y",
		"/a//b": "/a/b"} {
		if got, err := ParsePath(text, "/g"); err != nil || got != want {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
	for _, bad := range []string{"../../x", "/A", "/a_b", "/-a", "/a b", "/a/%2e%2e", "/\x00"} {
		if got, err := ParsePath(bad, "/g"); err == nil {
			t.Errorf("%q: got %q, wanted an error", bad, got)
		}
	}
	if PathID("/a/b-c/d").Hostname() != "d.b-c.a" || PathID("/a/b-c/d").SafePath() != "a_b-c_d" ||
		PathID("/a/b").TopLevel() != "/a" || !PathID("/a/b").IsBelow("/a") || PathID("/ab").IsBelow("/a") {
		t.Error("forms of a path differ from 6.1")
	}
}

// TestMarkerInNames checks that spec and container names may contain the markers that are used in IDs.
func TestMarkerInNames(t *testing.T) {
	for _, spec := range []PathID{"/a", "/a.instance-1", "/a.marathon-1.b.2", "/instance-1/2"} {
		for _, container := range []string{AppContainer, "instance-1", "marathon-1", "7"} {
			id := NewInstanceID(spec, "b4c1e2")
			task := id.TaskID(container, 3)
			if got, _ := task.Instance(); got != id || id.Spec() != spec {
				t.Errorf("%s is of %s, of %s", task, got, id.Spec())
			}
			if got, err := ParseTaskID(task); got != (TaskIDParts{id, spec, container, 3}) {
				t.Errorf("ParseTaskID(%s) = %+v, %v; want the parts of the ID and incarnation 3", task, got, err)
			}
		}
	}
}

func TestNextTaskID(t *testing.T) {
	const u = "3f0c5a1e-9d1b-11ec-8d5d-0242ac110002"
	volume, launched := &Reservation{}, []Task{{}}
	for _, c := range []struct {
		instance  Instance
		container string
		version   CompatVersion
		want      TaskID
	}{
		{Instance{ID: "a.instance-" + u}, AppContainer, Compat1_8, "a.instance-" + u + "._app.1"},
		{Instance{ID: "a.instance-" + u}, AppContainer, Compat1_6, "a.instance-" + u + "._app.1"},
		{Instance{ID: "a.marathon-" + u, Incarnation: 3}, AppContainer, Compat1_7, "a." + u},
		{Instance{ID: "a.marathon-" + u, Tasks: launched}, AppContainer, Compat1_7, "a." + u + ".1"},
		{Instance{ID: "a.marathon-" + u, Tasks: launched}, AppContainer, Compat1_11, "a." + u + ".1"},
		{Instance{ID: "a.marathon-" + u, Reservation: volume, Incarnation: 2}, AppContainer, Compat1_4,
			"a." + u + ".3"},
		{Instance{ID: "a.instance-" + u, Pod: true}, "c", Compat1_6, "a.instance-" + u + ".c"},
		{Instance{ID: "a.instance-" + u, Pod: true, Reservation: volume}, "c", Compat1_6, "a.instance-" + u + ".c.1"},
		{Instance{ID: "a.instance-" + u, Pod: true}, "c", Compat1_8, "a.instance-" + u + ".c.1"},
	} {
		got := c.instance.NextTaskID(c.container, c.version)
		name, err := ParseTaskID(got)
		if got != c.want || err != nil || name.Instance != c.instance.ID || name.Container != c.container {
			t.Errorf("%+v with %s: got %s, parsed as %+v, %v; want %s", c.instance, c.version, got, name, err, c.want)
		}
	}
}

func TestReservationLabelNamesItsInstance(t *testing.T) {
	const u = "3f0c5a1e-9d1b-11ec-8d5d-0242ac110002"
	for id, label := range map[InstanceID]string{"a.b.instance-" + u: "a.b.instance-" + u,
		"a.b.marathon-" + u: "a.b." + u} {
		if back, ok := InstanceOfReservation(label); id.ReservationLabel() != label || back != id || !ok {
			t.Errorf("%s has the label %s, and %s names %s", id, id.ReservationLabel(), label, back)
		}
	}
	if id, ok := InstanceOfReservation("some.label"); ok {
		t.Errorf("a foreign label names the instance %s", id)
	}
}

func TestVolumeNameDoesNotAffectOwner(t *testing.T) {
	owner, uuid := Volume{ID: "shop_db#bank_db#data#u"}.Owner()
	if owner != "/shop/db" || uuid != "u" {
		t.Errorf("Owner() = %s, %s; want /shop/db, u", owner, uuid)
	}
}
