package deployments

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"stadion/core"
)

// Preview is the result of a dry run. It describes the effect that a change would have.
type Preview struct {
	Steps []core.Step
	Specs []SpecPreview // all specs that would change, sorted by ID
}

// SpecPreview describes the effect that a change would have on one spec.
type SpecPreview struct {
	ID      core.PathID
	Pod     bool
	Action  core.ActionKind // the last action on the spec; empty if there is none
	Fields  []string        // top-level JSON fields that differ, sorted; nil for new and removed specs
	Restart bool            // all current instances would eventually be replaced
	// FirstDecision describes the first batch of instances that the action would start or stop. More batches may follow.
	FirstDecision Decision
}

// DryRun describes an update that Prepare computed from the current tree. The view function must return the same
// SpecView that the scheduler would use to carry out the update. It is called with a nil target for a spec that is
// removed.
func DryRun(current core.Tree, u *Update, view func(id core.PathID, target core.RunSpec) *SpecView) (*Preview, error) {
	out := &Preview{Steps: u.Steps}
	actions := ActionsIn(u.Steps)
	for _, c := range u.Changes {
		action := actions[c.ID]
		p := SpecPreview{ID: c.ID, Pod: c.Pod, Action: action, Restart: action == core.ActionRestart}

		old, had := current.Spec(c.ID)
		s, has := u.Target.Spec(c.ID)
		if had && has {
			fields, err := ChangedFields(old, s)
			if err != nil {
				return nil, err
			}
			p.Fields = fields
		}

		if p.Action != "" {
			p.FirstDecision = Next(core.Action{Kind: p.Action, Spec: c.ID}, view(c.ID, s))
		}
		out.Specs = append(out.Specs, p)
	}
	return out, nil
}

// ChangedFields returns the sorted names of the top-level JSON fields in which two definitions differ. It ignores
// version timestamps and the order of lists that are sets, and it treats empty and absent collections as equal.
func ChangedFields(old, s core.RunSpec) ([]string, error) {
	if old.SameDefinition(s) {
		return nil, nil
	}

	oldFields, err := fieldsOf(old)
	if err != nil {
		return nil, err
	}
	newFields, err := fieldsOf(s)
	if err != nil {
		return nil, err
	}

	var out []string
	for name, v := range oldFields {
		if !bytes.Equal(v, newFields[name]) {
			out = append(out, name)
		}
	}
	for name := range newFields {
		if _, both := oldFields[name]; !both {
			out = append(out, name)
		}
	}

	slices.Sort(out)
	return out, nil
}

func fieldsOf(s core.RunSpec) (map[string]json.RawMessage, error) {
	b, err := json.Marshal(core.Canonical(s))
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", s.SpecID(), err)
	}

	out := make(map[string]json.RawMessage)
	if err := json.Unmarshal(b, &out); err != nil {
		return nil, fmt.Errorf("decode the fields of %s: %w", s.SpecID(), err)
	}

	for name, v := range out {
		if e := string(v); e == "[]" || e == "{}" || e == "null" {
			delete(out, name)
		}
	}
	return out, nil
}
