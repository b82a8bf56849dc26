package definitions

import (
	"slices"
	"testing"

	"stadion/core"
)

const daemonLabel = `"labels":{"STADION_DAEMON":"true"}`

func TestDaemonValidation(t *testing.T) {
	for fields, wantPath := range map[string]string{
		daemonLabel:                    "",
		daemonLabel + `,"instances":0`: "",
		daemonLabel + `,"constraints":[["hostname","UNIQUE"],["rack","CLUSTER","a"],["os","LIKE","l.*"]]`: "",

		daemonLabel + `,"instances":2`:                          "/instances",
		daemonLabel + `,"constraints":[["rack","UNIQUE"]]`:      "/constraints",
		daemonLabel + `,"constraints":[["rack","CLUSTER"]]`:     "/constraints",
		daemonLabel + `,"constraints":[["rack","GROUP_BY"]]`:    "/constraints",
		daemonLabel + `,"constraints":[["rack","MAX_PER","2"]]`: "/constraints",
		daemonLabel + `,"container":{"type":"MESOS","volumes":[{"containerPath":"d","mode":"RW",` +
			`"persistent":{"size":1}}]}`: "/container/volumes",

		`"labels":{"STADION_DAEMON":"yes"}`:                                    "/labels/STADION_DAEMON",
		`"labels":{"STADION_DAEMON":"true","STADION_AUTOSCALE":"1-2 cpu=70%"}`: "/labels/STADION_AUTOSCALE",
	} {
		a, err := allFeatures().CreateApp([]byte(app(fields)), newTree())
		if wantPath == "" && (err != nil || !core.IsDaemon(a)) {
			t.Errorf("CreateApp(%s) = %v, want a daemon", fields, err)
		}
		if wantPath != "" && !hasViolationAt(err, wantPath) {
			t.Errorf("CreateApp(%s) = %v, want a violation at %s", fields, err, wantPath)
		}
	}
	if _, err := allFeatures().CreatePod([]byte(pod("", ","+daemonLabel)), newTree()); !hasViolationAt(err,
		"/labels/STADION_DAEMON") {
		t.Errorf("CreatePod() = %v, want a violation at the label", err)
	}
	tree := treeWith(t, allFeatures(), app(daemonLabel))
	if _, err := allFeatures().PutApp("/a", []byte(`{"instances":2}`), true, tree); !hasViolationAt(err, "/instances") {
		t.Errorf("PutApp(instances: 2) = %v, want a violation at /instances", err)
	}
}

func hasViolationAt(err error, path string) bool {
	_, found := details(err)
	return slices.ContainsFunc(found, func(d core.Detail) bool { return d.Path == path })
}

// A stored definition that cannot be a daemon remains an ordinary app.
func TestStoredDaemonLabelWithConflictIsIgnored(t *testing.T) {
	tree := treeWith(t, allFeatures(), app(`"instances":5`))
	old, _ := core.Lookup[*core.App](tree, "/a")
	stored := *old
	stored.Labels = map[string]string{core.LabelDaemon: "true"}
	tree.specs["/a"] = &stored
	if problems := IgnoredDaemonLabel(&stored); core.IsDaemon(&stored) || len(problems) != 1 {
		t.Errorf("IsDaemon() = %t, IgnoredDaemonLabel() = %q, want false and one problem", core.IsDaemon(&stored), problems)
	}
	if _, err := allFeatures().PutApp("/a", []byte(`{"instances":3}`), true, tree); err != nil {
		t.Errorf("PutApp(instances: 3) = %v, want no error", err)
	}
}
