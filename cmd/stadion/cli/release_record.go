package cli

// This file follows the jobs and deletions of a release, which the server applies after the apps.

import (
	"maps"
	"slices"
	"strings"
	"time"

	"stadion/cmd/stadion/cli/waiting"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/jobs"
	"stadion/marathonapi/types"
)

// stabilityWait is how long a command waits, beyond its --steady duration, for the server to find the apps stable too. A release
// that still waits then depends on an app that the command has not changed.
const stabilityWait = 15 * time.Second

// followRelease updates a record after the wait for its apps, whose result is appsErr. If they have succeeded, it waits until the
// server has finished. It reports whether the record is current, and returns appsErr or the error of its own wait.
func (c *invocation) followRelease(record *types.ReleaseRecord, o *waitOptions, appsErr error) (isCurrent bool, err error) {
	if !o.wait || len(record.Jobs)+len(record.Deletions) == 0 {
		return true, appsErr
	}

	if err = appsErr; err == nil {
		if err = c.awaitRelease(record, o); err == nil {
			return true, nil
		}
	}

	uninterrupted, cancel := c.withoutInterrupt()
	defer cancel()
	return uninterrupted.refreshRelease(record) == nil, err
}

func (c *invocation) refreshRelease(record *types.ReleaseRecord) error {
	var current types.ReleaseRecord
	if err := c.api.Get(c.ctx, types.ReleasesPath+"/"+record.Version.String(), &current); err != nil {
		return err
	}
	*record = current
	return nil
}

// awaitRelease waits until a release has ended and its deleted apps have stopped, unless it needs a user or another app.
func (c *invocation) awaitRelease(record *types.ReleaseRecord, o *waitOptions) error {
	deadline := time.Now().Add(o.steady + stabilityWait)
	return c.poll(o.timeout, c.commandf("show %s", record.Group), func() (*waiting.Progress, error) {
		if !record.State.HasEnded() {
			if err := c.refreshRelease(record); err != nil {
				return nil, err
			}
		}

		switch {
		case record.State == core.PhaseFinishing:
			return &waiting.Progress{Text: "saving the jobs", IsSettling: true}, nil
		case record.Stage == types.StageRunning && time.Now().Before(deadline):
			text := "waiting for a stable version of " + format.List(toStrings(record.WaitsFor), 3)
			return &waiting.Progress{Text: text, IsSettling: true}, nil
		case record.Removal == "":
			return nil, nil
		}

		d, err := c.backend.getDeployment(record.Removal, "")
		if isNotFound(err) || (err == nil && d.Ended != 0) {
			return nil, nil
		}
		return &waiting.Progress{Text: "stopping the deleted apps", IsSettling: true}, err
	})
}

// namesIn returns the names of the members of a release that have the given state.
func namesIn(members []types.ReleaseMember, state string) (names []string) {
	for _, m := range members {
		if m.State == state {
			names = append(names, m.Name)
		}
	}
	return names
}

// describeSkipped returns a short text for each reason why members were skipped. The argument undone is a participle such as "saved".
func describeSkipped(members []types.ReleaseMember, undone string) (sentences []string) {
	byReason := map[string][]string{}
	for _, m := range members {
		if m.State == types.MemberSkipped {
			byReason[m.Reason] = append(byReason[m.Reason], m.Name)
		}
	}

	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		names := byReason[reason]
		sentences = append(sentences, names[0]+" is not "+undone+", because "+reason+".")
		if len(names) > 1 {
			sentences[len(sentences)-1] += " The same applies to " + format.List(names[1:], maxNamedChanges) + "."
		}
	}
	return sentences
}

// printUnsavedJobs prints one line about the jobs that the server holds back or has discarded. The verb is a participle such as "saved".
func (c *invocation) printUnsavedJobs(record *types.ReleaseRecord, verb string, isCurrent bool) {
	sentences := describeSkipped(record.Jobs, "saved")
	pending := namesIn(record.Jobs, types.MemberPending)
	if len(pending) > 0 {
		sentences = append(sentences, format.List(pending, maxNamedChanges)+" will be "+verb+" "+jobs.DescribeWait(record.WaitsFor)+".")
	}

	summary := ""
	switch {
	case len(sentences) == 0:
		return
	case !isCurrent || record.State == core.PhaseFinishing || len(namesIn(record.Jobs, types.MemberApplied)) > 0:
	case len(pending) > 0:
		summary = "The jobs were not saved yet."
	default:
		summary = "The jobs were not saved."
	}
	c.log.PrintLine("%s", joinWords(summary, strings.Join(sentences, " ")))
}

// printDeletions prints the fate of the apps, pods and jobs that a release deletes.
func (c *invocation) printDeletions(record *types.ReleaseRecord) {
	for _, name := range namesIn(record.Deletions, types.MemberApplied) {
		c.log.PrintLine("%s: %s is deleted.", c.clusterName(), name)
	}
	for _, sentence := range describeSkipped(record.Deletions, "pruned") {
		c.log.PrintLine("%s", sentence)
	}
	if pending := namesIn(record.Deletions, types.MemberPending); len(pending) > 0 {
		c.log.PrintLine("%s will be deleted %s.", format.List(pending, maxNamedChanges), jobs.DescribeWait(record.WaitsFor))
	}
}

// findReleasesWaitingFor returns the open releases that wait for one of the given apps or pods. The result is only an addition to
// other output, so it is empty if the request fails.
func (c *invocation) findReleasesWaitingFor(ids []core.PathID) []types.ReleaseRecord {
	var list types.ReleaseRecords
	if c.api.Get(c.ctx, types.ReleasesPath+"?state=Open&limit=1000", &list) != nil {
		return nil
	}

	isListed := func(id core.PathID) bool { return slices.Contains(ids, id) }
	return slices.DeleteFunc(list.Releases, func(r types.ReleaseRecord) bool { return !slices.ContainsFunc(r.WaitsFor, isListed) })
}

// reportPromotedReleases prints the fate of the jobs and deletions that were waiting for a promotion, whose result is err.
func (c *invocation) reportPromotedReleases(records []types.ReleaseRecord, o *waitOptions, err error) error {
	isReported := map[types.ReleaseMember]bool{} // The reruns of a release have the same members.
	for _, record := range records {
		err = c.reportPromotedRelease(record, o, err, isReported)
	}
	return err
}

// reportPromotedRelease is the part of reportPromotedReleases for one release. It omits and extends the members in isReported.
func (c *invocation) reportPromotedRelease(record types.ReleaseRecord, o *waitOptions, promotionErr error,
	isReported map[types.ReleaseMember]bool) error {
	isResolved := map[string]bool{}
	for _, m := range slices.Concat(record.Jobs, record.Deletions) {
		isResolved[m.Name] = m.State != types.MemberPending
	}
	isCurrent, err := c.followRelease(&record, o, promotionErr)

	isKnown := func(m types.ReleaseMember) bool { return isResolved[m.Name] || isReported[m] }
	record.Jobs, record.Deletions = slices.DeleteFunc(record.Jobs, isKnown), slices.DeleteFunc(record.Deletions, isKnown)
	for _, m := range slices.Concat(record.Jobs, record.Deletions) {
		isReported[m] = true
	}

	for _, name := range namesIn(record.Jobs, types.MemberApplied) {
		c.log.PrintLine("%s has its new definition.", name)
	}
	c.printUnsavedJobs(&record, "saved", isCurrent)
	c.printDeletions(&record)
	return err
}
