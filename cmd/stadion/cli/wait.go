package cli

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"stadion/cmd/stadion/cli/waiting"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

const (
	// verdictWait is how long a command that has timed out waits for the server to report the same timeout.
	verdictWait = 5 * time.Second
)

// changeWatcher follows a change until it has taken effect. It polls the current state instead of reading events, so it
// keeps working if the leader changes or events are lost.
type changeWatcher struct {
	*invocation
	*changeOptions
	title      string
	deployment string // empty if the change needed no deployment
	rollbackID string // the deployment that rolls the change back, if any
	// failedRestart is the app or pod whose restart has caused that rollback, which then restores nothing. It may be empty.
	failedRestart core.PathID
	since         core.Timestamp
	unchanged     bool
	isRollback    bool // the deployment is the rollback of the change that the user has requested
	// isObserver is set for "deployment wait", which waits for no rollback and outwaits every obstacle.
	isObserver bool
	kills      map[core.TaskID]bool // the tasks that must have terminated

	// awaitsVersions is set if the command changes nothing, but waits for the versions that an earlier one has deployed.
	awaitsVersions bool

	deletes []core.PathID // the apps and pods that the change deletes

	shouldRun bool          // the user expects the change to start instances
	suspended []core.PathID // the apps and pods that are not watched because they are unchanged, and that are suspended

	stopsAtCanaries bool            // the wait ends when canaries are ready to promote
	canaryDiagnosis *core.Diagnosis // set while the deployment waits for a promotion
	candidates      []core.PathID   // the apps and pods that need a promotion
	canariesReadyAt time.Time       // when the canaries became ready; reset by a failure

	onlyApp core.PathID // set if the other apps of the deployment keep waiting for a promotion

	volumesBefore *volumeBaseline // nil if the change cannot affect the volumes in use

	parts []*watchedPart // set if the change consists of several independent parts

	running  bool // the deployment was running at the last poll
	specs    map[core.PathID]*watchedSpec
	reported map[core.TaskID]bool // failures that were already printed

	deploymentStops map[core.PathID]string // the UnconfirmedStops of the finished deployment
}

type specStates = map[core.PathID]*types.SpecProgress

// watchedSpec is an app, pod or group that the change affects.
type watchedSpec struct {
	*types.StatusDetail               // from the last poll
	servingSince        time.Time     // when all instances began to serve; zero if any is not serving
	provenFor           time.Duration // the healthy time that the server has required of the new instances

	responses   *types.ReleaseResponses // from the last poll during the release
	mostFailed  core.Requests           // the result of testedRequests with the most failures so far
	isCreated   bool
	isReleased  bool   // the change creates the app or pod, or replaces its instances
	lastFailure string // the instance, host and cause of the failure that was printed last

	mostReady    int       // the highest number of ready instances so far
	advancedAt   time.Time // when mostReady last grew
	problemSince time.Time // zero unless the last poll has found a problem
}

// isProtected reports whether a release is in progress that returns to the stable version if it fails. The details may be nil.
func isProtected(d *types.StatusDetail) bool {
	if d == nil || d.Release == nil {
		return false
	}
	return d.Release.Policy.IsEnabled() && (d.Stable != nil || d.Release.IsReplacement)
}

// conditionsOf returns the policy by which the server withdraws or halts the running release, or the zero value if it does neither.
// The details may be nil.
func conditionsOf(d *types.StatusDetail) core.RollbackPolicy {
	switch {
	case isProtected(d):
		return d.Release.Policy
	case d != nil && d.Release != nil:
		return d.Release.HaltPolicy
	}
	return core.RollbackPolicy{}
}

// isStartingBesideCanaries reports whether instances are starting while canaries wait for their promotion. The number of serving
// instances does not show this, because it includes the canaries.
func isStartingBesideCanaries(d *types.StatusDetail) bool {
	return d.Diagnosis.FindAdvice(core.AdvicePromote) != nil && d.Tally.Starting > 0
}

// newWatcher returns a watcher for a command that has no preview of the change.
func (c *invocation) newWatcher(o *changeOptions, ids ...core.PathID) *changeWatcher {
	w := &changeWatcher{
		invocation:     c,
		changeOptions:  o,
		title:          format.List(toStrings(ids), 3),
		since:          c.now(),
		specs:          map[core.PathID]*watchedSpec{},
		reported:       map[core.TaskID]bool{},
		kills:          map[core.TaskID]bool{},
		awaitsVersions: true,
	}

	for _, id := range ids {
		w.specs[id] = &watchedSpec{}
	}
	return w
}

// watchChange returns a watcher for a change that has the preview p. The states are the result of readRepeatedStates.
func (c *invocation) watchChange(o *changeOptions, ch change, p *preview, states specStates) *changeWatcher {
	w := c.newWatcher(o, ch.ids...)
	w.unchanged = p.changesNothing()
	w.shouldRun = ch.isEdit || ch.isRestart
	w.stopsAtCanaries = ch.cancels == ""
	for _, task := range ch.kills {
		w.kills[task] = true
	}

	isRetry := ch.repeatsDefinitions(p) && hasUnprovenVersion(ch.ids, states)
	w.awaitsVersions = isRetry || p.raw == nil

	startsInstances := false
	for _, s := range p.Changes {
		isReleased := s.Change == "create" || s.Restart
		w.specs[s.ID] = &watchedSpec{isCreated: s.Change == "create", isReleased: isReleased}
		startsInstances = startsInstances || s.Start > 0 || s.Change == "create"
		if s.Change == "remove" {
			w.deletes = append(w.deletes, s.ID)
		}
	}

	hasNothingToProve := p.raw != nil && !startsInstances && !isRetry
	if hasNothingToProve && !c.command.Flags().Changed("steady") {
		w.steady = 0
	}
	return w
}

// recordResponse records the deployment ID from the response to the change.
func (w *changeWatcher) recordResponse(res *client.Response) {
	if !w.unchanged {
		w.deployment = deploymentIDOf(res)
	}
}

func (w *changeWatcher) deploymentLabel() string {
	if n := len(w.deploymentIDs()); n > 1 {
		return fmt.Sprintf("%d separate deployments.", n)
	}
	if w.deployment == "" {
		return ""
	}
	return "Deployment " + shortID(w.deployment) + "."
}

// resumeCommand returns the command with which the user can continue watching.
func (w *changeWatcher) resumeCommand() string {
	if len(w.deploymentIDs()) > 1 {
		return w.commandf("deployment list")
	}
	if w.deployment == "" {
		return w.commandf("show %s", w.ids()[0])
	}
	return w.commandf("deployment wait %s", shortID(w.deployment))
}

func (w *changeWatcher) ids() []core.PathID { return slices.Sorted(maps.Keys(w.specs)) }

// follow runs after the change has been accepted. It waits for the result, unless the user has set --wait=false.
func (w *changeWatcher) follow() error {
	if w.shouldRun {
		defer w.reportSuspended()
	}

	if len(w.specs) == 0 {
		return nil
	}
	if w.wait {
		return w.await()
	}
	if w.deployment != "" {
		w.suggest("Follow it: %s", w.resumeCommand())
	}
	return nil
}

func (w *changeWatcher) await() error {
	defer w.reportVolumeChanges()

	if w.parts != nil {
		return w.awaitParts()
	}

	err := w.pollUntilTimeout()
	if err == nil {
		return w.printSuccess()
	}
	return w.awaitRollback(toError(err))
}

// pollUntilTimeout polls the progress of the change. If the server enforces the same timeout, its verdict takes precedence.
func (w *changeWatcher) pollUntilTimeout() error {
	err := w.poll(w.timeout, w.resumeCommand(), w.checkProgress)
	if err == nil || toError(err).Code != exitTimeout || !slices.ContainsFunc(w.ids(), w.hasSameDeadline) {
		return err
	}

	verdict := w.poll(verdictWait, w.resumeCommand(), w.checkProgress)
	if verdict != nil && toError(verdict).Code == exitTimeout {
		return err
	}
	return verdict
}

// hasSameDeadline reports whether the server fails the release of an app or pod when the command times out.
func (w *changeWatcher) hasSameDeadline(id core.PathID) bool {
	d := w.specs[id].StatusDetail
	return isProtected(d) && d.Release.Policy.TimeoutSeconds == int(math.Ceil(w.timeout.Seconds()))
}

// checkProgress returns the progress of the change, or nil if the change is complete. It sends one request.
func (w *changeWatcher) checkProgress() (*waiting.Progress, error) {
	if w.parts != nil {
		return w.checkParts()
	}

	state, err := w.backend.getProgress(types.ProgressQuery{Parts: []types.ProgressPart{w.queryPart()}, WithInstances: len(w.kills) > 0})
	if err != nil {
		return nil, err
	}
	return w.progressIn(state)
}

// queryPart selects the state that progressIn needs.
func (w *changeWatcher) queryPart() types.ProgressPart {
	return types.ProgressPart{Deployment: w.deployment, App: w.onlyApp, IDs: w.ids()}
}

// progressIn returns the progress of the change in a state of the cluster, or nil if the change is complete.
func (w *changeWatcher) progressIn(state *types.ReleaseProgress) (current *waiting.Progress, err error) {
	var running *types.DeploymentStatus
	ids := w.ids()
	w.canaryDiagnosis = nil

	// If the server no longer knows the deployment, the state of its apps decides the result.
	d := w.watchedPartOf(state.Deployments[w.deployment])
	w.running = d != nil && d.Ended == 0
	switch {
	case d == nil:
	case w.running:
		current = progressOf(d)
		running = d
		ids = w.watchSteps(d)
		if w.stopsAtCanaries && d.Status == core.StatusCanary {
			w.canaryDiagnosis = d.Diagnosis
			w.candidates = d.Candidates
		}
	case d.Status != core.Status(core.ResultDone):
		return nil, w.handleIncomplete(d)
	default:
		w.deploymentStops = d.UnconfirmedStops
	}

	for _, id := range ids {
		if err := w.refresh(id, state.Specs[id]); err != nil {
			return nil, err
		}
	}

	if w.canaryDiagnosis != nil {
		return w.canaryProgress(), nil
	}

	w.canariesReadyAt = time.Time{}
	for _, id := range w.ids() {
		if current == nil {
			current = w.steadyProgress(w.specs[id])
		}
	}

	if current == nil {
		return nil, nil
	}
	current.Rows = w.progressRows(running)

	// The user's timeout replaces the default limits. The one that "deployment wait" has without a terminal does not.
	hasOwnTimeout := w.timeout != 0 && w.command.Flags().Changed("timeout")
	if current.IsSettling || hasOwnTimeout {
		return current, nil
	}
	if !w.isObserver && w.timeout == 0 {
		if err := w.checkObstacles(); err != nil {
			return nil, err
		}
	}
	return current, w.checkRequests()
}

// canaryProgress returns the progress of the canaries, or nil once they have been ready for the --steady duration.
func (w *changeWatcher) canaryProgress() *waiting.Progress {
	if w.canariesReadyAt.IsZero() {
		w.canariesReadyAt = time.Now()
	}

	isUnproven := func(id core.PathID) bool { return w.specs[id] == nil || w.specs[id].provenFor < w.steady }
	if !slices.ContainsFunc(w.candidates, isUnproven) || time.Since(w.canariesReadyAt) >= w.steady {
		return nil
	}

	p := &waiting.Progress{Text: "the canaries are ready and must stay up for " + format.Duration(w.steady), IsSettling: true}
	for _, id := range w.candidates {
		p.Rows = append(p.Rows, &waiting.Progress{Subject: id, Text: p.Text, IsSettling: true})
	}
	return p
}

// watchSteps adds the apps and pods in a deployment's steps to the watch and returns their IDs.
func (w *changeWatcher) watchSteps(d *types.DeploymentStatus) (ids []core.PathID) {
	for _, s := range d.Steps {
		w.specs[s.Spec] = cmp.Or(w.specs[s.Spec], &watchedSpec{})
		ids = append(ids, s.Spec)
	}
	return ids
}

// explainIncomplete returns the error for a deployment that did not complete, with the log of the task that caused its rollback.
func (c *invocation) explainIncomplete(d *types.DeploymentStatus) error {
	e := toError(c.incompleteError(d))
	if d.Failure == nil {
		return e
	}

	if lines := c.logExcerpt(d.Failure.Task); len(lines) > 0 {
		e.Err = fmt.Errorf("%w\n%s", e.Err, strings.Join(lines, "\n"))
	}
	return e
}

// describeEnd returns a clause such as "ben stopped the deployment".
func describeEnd(d *types.DeploymentStatus) string {
	n := slices.IndexFunc(d.Events, func(e types.HistoryEvent) bool { return e.At == d.Ended && e.By != "" })
	if n < 0 {
		return "it was " + strings.ToLower(string(d.Status))
	}
	return d.Events[n].By + " " + d.Events[n].Text
}

func (c *invocation) incompleteError(d *types.DeploymentStatus) error {
	return exitErrorf(exitFailed, "Deployment %s of %s did not complete: %s.", shortID(d.ID), d.Title, describeEnd(d)).
		withHint("Show details: %s", c.commandf("deployment show %s", shortID(d.ID))).about(d.Title)
}

// refresh records the current state of an app or pod. It returns an error if the change can no longer succeed.
func (w *changeWatcher) refresh(id core.PathID, state *types.SpecProgress) error {
	s := w.specs[id]
	d := withStatusOfInstances(state.Detail)
	if d.Kind == types.KindGroup && d.Apps > 0 {
		return w.watchMembers(id)
	}

	if s.StatusDetail != nil && s.Version != d.Version && !s.AwaitsDeletion {
		// The app has been changed again. Let the next poll of the deployment report that, because it gives a more
		// precise error.
		if w.running {
			return nil
		}
		return exitErrorf(exitFailed, "%s was changed during the wait and is no longer %s.", id,
			cmp.Or(s.Version, "deleted")).
			withHint("See who changed it: %s", w.commandf("history %s", id)).about(id)
	}

	s.StatusDetail = d
	if d.Release != nil {
		s.responses = cmp.Or(d.Release.Responses, s.responses)
		s.isReleased = true
	}
	if tested := s.testedRequests(); tested.Failed > s.mostFailed.Failed {
		s.mostFailed = tested
	}

	// A command that only waits has no preview, and neither an unprotected change nor a first deployment has a Release.
	hasNewVersion := (len(d.Versions) > 1 && d.Halt == nil) || (w.isObserver && d.Stable == nil)
	if d.Deployment != "" && d.Deployment == w.deployment && hasNewVersion {
		s.isReleased = true
	}
	if policy := conditionsOf(d); policy.IsEnabled() {
		s.provenFor = time.Duration(policy.HealthySeconds) * time.Second
	}

	lacksInstances := d.Serving < d.Desired || isStartingBesideCanaries(d)
	if w.hasTasksToKill(state.Instances) || lacksInstances || w.mustAwaitDeploymentOf(d) {
		s.servingSince = time.Time{}
	} else if s.servingSince.IsZero() {
		s.servingSince = time.Now()
	}

	if d.Desired == 0 || d.AwaitsDeletion {
		return nil
	}
	return w.checkFailures(s, state.Ended)
}

// withStatusOfInstances gives the details of an app or pod the status and the diagnosis of its instances, and returns d. A change
// waits for those, even if another problem is more urgent.
func withStatusOfInstances(d *types.StatusDetail) *types.StatusDetail {
	if d.DisplacedDiagnosis != nil {
		d.Status = cmp.Or(d.StatusOfInstances(), core.StatusDeploying)
		d.Diagnosis, d.Sentence = d.DisplacedDiagnosis, d.DisplacedDiagnosis.Sentence
	}
	return d
}

// mustAwaitDeploymentOf reports whether an app or pod has a deployment that must finish before the change is complete.
func (w *changeWatcher) mustAwaitDeploymentOf(d *types.StatusDetail) bool {
	if d.Deployment == "" {
		return false
	}
	if w.running {
		return true
	}

	// A kill does not wait for another change's deployment, and no command waits for a promotion that it did not request.
	ignoresOtherChanges := w.onlyApp != "" || len(w.kills) > 0
	needsPromotion := w.stopsAtCanaries && d.Diagnosis.FindAdvice(core.AdvicePromote) != nil
	isOtherReleaseWaiting := w.deployment != "" && d.Release != nil && d.Release.State == core.ReleaseWaiting
	return !ignoresOtherChanges && !needsPromotion && !isOtherReleaseWaiting
}

// watchMembers replaces a watched group with its apps and pods.
func (w *changeWatcher) watchMembers(group core.PathID) error {
	rows, err := w.appsInGroup(group)
	for _, row := range rows {
		w.specs[row.ID] = cmp.Or(w.specs[row.ID], &watchedSpec{})
		delete(w.specs, group)
	}
	return err
}

// checkFailures prints each new failure. It returns an error at the first one that the server attributes to the version,
// unless the server decides about a rollback or a halt.
//
// Failures from before the change are ignored. The exception is the latest such failure, which counts if the app is
// still failing.
func (w *changeWatcher) checkFailures(s *watchedSpec, ended []types.InstanceStatus) error {
	for n, i := range slices.Backward(ended) {
		predatesChange := i.Since < w.since && (n > 0 || s.Status != core.StatusFailing)
		isFailureOfChange := i.Failed && !i.Outdated && !predatesChange
		if !isFailureOfChange || w.reported[i.Tasks[0]] {
			continue
		}

		w.reported[i.Tasks[0]] = true
		s.servingSince = time.Time{}
		w.canariesReadyAt = time.Time{}

		// A crash loop would bury the rest of the output. The progress counts the repetitions.
		if failure := joinWords(string(i.ID), i.Host, i.Note); failure != s.lastFailure {
			w.log.PrintLine("%s: instance %s on %s %s", s.ID, launchName(i), i.Host, i.Note)
			s.lastFailure = failure
		}

		if !conditionsOf(s.StatusDetail).IsEnabled() && !i.IsAgentSuspected {
			return w.startFailureError(s.StatusDetail, i)
		}
	}
	return nil
}

func (w *changeWatcher) startFailureError(d *types.StatusDetail, last types.InstanceStatus) error {
	text := fmt.Sprintf("%s: an instance %s.", d.ID, last.Note)
	// The instance may already have been relaunched, in which case the diagnosis no longer describes the failure.
	if a := d.Diagnosis; a != nil && d.Status.NeedsAttention() {
		text = joinWords(string(d.ID)+":", a.Headline, a.Sentence, a.Outlook)
	}
	lines := append([]string{text}, w.logExcerpt(last.Tasks[0])...)

	rollbackHint := ""
	if a := cmp.Or(d.Diagnosis.FindAdvice(core.AdviceRollback), d.Rollback); a != nil {
		rollbackHint = w.suggestionOf(a) + "   "
	}
	return exitErrorf(exitFailed, "%s", strings.Join(lines, "\n")).
		withHint("The server keeps retrying. %sDetails: %s", rollbackHint, w.commandf("why %s", d.ID)).about(d.ID)
}

// printSuccess prints the success message, which states what was checked and for how long. If the change affected a
// single app or pod, it also says how to reach it.
func (w *changeWatcher) printSuccess() error {
	if slices.ContainsFunc(w.parts, func(part *watchedPart) bool { return part.canaryDiagnosis != nil }) {
		return w.printSuccessOfParts()
	}

	w.printResponses()
	if a := w.canaryDiagnosis; a != nil {
		w.log.PrintLine("%s: %s", w.title, joinWords(a.Sentence, describeProof(w.specs)))
		if len(w.candidates) > 1 {
			w.suggest("Promote all of %s: %s", strings.Join(toStrings(w.candidates), ", "), w.commandf("promote %s", w.deployment))
		}
		for _, advice := range a.Advice {
			w.suggest("%s", w.suggestionOf(&advice))
		}
		return nil
	}

	serving, unchecked := 0, 0
	for _, s := range w.specs {
		if promote := s.Diagnosis.FindAdvice(core.AdvicePromote); promote != nil {
			w.suggest("The canaries of %s keep waiting. %s", s.ID, w.suggestionOf(promote))
		}
		serving += s.Serving
		if !hasHealthCheck(s.Definition) {
			unchecked += s.Serving
		}
	}

	text := "Done after " + format.Duration(w.now().Sub(w.since))
	if serving > 0 {
		text += fmt.Sprintf(": %s of %s %s", format.Count(serving, "instance"), w.title,
			describeCheck(serving, unchecked, w.steady))
	}
	problems, recoveries, stops := w.describeServingProblems(), w.describeUnconfirmedRecoveries(), w.unconfirmedStops()
	text += describeReservations(len(problems) > 0, len(recoveries) > 0, len(stops) > 0)
	w.log.PrintLine("%s", joinWords(text+".", describeProof(w.specs)))

	if len(w.specs) > 1 {
		w.printHostURLs()
	}
	if len(w.specs) == 1 && w.output == "" && serving != 0 {
		w.printAddresses(w.specs[w.ids()[0]])
	}
	w.printWarnings(slices.Concat(w.describeSharedAgents(), problems, recoveries, stops))
	return nil
}

// describeCheck returns a phrase such as "healthy for 10 s". The instances argument is the number of serving instances,
// and unchecked is the number of them that have no health check. The steady argument is how long they stayed up.
func describeCheck(instances, unchecked int, steady time.Duration) string {
	duration := ""
	if steady > 0 {
		duration = " for " + format.Duration(steady)
	}

	switch unchecked {
	case 0:
		return "healthy" + duration
	case instances:
		return "running" + duration + " (no health check)"
	}
	return fmt.Sprintf("running%s (%d without a health check)", duration, unchecked)
}

func hasHealthCheck(definition []byte) bool {
	return gjson.GetBytes(definition, "healthChecks.0").Exists() ||
		gjson.GetBytes(definition, "containers.#.healthCheck|0").Exists()
}

// schemeFromHealthChecks returns "http://" or "https://" if a health check reveals the protocol of an app's first port, and ""
// otherwise.
func schemeFromHealthChecks(definition []byte) string {
	for _, check := range gjson.GetBytes(definition, "healthChecks").Array() {
		protocol := strings.TrimPrefix(check.Get("protocol").Str, "MESOS_")
		if strings.HasPrefix(protocol, "HTTP") && check.Get("portIndex").Int() == 0 && !check.Get("port").Exists() {
			return strings.ToLower(protocol) + "://"
		}
	}
	return ""
}
