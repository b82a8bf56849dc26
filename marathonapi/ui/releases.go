package ui

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/client/logs"
	"stadion/marathonapi/limits"
	"stadion/marathonapi/types"
)

// Limits of the list of releases on an app's page.
const (
	recentReleases = 4
	tailLines      = 3 // of the log of a running release, which is read from as many tasks

	maxRemarkLength = 120
)

// releaseRow is an entry in the list of an app's releases.
type releaseRow struct {
	types.HistoryEvent
	Name    string // the name that the user gave the version, unless Changes shows it
	Changes []change
	Remark  string

	URL, CompareURL string // URL selects or deselects the row

	IsOpen     bool
	IsSelected bool // the user has opened the row, so it also shows all changed values
	releaseBody
}

// releaseBody holds what a diagnosis or the progress adds to a release, or to an app in a deployment. Each field may be empty.
type releaseBody struct {
	Tone    core.Tone
	Buttons []button // those that decide about the release
	LogsURL string

	Headline, Consequence string // the cause of a problem, and what follows from it
	ManualPath            string
	Onset                 *core.Onset
	Remedies              []button // the advice that has no button in the row itself

	Stages  []stage
	Agents  *diagnosisPanel // says why no agent fits
	Excerpt *logExcerpt     // of a failed task
	Tail    []mergedEntry   // of the new instances
	Facts   []releaseFact
}

type releaseFact struct {
	Name, Text string
	IsBad      bool
}

var releaseMarks = map[types.Outcome]string{
	types.OutcomeLive: "live", types.OutcomeDeploying: "rolling", types.OutcomeWaiting: "rolling", types.OutcomeFailed: "failed",
	types.OutcomeHalted: "halted", types.OutcomeStopped: "halted", types.OutcomeCanary: "paused", types.OutcomeUnproven: "paused",
}

// Mark returns the name of the row's icon.
func (r *releaseRow) Mark() string { return cmp.Or(releaseMarks[r.Outcome], "earlier") }

func (r *releaseRow) isRunning() bool {
	return r.Outcome == types.OutcomeDeploying || r.Outcome == types.OutcomeWaiting || r.Outcome == types.OutcomeCanary
}

// loadReleases sets the releases of an app's page. On the first tab, the newest release takes over a.Panel and the notes that it
// explains itself.
func (p *page) loadReleases(a *appPage) error {
	list, err := p.readReleases(a)
	if err != nil {
		return err
	}

	a.ReleaseCount = list.Total
	var replacedAt core.Timestamp
	for _, e := range list.Rows {
		a.Releases = append(a.Releases, p.newReleaseRow(a, e, replacedAt))
		replacedAt = e.At
	}

	if a.Tab == "" && len(a.Releases) > 0 {
		p.openNewest(a)
	}
	for _, r := range a.Releases {
		if r.IsSelected && !r.IsOpen {
			p.openFinished(r, true)
		}
	}
	return nil
}

// readReleases returns a page of all releases, or for the first tab the recent releases and the live one.
func (p *page) readReleases(a *appPage) (list types.ReleaseList, err error) {
	path := "/v2/status/releases" + string(a.ID)
	if a.Tab != "" {
		return list, p.getPage(path, &list)
	}
	if err := p.get(path, &list, "limit", strconv.Itoa(recentReleases)); err != nil {
		return list, err
	}

	isLive := func(e types.HistoryEvent) bool { return e.Outcome == types.OutcomeLive }
	if a.Stable == nil || list.Total == len(list.Rows) || slices.ContainsFunc(list.Rows, isLive) {
		return list, nil
	}

	var earlier types.ReleaseList
	err = p.get(path, &earlier, "offset", strconv.Itoa(recentReleases))
	if n := slices.IndexFunc(earlier.Rows, isLive); n >= 0 {
		list.Rows = append(list.Rows, earlier.Rows[n])
	}
	return list, err
}

// newReleaseRow returns a closed row. replacedAt is the time of the next listed release, or 0.
func (p *page) newReleaseRow(a *appPage, e types.HistoryEvent, replacedAt core.Timestamp) *releaseRow {
	r := &releaseRow{HistoryEvent: e, releaseBody: releaseBody{Tone: e.Outcome.Tone(), LogsURL: "?tab=logs"}}
	r.IsSelected = p.Query.Get("release") == e.Stamp.String()
	r.URL = p.URLWith("release", e.Stamp.String())
	if r.IsSelected {
		r.URL = p.URLWith("release", "")
	}

	// A rollback is known by the version that it restores.
	if e.Restores == "" {
		r.Changes = summarizeFields(e.Fields)
		r.CompareURL = compareURL(a.ID, e.Before, e.Stamp)
	}
	if len(r.Changes) == 0 {
		r.Name = versionName(e.Version)
	}
	r.Remark = format.Truncate(describeRelease(e), maxRemarkLength)

	isPast := e.Outcome.Tone() == "" || e.Outcome == types.OutcomeFailed
	switch {
	case e.FailedTask != "":
		r.LogsURL = taskLogURL(string(e.FailedTask))
	case isPast && replacedAt != 0:
		r.LogsURL = encodeQuery(url.Values{}, []string{"tab", "logs", "since", e.At.String(), "until", replacedAt.String()})
	}

	// A rollback to the version that the newest release has restored would change nothing.
	isRestored := len(a.Releases) > 0 && a.Releases[0].Restores == versionNumber(e.Version)
	if e.Outcome.Tone() == "" && !isRestored && p.May("update", a.ID) {
		b := p.rollbackButton(a.ID, types.VersionRef{Version: e.Version, Stamp: e.Stamp})
		b.IsQuiet = true
		r.Buttons = []button{b}
	}
	return r
}

// describeRelease returns the words for a closed row that its changed fields and its outcome do not convey.
func describeRelease(e types.HistoryEvent) string {
	var parts []string
	switch {
	case e.Restores != "" && (len(e.Undoes.Changes) > 1 || e.Undoes.IsPartial):
		parts = append(parts, "Restores "+e.Restores+", undoes "+e.Undoes.String())
	case e.Restores != "":
		parts = append(parts, "Restores "+e.Restores)
	case e.Before == 0 && versionNumber(e.Version) == format.VersionNumber(1):
		parts = append(parts, "First release")
	case e.Before != 0 && len(e.Fields) == 0:
		parts = append(parts, capitalize(strings.Replace(e.Text, " it", "", 1)))
	}

	// The evidence follows the server's reason, and says more than it.
	cause := splitSentences(e.Cause)
	for _, text := range []string{cmp.Or(splitSentences(cause.Others).First, cause.First), e.Reason} {
		if text != "" {
			parts = append(parts, capitalize(text))
		}
	}
	return strings.Join(parts, " · ")
}

func (p *page) rollbackButton(id core.PathID, to types.VersionRef) button {
	b, _ := p.adviceButton(core.Advice{Label: "Roll back to " + to.Version, Verb: core.AdviceRollback, Target: string(id),
		Value: to.Stamp.String()})
	b.verb = core.AdviceRollback
	return b
}

// openNewest opens the newest release unless it is live. If the server has created it to withdraw a failed release, openNewest opens
// that one instead.
func (p *page) openNewest(a *appPage) {
	r := a.Releases[0]
	if a.Failure != nil && r.Stamp == a.Failure.At && len(a.Releases) > 1 && a.Releases[1].Cause != "" {
		p.openWithdrawn(a, a.Releases[1])
	}

	switch {
	case a.Halt != nil:
		p.openHalted(a, r)
	case r.isRunning():
		p.openRunning(a, r)
	case r.Outcome == types.OutcomeStopped && a.Status == core.StatusOutdated && a.isAboutInstances():
		r.IsOpen, r.Stages = true, newStages(a, r.Steps, r.Tone)
		r.takeDiagnosis(a.Panel)
		r.Excerpt, a.FailedLog, a.Panel = a.FailedLog, nil, nil
	}
}

// openFinished opens a release that nothing deploys any longer.
func (p *page) openFinished(r *releaseRow, readsLog bool) {
	r.IsOpen = true
	if r.Cause != "" {
		r.Headline, r.Remark = format.Sentence(r.Cause), ""
	}
	if readsLog {
		r.readFailedTask(p, r.FailedTask)
	}
}

// readFailedTask adds the log of a task, which may be empty.
func (r *releaseBody) readFailedTask(p *page, task core.TaskID) {
	if task != "" {
		r.Excerpt, r.LogsURL = p.readExcerpt(client.TaskRef{ID: string(task)}), taskLogURL(string(task))
	}
}

// openWithdrawn opens the release that the server has last rolled back.
func (p *page) openWithdrawn(a *appPage, r *releaseRow) {
	// The row stays open until the next release, which can be long after the agent has deleted the log.
	p.openFinished(r, a.RolledBackTask != "" || r.IsSelected)
	a.dropReleaseNotes()

	if a.Failure.IsRestart {
		r.Consequence = types.RestartWarning
	} else if restored := a.Releases[0].Restores; restored != "" {
		r.Consequence = "Stadion rolled back to " + restored + "."
	}

	if len(r.Fields) > 0 && p.May("update", a.ID) {
		editor := "/ui/edit" + string(a.ID) + "?from=" + url.QueryEscape(versionNumber(r.Version))
		r.Buttons = []button{{Label: "Edit and retry", URL: editor}}
	}
}

// openHalted opens a release that the server has halted, or that a user has stopped.
func (p *page) openHalted(a *appPage, r *releaseRow) {
	r.FailedTask = cmp.Or(r.FailedTask, a.Halt.Task)
	if r.FailedTask != "" {
		r.LogsURL = taskLogURL(string(r.FailedTask))
	}
	r.Stages = newStages(a, r.Steps, r.Tone)

	// The failures of the new instances are the halt's own story, but those of the old instances are news.
	hasBrokenOld := slices.ContainsFunc(a.Instances.Rows, func(i types.InstanceStatus) bool {
		return i.Outdated && i.Status.Tone() == core.ToneBroken
	})
	isOwnProblem := a.Status == core.StatusHalted || (a.Status.Tone() == core.ToneBroken && !hasBrokenOld)
	if isOwnProblem && a.isAboutInstances() {
		r.takeAdvice(a.Panel)
		r.Excerpt, a.Panel = a.Panel.Lines, nil
	}

	p.openFinished(r, r.Excerpt == nil)
	r.Headline, r.Consequence = cmp.Or(r.Headline, a.Halt.Cause), a.Halt.Outlook
	a.dropReleaseNotes()
	if len(r.Buttons) == 0 && len(r.Fields) > 0 && a.Stable != nil && p.May("update", a.ID) {
		r.Buttons = []button{p.rollbackButton(a.ID, *a.Stable)}
	}
}

// openRunning opens a release that a deployment carries out.
func (p *page) openRunning(a *appPage, r *releaseRow) {
	r.IsOpen = true

	// The server names the last change only if it may be the cause. An app that has never worked has no other suspect.
	if d := a.Panel; a.isAboutInstances() && (!d.HasProblem || a.Cause != nil || a.Stable == nil) {
		r.takeDiagnosis(d)
		a.Panel = nil
	}

	// A promotion releases all changes since the stable version, including those of earlier candidates.
	if r.Outcome == types.OutcomeCanary && a.Cause != nil {
		r.Fields, r.Changes = a.Cause.Fields, summarizeFields(a.Cause.Fields)
		r.CompareURL = compareURL(a.ID, a.Cause.Before, a.Cause.Stamp)
	}

	r.Stages, r.Facts = newStages(a, r.Steps, r.Tone), releaseFacts(a)
	if r.Excerpt == nil && r.Agents == nil {
		r.Tail = p.readTail(a)
	}
	p.addWaysOut(a, r)
}

// isAboutInstances reports whether the app has a diagnosis that describes its instances, rather than its requests, its gateways or
// its engine.
func (a *appPage) isAboutInstances() bool {
	return a.Panel != nil && a.DisplacedDiagnosis == nil && a.Status != core.StatusUnknown && a.StatusOfInstances() == a.Status
}

func (a *appPage) dropReleaseNotes() {
	a.Notes = slices.DeleteFunc(a.Notes, func(note string) bool { return slices.Contains(a.ReleaseNotes, note) })
}

// reasonsOfSteps holds the reasons for waiting that the steps of a healthy release show without a sentence.
var reasonsOfSteps = []string{"start", "offers", "health", "readiness", "kill"}

// takeDiagnosis shows a diagnosis in the row of the running release.
func (r *releaseBody) takeDiagnosis(d *diagnosisPanel) {
	if !d.HasProblem {
		// Most apps fail their first checks while they start. The server reports a problem if that lasts longer than usual.
		awaitsCheck := d.Reason == "health" || d.Reason == "readiness"
		if d.Outlook != "" && !awaitsCheck || !slices.Contains(reasonsOfSteps, d.Reason) {
			r.Consequence = strings.TrimSpace(d.Sentence + " " + d.Outlook)
		}
		return
	}

	r.Tone, r.Headline, r.Consequence, r.ManualPath = d.Tone, d.Sentence, d.Outlook, d.ManualPath()

	// The list itself shows the app's own changes.
	isOfOther := func(change string) bool { return !strings.HasPrefix(change, string(d.id)+" was ") }
	if d.Onset != nil && slices.ContainsFunc(d.Onset.Changes, isOfOther) {
		r.Onset = d.Onset
	}
	if d.Lines != nil {
		r.Excerpt, r.LogsURL = d.Lines, taskLogURL(d.Lines.Task)
	}
	if len(d.Funnel)+len(d.Nearest) > 0 {
		r.Agents = &diagnosisPanel{Diagnosis: d.Diagnosis}
	}
	r.takeAdvice(d)
}

// takeAdvice puts the buttons that decide about the release into its row, and the other buttons below its cause.
func (r *releaseBody) takeAdvice(d *diagnosisPanel) {
	for _, b := range d.Buttons {
		switch b.verb {
		case core.AdviceRollback, core.AdvicePromote:
			r.Buttons = append(r.Buttons, b)
		case core.AdviceShowLog: // Every row links to its log.
		default:
			r.Remedies = append(r.Remedies, b)
		}
	}
}

// addWaysOut adds the buttons that end a running release, unless its diagnosis has suggested them.
func (p *page) addWaysOut(a *appPage, r *releaseRow) {
	if a.Deployment == "" || !p.May("update", a.ID) {
		return
	}

	hasRollback := slices.ContainsFunc(r.Buttons, func(b button) bool { return b.verb == core.AdviceRollback })
	switch {
	case hasRollback, r.Restores != "":
	case a.Stable != nil && len(r.Fields) > 0:
		r.Buttons = append(r.Buttons, p.rollbackButton(a.ID, *a.Stable))
	default: // A creation or a restart has no other definition to return to.
		r.Buttons = append(r.Buttons, button{Label: "Roll back…", URL: p.DialogURL("revert", a.Deployment)})
	}

	if p.May("force", a.ID) {
		r.Buttons = slices.Insert(r.Buttons, 0, button{Label: "Stop here…", URL: p.DialogURL("stop", a.Deployment), IsQuiet: true})
	}
}

// releaseFacts returns the errors of both versions in a running release, and what its failure would cause.
func releaseFacts(a *appPage) (facts []releaseFact) {
	release := cmp.Or(a.Release, &types.ReleaseStatus{})
	facts = responseFacts(release.Responses)

	failure := "Keeps trying"
	switch {
	case release.HaltPolicy.IsEnabled():
		failure = "Halts"
	case release.IsReplacement:
		failure = "Restores the deleted apps"
	case release.Policy.IsEnabled() && a.Stable != nil:
		failure = "Rolls back to " + versionNumber(a.Stable.Version)
	case release.Policy.IsEnabled():
		failure = "Rolls back"
	}
	return append(facts, releaseFact{Name: "If it fails", Text: failure})
}

// responseFacts returns the failed requests of the candidate and of the stable version. The responses may be nil.
func responseFacts(responses *types.ReleaseResponses) (facts []releaseFact) {
	if responses == nil {
		return nil
	}

	for n, v := range []types.VersionResponses{responses.Candidate, responses.Stable} {
		text := format.Number(float64(v.Failed)) + " of " + format.Number(float64(v.Total()))
		switch {
		case v.Count() == 0:
			continue
		case v.Total() == 0:
			text = "No response"
		case v.Rejected > 0:
			text += ", " + format.Number(float64(v.Rejected)) + " rejected"
		}

		isBad := n == 0 && (responses.IsCandidateWorse || responses.IsCandidateBroken)
		facts = append(facts, releaseFact{"Errors in " + versionNumber(v.Version), text, isBad})
	}
	return facts
}

// readTail returns the last lines of a few new instances. It returns nothing if they cannot be read, because the tab Logs says why.
func (p *page) readTail(a *appPage) []mergedEntry {
	var sources []*logs.Source
	for _, i := range a.Instances.Rows {
		hasLog := len(i.Tasks) > 0 && i.Host != "" && i.Status != core.StatusUnreachable
		if hasLog && !i.Outdated && len(sources) < tailLines {
			sources = append(sources, logs.NewSource(i, client.TaskRef{ID: string(i.Tasks[0])}))
		}
	}

	ctx, cancel := context.WithTimeout(p.r.Context(), 2*agentTimeout)
	defer cancel()

	q := logs.Query{Tail: tailLines, MaxBytes: maxMergedBytes, Timeout: agentTimeout, Now: func() core.Timestamp { return p.Cluster.Now }}
	resume := limits.Pause(ctx) // See loadMergedLog.
	log, err := logs.Read(ctx, p.api, sources, q)
	resume()
	if err != nil {
		return nil
	}

	var tail mergedLog
	tail.addEntries(log.Entries[max(0, len(log.Entries)-tailLines):], sources, &q)
	return tail.Entries
}

func compareURL(id core.PathID, from, to core.Timestamp) string {
	return "/ui/diff" + encodeQuery(url.Values{}, []string{"a", string(id) + "@" + from.String(), "b", string(id) + "@" + to.String()})
}

func taskLogURL(task string) string { return escapePath("/ui/instances/" + task + "/log") }

// capitalize returns a phrase with a capital first letter.
func capitalize(phrase string) string { return strings.TrimSuffix(format.Sentence(phrase), ".") }
