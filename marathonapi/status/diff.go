package status

import (
	"fmt"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/redact"
	"stadion/marathonapi/specdiff"
	"stadion/marathonapi/types"
)

// maxFields is the maximum number of changed fields shown for each definition in a list.
const maxFields = 12

// maxFieldBytes limits the total size of the changed fields in one response. Once the limit is reached, each further
// definition shows only its first changed field.
const maxFieldBytes = 48 << 10

// displayFields prepares changed fields for display. It keeps at most limit fields and replaces the rest with a count.
func (r *Reader) displayFields(fields []types.Field, limit int) []types.Field {
	for n, f := range fields {
		isOverBudget := n > 0 && r.fieldBytes > maxFieldBytes
		if n == limit || isOverBudget {
			return append(fields[:n], types.Field{Name: fmt.Sprintf("and %d more", len(fields)-n)})
		}

		// Redact passwords before trimming the common prefix. The prefix may contain the text by which a password is
		// recognized.
		from, to := trimCommonPrefix(redact.StringWith(r.SecretPattern, f.From), redact.StringWith(r.SecretPattern, f.To))
		if specdiff.DisplayValue(r.SecretPattern, f.Name, f.From+f.To) == specdiff.Hidden {
			from, to = f.From, f.To
		}

		fields[n] = types.Field{
			Name: format.Truncate(f.Name, specdiff.MaxValueLength),
			From: specdiff.DisplayValue(r.SecretPattern, f.Name, from),
			To:   specdiff.DisplayValue(r.SecretPattern, f.Name, to),
		}
		r.fieldBytes += len(fields[n].Name) + len(fields[n].From) + len(fields[n].To)
	}
	return fields
}

// trimCommonPrefix removes most of the common prefix of two long strings, so that truncation does not hide their
// difference.
func trimCommonPrefix(a, b string) (string, string) {
	x, y := []rune(a), []rune(b)
	same := 0
	for same < min(len(x), len(y)) && x[same] == y[same] {
		same++
	}
	if skip := same - specdiff.MaxValueLength/4; skip > specdiff.MaxValueLength/2 {
		return "…" + string(x[skip:]), "…" + string(y[skip:])
	}
	return a, b
}

func (r *Reader) changedFields(from, to core.RunSpec) []types.Field {
	return r.displayFields(specdiff.DiffFields(specdiff.Definition(from), specdiff.Definition(to)), maxFields)
}

// Diff compares two versions, apps, pods or groups. Each argument has the form ID or ID@VERSION.
func (r *Reader) Diff(a, b string) (*types.Diff, error) {
	rootA, specsA, err := r.resolveOperand(a)
	if err != nil {
		return nil, err
	}
	rootB, specsB, err := r.resolveOperand(b)
	if err != nil {
		return nil, err
	}

	all, same := specdiff.Compare(rootA, specsA, rootB, specsB, false)
	d := &types.Diff{Same: same}
	d.Rows, d.Page = paginate(r, all)
	for n := range d.Rows {
		d.Rows[n].Fields = r.displayFields(d.Rows[n].Fields, max(maxFields, types.DefaultLimit*maxFields/len(d.Rows)))
	}
	return d, nil
}

func (r *Reader) resolveOperand(operand string) (core.PathID, []core.RunSpec, error) {
	name, version, _ := strings.Cut(operand, "@")
	id, err := core.ParsePath(name, core.Root)
	if err != nil || name == "" {
		return "", nil, badRequest("Parameters a and b are required, each in the form ID or ID@VERSION.")
	}

	spec, ok := r.visibleSpec(id)
	switch {
	case ok && version != "":
		spec, err = FindVersion(r.View, id, version)
		return id, []core.RunSpec{spec}, err
	case ok:
		return id, []core.RunSpec{spec}, nil
	case r.hasGroup(id) && version == "":
		return id, r.specsBelow(id), nil
	}
	return "", nil, notFound("There is no app, pod or group " + operand + ".")
}
