package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"stadion/cmd/stadion/cli/waiting"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// watchedPart is one of the separate deployments of a change, or the set of apps and pods that the change left as they
// were. Each part succeeds, fails and is rolled back on its own.
type watchedPart struct {
	changeWatcher
	progress *waiting.Progress // from the last poll
	isDone   bool              // the part has succeeded or failed
	failure  *Error            // nil unless the part has failed or timed out
}

// recordParts divides the watch if the response to the change lists separate deployments.
func (w *changeWatcher) recordParts(res *client.Response) {
	var response types.SeparateDeployments
	if json.Unmarshal(res.Body, &response) != nil || w.unchanged || len(response.Deployments) == 0 {
		return
	}

	unchanged := maps.Clone(w.specs)
	var parts []*watchedPart
	add := func(deployment string, ids []core.PathID) {
		part := &watchedPart{changeWatcher: *w}
		part.title = format.List(toStrings(ids), 3)
		part.deployment = deployment
		part.specs = make(map[core.PathID]*watchedSpec)
		for _, id := range ids {
			w.specs[id] = cmp.Or(w.specs[id], &watchedSpec{})
			part.specs[id] = w.specs[id]
			delete(unchanged, id)
		}
		parts = append(parts, part)
	}

	for _, d := range response.Deployments {
		add(d.ID, d.Specs)
	}
	if len(unchanged) > 0 {
		add("", slices.Sorted(maps.Keys(unchanged)))
	}

	if len(parts) > 1 {
		w.parts = parts
	}
}

// deploymentIDs returns the IDs of all deployments that the change has started.
func (w *changeWatcher) deploymentIDs() (ids []string) {
	if w.parts == nil {
		return strings.Fields(w.deployment)
	}
	for _, part := range w.parts {
		ids = append(ids, part.deploymentIDs()...)
	}
	return ids
}

// checkParts returns the rows of all parts, or nil once every part has succeeded or failed.
func (w *changeWatcher) checkParts() (*waiting.Progress, error) {
	var query types.ProgressQuery
	for _, part := range w.parts {
		if !part.isDone {
			query.Parts = append(query.Parts, part.queryPart())
		}
	}
	state, err := w.backend.getProgress(query)
	if err != nil {
		return nil, err
	}

	combined := &waiting.Progress{}
	isDone := true
	for _, part := range w.parts {
		if err := part.check(state); err != nil {
			return nil, err
		}
		combined.Rows = append(combined.Rows, part.rows()...)
		isDone = isDone && part.isDone
	}

	if isDone {
		return nil, nil
	}
	return combined, nil
}

// check updates an unfinished part. It records the failure of the part, and returns any other error.
func (p *watchedPart) check(state *types.ReleaseProgress) error {
	if p.isDone {
		return nil
	}

	current, err := p.progressIn(state)
	if err != nil && toError(err).Code != exitFailed {
		return err
	}

	p.progress, p.isDone = current, current == nil
	if err != nil {
		p.failure = toError(err)
	}
	return nil
}

// rows returns the rows of the part's apps and pods, which stay on a terminal until all parts are done.
func (p *watchedPart) rows() (rows []*waiting.Progress) {
	if !p.isDone {
		return p.progress.DisplayedRows()
	}

	for _, id := range p.ids() {
		row := &waiting.Progress{Subject: id, Text: "done", State: p.deployment + " ready", IsSettling: true}
		if p.failure != nil {
			row.Text, row.State = "its deployment has failed", ""
		} else if p.canaryDiagnosis != nil {
			row.Text = "waiting for a promotion"
		}
		rows = append(rows, row)
	}
	return rows
}

// awaitParts waits until every part has succeeded, failed or timed out, and then waits for the rollbacks. The error
// describes all parts that did not succeed. Its exit code is exitTimeout only if none of them has failed.
func (w *changeWatcher) awaitParts() error {
	err := w.pollUntilTimeout()
	if err != nil && toError(err).Code != exitTimeout {
		return err
	}

	for _, part := range w.parts {
		if !part.isDone { // The progress is nil if the server was unreachable at every poll.
			part.failure = w.timeoutError(w.timeout, cmp.Or(part.progress, &waiting.Progress{Text: "no status"}), part.resumeCommand())
		}
	}

	var failures []string
	code := exitTimeout
	for _, part := range w.parts {
		if part.failure == nil {
			continue
		}

		text := part.awaitRollback(part.failure).Error()
		if part.failure.subject != part.title {
			text = part.title + ": " + text
		}
		failures = append(failures, text)
		if part.failure.Code != exitTimeout {
			code = exitFailed
		}
	}

	if len(failures) == 0 {
		return w.printSuccess()
	}
	if err := w.printSuccessOfParts(); err != nil {
		return err
	}
	return &Error{Code: code, Err: errors.New(strings.Join(failures, "\n"))}
}

// printSuccessOfParts prints the result of each deployment that has succeeded or whose canaries are ready.
func (w *changeWatcher) printSuccessOfParts() error {
	var deployed []core.PathID
	var shared, stops, problems, recoveries []string
	specs := map[core.PathID]*watchedSpec{}
	for _, part := range w.parts {
		if part.failure != nil || part.deployment == "" {
			continue
		}
		if part.canaryDiagnosis == nil {
			part.printResponses()
			maps.Copy(specs, part.specs)
			deployed = append(deployed, part.ids()...)
			problems = append(problems, part.describeServingProblems()...)
			recoveries = append(recoveries, part.describeUnconfirmedRecoveries()...)
			shared = append(shared, part.describeSharedAgents()...)
			stops = append(stops, part.unconfirmedStops()...)
		} else if err := part.printSuccess(); err != nil {
			return err
		}
	}

	if len(deployed) > 0 {
		text := format.List(toStrings(deployed), 3) + describeReservations(len(problems) > 0, len(recoveries) > 0, len(stops) > 0)
		w.log.PrintLine("Deployed %s", joinWords(text+".", describeProof(specs)))
	}
	w.printWarnings(slices.Concat(shared, problems, recoveries, stops))
	return nil
}
