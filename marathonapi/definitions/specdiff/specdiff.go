package specdiff

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// MaxValueLength is the maximum displayed length of a value, in characters.
const MaxValueLength = 300

// Hidden replaces the value of a variable or label whose name suggests a secret.
const Hidden = "(hidden)"

// Definition returns the JSON of an app or pod without its version and versionInfo fields, as it would appear in a
// file.
func Definition(spec core.RunSpec) json.RawMessage {
	data, _ := core.EncodeJSON(spec) // a stored spec can always be encoded
	var fields []string
	for name, value := range gjson.ParseBytes(data).ForEach {
		if name.Str != "version" && name.Str != "versionInfo" {
			fields = append(fields, name.Raw+":"+value.Raw)
		}
	}
	return json.RawMessage("{" + strings.Join(fields, ",") + "}")
}

// Values flattens a definition into its individual values. Each value is named by its path, and the values are in the
// same order as in the JSON.
func Values(definition []byte) (values []types.Fact) {
	for _, v := range flatten(definition, nil) {
		values = append(values, v.Fact)
	}
	return values
}

// flatValue is a value of a definition.
type flatValue struct {
	types.Fact
	nextName string // the name in the next definition, whose list indexes can differ
}

// flatten returns the values of a definition. The next definition may be nil.
func flatten(definition, next []byte) (values []flatValue) {
	add := func(name, nextName, text string) {
		values = append(values, flatValue{Fact: types.Fact{Name: name, Text: text}, nextName: nextName})
	}

	var walk func(path, nextPath string, v, next gjson.Result)
	walk = func(path, nextPath string, v, next gjson.Result) {
		switch {
		case v.IsObject():
			nextFields := next.Map()
			for name, inner := range v.ForEach {
				walk(joinPath(path, name.Str), joinPath(nextPath, name.Str), inner, nextFields[name.Str])
			}
		case path == "environmentVariables": // A secret of a Chronos job is recognized only if its name is in the path.
			for _, variable := range v.Array() {
				name := joinPath(path, variable.Get("name").Str)
				walk(name, name, variable.Get("value"), gjson.Result{})
			}
		case v.IsArray() && v.Get("0").Type == gjson.JSON:
			elements, nextElements := v.Array(), next.Array()
			for n, k := range pairElements(elements, nextElements) {
				var partner gjson.Result
				if k != removed {
					partner = nextElements[k]
				}
				walk(fmt.Sprintf("%s[%d]", path, n), fmt.Sprintf("%s[%d]", nextPath, k), elements[n], partner)
			}
		case path == "id", v.Raw == "[]", v.Type == gjson.Null:
			return // The ID and empty values are not listed.
		case path == "container.docker.image":
			add("image", "image", v.Str)
		case v.Type == gjson.Number && (path == "mem" || path == "disk"):
			add(path, nextPath, format.Number(v.Num)+" MiB")
		default:
			add(path, nextPath, cmp.Or(v.String(), `""`))
		}
	}

	walk("", "", gjson.ParseBytes(definition), gjson.ParseBytes(next))
	return values
}

func joinPath(path, name string) string { return strings.TrimPrefix(path+"."+name, ".") }

// DiffFields returns the values that differ between two definitions. An element of a list is unchanged if it has only shifted
// because others were added or removed. The name of a removed value has its old index, and all other names have the new index.
func DiffFields(from, to []byte) (fields []types.Field) {
	before := flatten(from, to)
	remaining := make(map[string]string, len(before))
	for _, v := range before {
		remaining[v.nextName] = v.Text
	}

	for _, v := range flatten(to, nil) {
		if remaining[v.Name] != v.Text {
			fields = append(fields, types.Field{Name: v.Name, From: remaining[v.Name], To: v.Text})
		}
		delete(remaining, v.Name)
	}

	for _, v := range before {
		if remaining[v.nextName] != "" {
			fields = append(fields, types.Field{Name: v.Name, From: v.Text})
		}
	}
	return fields
}

// DisplayValue prepares a value for display. It returns Hidden if the name matches the secret pattern. Otherwise, it
// redacts passwords within the value and truncates it.
func DisplayValue(secret *regexp.Regexp, name, value string) string {
	if value != "" && isSecret(secret, name, value) {
		return Hidden
	}
	return format.Truncate(RedactValue(secret, value), MaxValueLength)
}

// isSecret reports whether a value must be hidden. The pattern may be nil.
func isSecret(pattern *regexp.Regexp, name, value string) bool {
	if pattern == nil {
		return false
	}
	if pattern.MatchString(name) {
		return true
	}
	// A Docker parameter has the variable's name inside its value, as in {"key": "env", "value": "PASSWORD=…"}.
	return strings.HasSuffix(name, ".value") && pattern.MatchString(value)
}

// assignedPortField matches the fields for automatically assigned service ports, which differ between any two apps.
var assignedPortField = regexp.MustCompile(`^portDefinitions\[\d+]\.port$|\.servicePort$`)

// Compare pairs the specs in a and b by their IDs relative to rootA and rootB. It returns the pairs that differ and the
// number of identical pairs.
//
// Separate apps are always assigned different service ports. Compare therefore ignores assigned service ports if the
// two IDs of a pair differ, or if twoClusters is set.
func Compare(rootA core.PathID, a []core.RunSpec, rootB core.PathID, b []core.RunSpec, twoClusters bool) (
	diffs []types.Difference, same int) {
	pairs := map[string][2]core.RunSpec{}
	for side, specs := range [][]core.RunSpec{a, b} {
		root := strings.TrimSuffix(string([]core.PathID{rootA, rootB}[side]), "/")
		for _, spec := range specs {
			name := strings.TrimPrefix(string(spec.SpecID()), root)
			pair := pairs[name]
			pair[side] = spec
			pairs[name] = pair
		}
	}

	for _, name := range slices.Sorted(maps.Keys(pairs)) {
		d := compareSpecs(pairs[name][0], pairs[name][1], twoClusters)
		isOnOneSide := d.A == "" || d.B == ""
		if isOnOneSide || len(d.Fields) > 0 {
			diffs = append(diffs, d)
		}
	}
	return diffs, len(pairs) - len(diffs)
}

func compareSpecs(a, b core.RunSpec, twoClusters bool) types.Difference {
	switch {
	case a == nil:
		return types.Difference{B: b.SpecID()}
	case b == nil:
		return types.Difference{A: a.SpecID()}
	}

	d := types.Difference{A: a.SpecID(), B: b.SpecID(), Fields: DiffFields(Definition(a), Definition(b))}
	areSeparateApps := twoClusters || d.A != d.B
	if app, ok := a.(*core.App); ok && areSeparateApps && !app.RequirePorts {
		d.Fields = slices.DeleteFunc(d.Fields, func(f types.Field) bool { return assignedPortField.MatchString(f.Name) })
	}
	return d
}
