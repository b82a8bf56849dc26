package status

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/types"
)

// maxFields is the maximum number of changed fields shown for each definition in a list.
const maxFields = 12

// maxFieldBytes limits the total size of the changed fields in one response. Once the limit is reached, each further
// definition shows only its first changed field.
const maxFieldBytes = 48 << 10

// lineBudget limits the size of the line-by-line differences, in bytes.
type lineBudget struct{ perField, perResponse int }

var (
	// summaryLines applies to the pages that clients poll, such as the history and the status of a deployment.
	summaryLines = lineBudget{perField: 8 << 10, perResponse: 32 << 10}

	// completeLines applies to previews and comparisons. It only protects the server's memory.
	completeLines = lineBudget{perField: 8 << 20, perResponse: 8 << 20}
)

// displayFields prepares changed fields for display. It keeps at most limit fields and replaces the rest with a count.
// Values with several lines, such as configuration files, are exempt from that limit while the budget lasts.
func (r *Reader) displayFields(fields []types.Field, limit int, budget lineBudget) (shown []types.Field) {
	for n, f := range fields {
		isOverLimit := n >= limit || (n > 0 && r.fieldBytes > maxFieldBytes)
		isExempt := specdiff.HasLines(f) && r.fieldBytes+r.lineBytes < budget.perResponse
		if isOverLimit && !isExempt {
			continue
		}

		f = specdiff.DisplayField(r.SecretPattern, f)
		r.fieldBytes += len(f.Name) + len(f.From) + len(f.To)
		r.lineBytes += specdiff.LimitLines(&f, min(budget.perField, budget.perResponse-r.lineBytes))
		shown = append(shown, f)
	}

	if omitted := len(fields) - len(shown); omitted > 0 {
		shown = append(shown, types.Field{Name: fmt.Sprintf("and %d more", omitted)})
	}
	return shown
}

func (r *Reader) changedFields(from, to core.RunSpec, budget lineBudget) []types.Field {
	return r.displayFields(specdiff.DiffFields(specdiff.Definition(from), specdiff.Definition(to)), maxFields, budget)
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
	d := &types.Diff{Same: same, VersionA: nameVersion(rootA, specsA), VersionB: nameVersion(rootB, specsB)}
	d.Rows, d.Page = paginate(r, all)
	for n := range d.Rows {
		d.Rows[n].Fields = r.displayFields(d.Rows[n].Fields, max(maxFields, types.DefaultLimit*maxFields/len(d.Rows)), completeLines)
	}
	return d, nil
}

// nameVersion returns the display name of an operand's version, or "" if the operand is a group.
func nameVersion(id core.PathID, specs []core.RunSpec) string {
	if len(specs) != 1 || specs[0].SpecID() != id {
		return ""
	}
	return format.Version(specs[0])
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
	case r.hasGroup(id) && version != "":
		tree, err := r.findGroupVersion(id, version)
		if err != nil {
			return "", nil, err
		}
		return id, slices.DeleteFunc(slices.Collect(tree.SpecsBelow(id)), func(s core.RunSpec) bool { return !r.CanView(s.SpecID()) }), nil
	case r.hasGroup(id):
		return id, r.specsBelow(id), nil
	}
	return "", nil, notFound("There is no app, pod or group " + operand + ".")
}
