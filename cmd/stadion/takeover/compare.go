package takeover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"regexp"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/handlers"
)

// volatileField matches the fields that change with every health check or request, and therefore differ in any cluster.
var volatileField = regexp.MustCompile(`\]\.(firstSuccess|lastSuccess|lastFailure|lastFailureCause|lastUpdated)$`)

// PrintComparison prints the fields in which Marathon's responses differ from Stadion's. Stadion's responses are
// computed for a server with the given configuration, immediately after the takeover. Unless r.IsVerbose, it only
// counts the fields.
func (r *Rehearsal) PrintComparison(ctx context.Context, out io.Writer, cfg handlers.Config) error {
	var apps json.RawMessage
	if err := r.marathon.Get(ctx, "/v2/apps", &apps); err != nil {
		return fmt.Errorf("list Marathon's apps: %w", err)
	}

	restoreHealth(r.snapshot.state)
	stadion := handlers.NewOffline(cfg, r.snapshot.state)
	src := r.snapshot.source

	fmt.Fprintln(out, "Marathon's responses compared with Stadion's:")
	for _, route := range []struct {
		path     string
		marathon []byte
	}{
		{"/v2/apps", apps},
		{"/v2/groups?embed=group.groups&embed=group.apps", src.Groups},
		{"/v2/tasks", src.Tasks},
		{"/v2/pods", src.Pods},
		{"/v2/pods/::status", src.PodStatuses},
	} {
		if len(route.marathon) == 0 {
			continue
		}

		_, body, err := stadion.Get(ctx, route.path)
		if err != nil {
			return err
		}
		lines, err := compareJSON(route.marathon, body)
		if err != nil {
			return fmt.Errorf("compare the responses to GET %s: %w", route.path, err)
		}

		if len(lines) == 0 {
			fmt.Fprintf(out, "  GET %s: identical\n", route.path)
			continue
		}
		fmt.Fprintf(out, "  GET %s: differs in %s\n", route.path, format.Count(len(lines), "field"))
		if !r.IsVerbose {
			continue
		}
		for _, line := range lines {
			fmt.Fprintf(out, "    %s\n", line)
		}
	}
	fmt.Fprintln(out)
	return nil
}

// restoreHealth turns the imported health of running app instances into health check results, as a server does when it
// becomes the leader. Without these results, the comparison would show every healthy task as unchecked.
func restoreHealth(st *state.State) {
	for _, spec := range slices.Collect(st.SpecsBelow(core.Root)) {
		for _, i := range slices.Collect(st.InstancesOf(spec.SpecID())) {
			launchedSpec, _ := st.SpecOf(i)
			app, isApp := launchedSpec.(*core.App)
			if alive, known := st.LastAlive(i.ID); isApp && known && i.Condition == core.Running {
				results := slices.Repeat([]state.HealthResult{{Reported: true, Alive: alive}}, len(app.HealthChecks))
				st.PutHealth(i.ID, &state.HealthResults{Results: results, Seeded: true})
			}
		}
	}
}

// compareJSON returns one line for each field that differs, with the number of occurrences and an example.
func compareJSON(marathon, stadion []byte) ([]string, error) {
	var a, b any
	if err := errors.Join(json.Unmarshal(marathon, &a), json.Unmarshal(stadion, &b)); err != nil {
		return nil, err
	}

	found := differences{}
	found.compare("", "the response", a, b)
	var lines []string
	for _, field := range slices.Sorted(maps.Keys(found)) {
		lines = append(lines, fmt.Sprintf("%s (%d): %s", field, found[field].count, found[field].example))
	}
	return lines, nil
}

// differences maps a field path, such as ".apps[].cpus", to the number of differences in that field and an example.
type differences map[string]difference

type difference struct {
	count   int
	example string
}

// absent represents a field or element that is missing from a response. It distinguishes a missing value from a JSON
// null.
type absent struct{}

// compare records the differences between two decoded values. The owner argument is the ID of the closest enclosing
// object.
func (d differences) compare(field, owner string, marathon, stadion any) {
	if volatileField.MatchString(field) {
		return
	}

	a, b := members(marathon), members(stadion)
	if a == nil || b == nil || reflect.TypeOf(marathon) != reflect.TypeOf(stadion) {
		if !reflect.DeepEqual(marathon, stadion) {
			d.add(field, owner+" has "+describeValues(marathon, stadion))
		}
		return
	}

	keys := slices.Concat(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b)))
	slices.Sort(keys)
	_, isList := marathon.([]any)
	for _, key := range slices.Compact(keys) {
		if !isList {
			d.compare(field+"."+key, owner, member(a, key), member(b, key))
		} else if idOf(a[key]) != "" || idOf(b[key]) != "" {
			d.compare(field+"[]", key, member(a, key), member(b, key))
		} else {
			d.compare(field+"[]", owner, member(a, key), member(b, key))
		}
	}
}

func (d differences) add(field, example string) {
	entry, exists := d[field]
	entry.count++
	if !exists {
		entry.example = example
	}
	d[field] = entry
}

// members returns the fields of an object or the elements of a list, and nil for other values. Elements are keyed by
// their ID if they have one, and by their index otherwise. Marathon does not sort its lists, so elements at the same
// index may not correspond.
func members(v any) map[string]any {
	list, isList := v.([]any)
	if !isList {
		object, _ := v.(map[string]any)
		return object
	}
	elements := make(map[string]any, len(list))
	for n, element := range list {
		if id := idOf(element); id != "" {
			elements[id] = element
		} else {
			elements[fmt.Sprint(n)] = element
		}
	}
	return elements
}

func member(members map[string]any, key string) any {
	if v, exists := members[key]; exists {
		return v
	}
	return absent{}
}

func idOf(v any) string {
	object, _ := v.(map[string]any)
	id, _ := object["id"].(string)
	return id
}

// describeValues describes two values that differ.
func describeValues(marathon, stadion any) string {
	a, b := formatValue(marathon), formatValue(stadion)
	if a == b {
		return "different values, which are hidden because they may be secret"
	}
	return a + " in Marathon and " + b + " in Stadion"
}

// formatValue describes a decoded JSON value. It hides strings and the contents of objects and lists, which may be secret.
func formatValue(v any) string {
	switch v.(type) {
	case absent:
		return "no value"
	case nil:
		return "null"
	case string:
		return "a string"
	case []any:
		return "a list"
	case map[string]any:
		return "an object"
	}
	return fmt.Sprint(v)
}
