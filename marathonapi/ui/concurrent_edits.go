package ui

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/types"
)

// revision is a version of an app, pod or job.
type revision struct {
	Version    types.Precondition // types.IfAbsent if the object does not exist
	Definition definition
	ChangedAt  core.Timestamp
}

// otherChanges describes what has happened to a definition since the user opened its editor.
type otherChanges struct {
	Events    []types.HistoryEvent // newest first; may be incomplete
	Conflicts []string             // the fields that the user has changed too, to another value
	IsDeleted bool
}

// maxOtherChanges is the number of changes that the editor lists.
const maxOtherChanges = 10

// maxSaveAttempts limits how often one request merges its edit with a change that has overtaken it.
const maxSaveAttempts = 5

// newEditor returns the editor for a definition. A submitted form carries the revision on which its edit is based, because the server
// keeps no old versions of jobs, and only some of apps.
func (p *page) newEditor(id core.PathID, current revision, layout func(definition, bool) []*part) editor {
	e := editor{ID: id, Base: current, Current: current, layout: layout}
	form := p.r.PostForm
	if version := types.Precondition(form.Get("stamp")); version != "" && (version != current.Version || form.Has("merged")) {
		e.Base = revision{Version: version}
		e.Base.ChangedAt, _ = core.ParseTimestamp(form.Get("since")) // Without a time, the editor lists the latest changes.
		e.Others = &otherChanges{IsDeleted: current.Version == types.IfAbsent}
	}
	if base := form.Get("base"); checkJSON(base) == nil {
		e.Base.Definition = definition(base)
	}

	e.JSON = cmp.Or(p.postedValue("json"), indentJSON([]byte(e.Base.Definition)))
	return e
}

// listOtherChanges selects the events that are newer than the user's revision.
func (e *editor) listOtherChanges(newestFirst []types.HistoryEvent) {
	events := slices.DeleteFunc(newestFirst, func(event types.HistoryEvent) bool { return event.At <= e.Base.ChangedAt })
	e.Others.Events = events[:min(len(events), maxOtherChanges)]
}

// merge returns the definition to save. It has the user's changes and those that others have made in the meantime. In a conflict, it
// has the user's value.
func (e *editor) merge() definition {
	edited := definition(e.JSON)
	if e.Others == nil {
		return edited
	}

	if parsed, err := e.parse(); err == nil {
		edited, e.Others.Conflicts = editable.Merge(e.Base.Definition, parsed, e.Current.Definition)
	}
	return edited
}

// adoptOtherChanges shows the values that others have set in the meantime. Unless they conflict with the user's, their revision becomes
// the base, so that the user can change them again.
func (e *editor) adoptOtherChanges() {
	if e.Others == nil {
		return
	}

	if merged := e.merge(); !reflect.DeepEqual(merged.Map(), definition(e.JSON).Map()) {
		e.JSON = indentJSON(merged.JSON())
		if e.Form != nil {
			e.Form.reopen(merged)
		}
	}
	if len(e.Others.Conflicts) == 0 {
		e.Base.Version, e.Base.Definition = e.Current.Version, e.Current.Definition
	}
}

// IsBlocked reports whether a change by someone else prevents saving until the user decides.
func (e *editor) IsBlocked() bool {
	return e.Others != nil && (e.Others.IsDeleted || len(e.Others.Conflicts) > 0)
}

// checkConflicts returns an error if saving would replace a value that someone else has just set, unless the user has chosen that for
// the current version.
func (p *page) checkConflicts(e *editor) error {
	if e.Others == nil || len(e.Others.Conflicts) == 0 || p.r.PostForm.Get("over") == string(e.Current.Version) {
		return nil
	}
	return core.Errorf(core.Conflict, "Someone else has also changed %s.", format.List(e.Others.Conflicts, 5))
}

// checkRepetition returns an error if the edit has been deployed since the submitted form was rendered. That is the case if the user
// reloads the page after a change of the leader. A merge would apply the edit again if that release has been rolled back meanwhile.
func (p *page) checkRepetition(e *editor) error {
	if e.Others == nil || p.r.PostForm.Get("stamp") == string(e.Current.Version) {
		return nil
	}

	if isEmptyPlan(&e.Plan) {
		return core.Errorf(core.Conflict, "The definition has changed in the meantime, and already has your values.")
	}

	for _, event := range e.Others.Events {
		isMissing := func(edited types.Field) bool {
			return !slices.ContainsFunc(event.Fields, func(f types.Field) bool { return f.Name == edited.Name && f.To == edited.To })
		}
		if len(e.Fields) > 0 && !slices.ContainsFunc(e.Fields, isMissing) {
			return core.Errorf(core.Conflict, "This edit has already been deployed and undone. Deploy again to repeat it.")
		}
	}
	return nil
}

var errDeleted = &core.Error{Kind: core.Conflict, Message: "Your changes cannot be saved."}

// withPrecondition returns the context for the write of an editor. The write fails if the definition has changed again since this
// request has read it.
func (p *page) withPrecondition(e *editor) context.Context {
	return client.WithPrecondition(p.r.Context(), e.Current.Version)
}

// shouldSaveAgain reports whether to start again after a write has failed although its dry run has succeeded. Such a rejection means
// that another change has arrived in between. The next attempt merges that change or shows it.
func (p *page) shouldSaveAgain(err error) bool {
	p.saveAttempts++
	rejection, ok := errors.AsType[*core.Error](err)
	isOvertaken := ok && slices.Contains([]core.ErrorKind{core.Conflict, core.Locked, core.NotFound, core.BadRequest}, rejection.Kind)
	return isOvertaken && p.saveAttempts < maxSaveAttempts
}
