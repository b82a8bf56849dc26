package status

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
	"stadion/core/redact"
	"stadion/core/words"
)

// maxFields is how many values that differ are told of one definition in a list of many.
const maxFields = 12

// maxTold is after how many bytes of such values an answer tells only the first of each further definition (U-04).
const maxTold = 48 << 10

// Hidden stands for the value of a variable or label that looks like a secret.
const Hidden = "(hidden)"

// Definition is the JSON of an app or pod without its versions: as a file has it.
func Definition(spec core.RunSpec) json.RawMessage {
	text, _ := core.EncodeJSON(spec) // what was stored can be encoded
	var fields []string
	for name, value := range gjson.ParseBytes(text).ForEach {
		if name.Str != "version" && name.Str != "versionInfo" {
			fields = append(fields, name.Raw+":"+value.Raw)
		}
	}
	return json.RawMessage("{" + strings.Join(fields, ",") + "}")
}

// Values are all single values of a definition by their paths, in its order.
func Values(definition []byte) (all []Fact) {
	var walk func(path string, v gjson.Result)
	walk = func(path string, v gjson.Result) {
		switch {
		case v.IsObject():
			for name, inner := range v.ForEach {
				walk(strings.TrimPrefix(path+"."+name.Str, "."), inner)
			}
		case v.IsArray() && v.Get("0").Type == gjson.JSON:
			for n, inner := range v.Array() {
				walk(fmt.Sprintf("%s[%d]", path, n), inner)
			}
		case path == "id", v.Raw == "[]", v.Type == gjson.Null:
		case path == "container.docker.image":
			all = append(all, Fact{"image", v.Str})
		case v.Type == gjson.Number && (path == "mem" || path == "disk"):
			all = append(all, Fact{path, words.Number(v.Num) + " MiB"})
		default:
			all = append(all, Fact{path, cmp.Or(v.String(), `""`)})
		}
	}
	walk("", gjson.ParseBytes(definition))
	return all
}

// Fields are the values in which two definitions differ.
func Fields(from, to []byte) (fields []Field) {
	before := Values(from)
	left := make(map[string]string, len(before))
	for _, v := range before {
		left[v.Name] = v.Text
	}
	for _, v := range Values(to) {
		if left[v.Name] != v.Text {
			fields = append(fields, Field{v.Name, left[v.Name], v.Text})
		}
		delete(left, v.Name)
	}
	for _, v := range before {
		if left[v.Name] != "" {
			fields = append(fields, Field{Name: v.Name, From: v.Text})
		}
	}
	return fields
}

// Shown is a value as it may stand on a screen: of bounded length, and hidden if its name looks like a secret's.
func Shown(secret *regexp.Regexp, name, value string) string {
	// Docker's parameters have the name in the value: {"key": "env", "value": "PASSWORD=…"}.
	if value != "" && secret != nil &&
		(secret.MatchString(name) || strings.HasSuffix(name, ".value") && secret.MatchString(value)) {
		return Hidden
	}
	return words.Cut(redact.StringWith(secret, value), maxText)
}

// shown are at most so many fields, as they may stand on a screen.
func (r *Reader) shown(fields []Field, most int) []Field {
	for n, f := range fields {
		if n == most || n > 0 && r.told > maxTold {
			return append(fields[:n], Field{Name: fmt.Sprintf("and %d more", len(fields)-n)})
		}
		// Passwords are replaced first, because the cut could remove the text that identifies them.
		from, to := fromDifference(redact.StringWith(r.Secret, f.From), redact.StringWith(r.Secret, f.To))
		if Shown(r.Secret, f.Name, f.From+f.To) == Hidden {
			from, to = f.From, f.To
		}
		fields[n] = Field{words.Cut(f.Name, maxText), Shown(r.Secret, f.Name, from), Shown(r.Secret, f.Name, to)}
		r.told += len(fields[n].Name) + len(fields[n].From) + len(fields[n].To)
	}
	return fields
}

// fromDifference drops the beginning of two long texts where cutting their ends would hide that they differ.
func fromDifference(a, b string) (string, string) {
	x, y, same := []rune(a), []rune(b), 0
	for same < min(len(x), len(y)) && x[same] == y[same] {
		same++
	}
	if skip := same - maxText/4; skip > maxText/2 {
		return "…" + string(x[skip:]), "…" + string(y[skip:])
	}
	return a, b
}

func (r *Reader) fields(from, to core.RunSpec) []Field {
	return r.shown(Fields(Definition(from), Definition(to)), maxFields)
}

// assigned are fields in which any two apps differ.
var assigned = regexp.MustCompile(`^portDefinitions\[\d+]\.port$|\.servicePort$`)

// Compare pairs apps and pods by their ids below two roots, and tells how they differ and how many do not. With
// twoClusters the same id is not the same app, so the ports that each was assigned do not count.
func Compare(rootA core.PathID, a []core.RunSpec, rootB core.PathID, b []core.RunSpec, twoClusters bool) (
	all []Difference, same int) {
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
		if d := difference(pairs[name][0], pairs[name][1], twoClusters); d.A == "" || d.B == "" || len(d.Fields) > 0 {
			all = append(all, d)
		}
	}
	return all, len(pairs) - len(all)
}

func difference(a, b core.RunSpec, twoClusters bool) Difference {
	switch {
	case a == nil:
		return Difference{B: b.SpecID()}
	case b == nil:
		return Difference{A: a.SpecID()}
	}
	d := Difference{A: a.SpecID(), B: b.SpecID(), Fields: Fields(Definition(a), Definition(b))}
	if app, ok := a.(*core.App); ok && (twoClusters || d.A != d.B) && !app.RequirePorts {
		d.Fields = slices.DeleteFunc(d.Fields, func(f Field) bool { return assigned.MatchString(f.Name) })
	}
	return d
}

// Diff compares two versions, apps, pods or groups, each named ID or ID@VERSION (U-59).
func (r *Reader) Diff(a, b string) (*Diff, error) {
	rootA, specsA, err := r.side(a)
	if err != nil {
		return nil, err
	}
	rootB, specsB, err := r.side(b)
	if err != nil {
		return nil, err
	}
	all, same := Compare(rootA, specsA, rootB, specsB, false)
	d := &Diff{Same: same}
	d.Rows, d.Page = page(r, all)
	for n := range d.Rows {
		d.Rows[n].Fields = r.shown(d.Rows[n].Fields, max(maxFields, DefaultLimit*maxFields/len(d.Rows)))
	}
	return d, nil
}

func (r *Reader) side(text string) (core.PathID, []core.RunSpec, error) {
	name, version, _ := strings.Cut(text, "@")
	id, err := core.ParsePath(name, core.Root)
	if err != nil || name == "" {
		return "", nil, badRequest("Name two things to compare, a and b, each as ID or ID@VERSION.")
	}
	spec, ok := r.spec(id)
	switch {
	case ok && version != "":
		spec, err = FindVersion(r.View, id, version)
		return id, []core.RunSpec{spec}, err
	case ok:
		return id, []core.RunSpec{spec}, nil
	case r.hasGroup(id) && version == "":
		return id, r.specsBelow(id), nil
	}
	return "", nil, notFound("There is no app, pod or group " + text + ".")
}
