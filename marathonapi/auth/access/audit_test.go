package access

import (
	"encoding/json"
	"fmt"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
)

// The entry for a scaled app has both counts, and also any other field that the same request has changed.
func TestAuditEntryOfScaledApp(t *testing.T) {
	old := &core.App{ID: "/web", Instances: 3}
	suspended := old.WithInstances(0)
	resized := &core.App{ID: "/web", Instances: 0}
	resized.Mem = old.Mem + 1

	for spec, fields := range map[core.RunSpec]int{suspended: 1, resized: 2} {
		entry := newAuditEntry(old, true, spec)
		counts := entry.Diff["instances"]
		if entry.Change != "update" || len(entry.Diff) != fields || string(counts.From) != "3" || string(counts.To) != "0" {
			t.Errorf("the entry is %s with %s, want an update of %d fields, and from 3 to 0 instances", entry.Change, entry.Diff, fields)
		}
	}
}

// The entry of an update has the complete values of the changed fields. It ignores the order of a set, and leaves both apps unchanged.
func TestAuditEntryHasOnlyChangedFields(t *testing.T) {
	old, app := &core.App{ID: "/web", Instances: 3}, &core.App{ID: "/web", Instances: 3}
	old.AcceptedResourceRoles, app.AcceptedResourceRoles = []string{"a", "b"}, []string{"b", "a"}
	old.Labels, app.Labels = map[string]string{"A": "1", "B": "2"}, map[string]string{"A": "1"}
	old.User, app.User = new("www"), nil

	entry := newAuditEntry(old, true, app)
	diff, err := json.Marshal(entry.Diff)
	if err != nil {
		t.Fatal(err)
	}

	const want = `/web {"labels":{"from":{"A":"1","B":"2"},"to":{"A":"1"}},"user":{"from":"www"}}`
	if got := fmt.Sprintf("%s %s", entry.ID, diff); got != want {
		t.Errorf("the entry is %s, want %s", got, want)
	}
	if old.Instances != 3 || app.Instances != 3 {
		t.Errorf("the apps have %d and %d instances afterwards, want 3", old.Instances, app.Instances)
	}
}

// TestAuditNamesRemovedApps checks that an audit record names a removed app even if the change exceeds the record's size
// limit.
func TestAuditNamesRemovedApps(t *testing.T) {
	tree := state.New()
	ch := core.Change{Remove: []core.PathID{"/team/web"}, RemoveGroups: []core.PathID{"/team/sub"}}
	for n := range 200 {
		ch.Put = append(ch.Put, &core.App{ID: core.PathID(fmt.Sprintf("/team/n%d", n))})
	}
	record := &auth.AuditRecord{}
	addAuditEntries(record, &tree.View, ch)
	entries, more := record.Collect()
	if more != 102 || entries[0].Change != "remove" || entries[0].ID != "/team/web" ||
		entries[1].Change != "remove-group" {
		t.Errorf("%d more than %+v", more, entries[:2])
	}
}
