package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// watchedPart is one of the separate deployments of a change, or the set of apps and pods that the change left as they
// were. Each part succeeds, fails and is rolled back on its own.
type watchedPart struct {
	changeWatcher
	progress *progress // from the last poll
	isDone   bool      // the part has succeeded or failed
	failure  *Error    // nil unless the part has failed or timed out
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

// checkParts returns the progress of the first unfinished part that has a problem, or else of the first unfinished part.
// It returns nil once every part has succeeded or failed.
func (w *changeWatcher) checkParts() (*progress, error) {
	var shown *watchedPart
	unfinished := 0
	for _, part := range w.parts {
		if part.isDone {
			continue
		}

		current, err := part.checkProgress()
		if err != nil && toError(err).Code != exitFailed {
			return nil, err
		}

		part.progress = current
		part.isDone = current == nil
		if err != nil {
			part.failure = toError(err)
		}
		if part.isDone {
			continue
		}

		unfinished++
		if shown == nil || urgencyOf(current) > urgencyOf(shown.progress) {
			shown = part
		}
	}

	if shown == nil {
		return nil, nil
	}

	combined := *shown.progress
	if !combined.isSettling {
		prefix := shown.title + ": "
		if unfinished > 1 {
			prefix = fmt.Sprintf("%s (and %d more): ", shown.title, unfinished-1)
		}

		text := combined.headline()
		if string(combined.subject) == shown.title {
			text = combined.text
		}
		combined.subject, combined.text = "", prefix+text
		combined.withBars = prefix + cmp.Or(combined.withBars, text)
	}
	return &combined, nil
}

func urgencyOf(p *progress) int {
	switch {
	case p.isSettling:
		return 0
	case p.reason == "":
		return 1
	}
	return 2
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
			part.failure = timeoutError(w.timeout, cmp.Or(part.progress, &progress{text: "no status"}), part.resumeCommand())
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
	var deployed, unserved []core.PathID
	specs := map[core.PathID]*watchedSpec{}
	for _, part := range w.parts {
		if part.failure != nil || part.deployment == "" {
			continue
		}
		if part.canaryDiagnosis == nil {
			part.printResponses()
			maps.Copy(specs, part.specs)
			deployed = append(deployed, part.ids()...)
			unserved = append(unserved, part.unservedIDs()...)
		} else if err := part.printSuccess(); err != nil {
			return err
		}
	}

	if len(deployed) > 0 {
		w.log.printLine("Deployed %s", joinWords(format.List(toStrings(deployed), 3)+".", describeProof(specs)))
	}
	w.warnAboutUnserved(unserved)
	return nil
}
