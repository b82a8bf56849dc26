package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/tidwall/gjson"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// changeOptions holds the flags of the commands that start a deployment.
type changeOptions struct {
	confirmation
	waitOptions
	dryRun, force bool
	// precondition is the version on which an edit is based. It is empty for other changes.
	precondition types.Precondition

	// Only releaseOptions has flags for these fields.
	canaries int
	rollback string // the policy as the server receives it
}

func (o *changeOptions) addFlags(f *pflag.FlagSet) {
	o.addWaitFlags(f, "Wait for the deployment and exit with its result")
	o.addSteadyFlag(f)
	f.Lookup("timeout").Usage = changeTimeoutHelp
	f.BoolVar(&o.dryRun, "dry-run", false, "Show what would happen without changing anything")
	f.BoolVar(&o.force, "force", false, "Override a running deployment of the same apps")
}

// releaseOptions holds the flags of the commands that release a new version.
type releaseOptions struct{ changeOptions }

func (o *releaseOptions) addFlags(f *pflag.FlagSet) {
	o.changeOptions.addFlags(f)
	f.IntVar(&o.canaries, "canary", 0, "Start `N` new instances first and wait for a promotion, like the label "+
		deployments.LabelCanary)
	o.addRollbackFlag(f)
}

func (o *releaseOptions) addRollbackFlag(f *pflag.FlagSet) {
	f.StringVar(&o.rollback, "rollback", "", "Replace the default rollback `POLICY`, as in --rollback=false or "+
		"--rollback=failures=5. Apps with persistent volumes are rolled back only on request")
	f.Lookup("rollback").NoOptDefVal = "true"
}

func (o *releaseOptions) validate(f *pflag.FlagSet) error {
	if f.Changed("canary") && o.canaries < 1 {
		return exitErrorf(exitUsage, "--canary must be at least 1.")
	}

	o.rollback = cmp.Or(o.rollback, types.DefaultRollback)
	policy, err := deployments.ParseRollbackPolicy(o.rollback)
	if err == nil && policy.IsEnabled() {
		o.rollback = o.extendPolicy(f, policy)
		policy, err = deployments.ParseRollbackPolicy(o.rollback)
	}
	if err != nil {
		return exitErrorf(exitUsage, "--rollback %w.", err)
	}

	if policy.IsEnabled() {
		o.steady = time.Duration(policy.HealthySeconds) * time.Second
	}
	return o.waitOptions.validate(f)
}

// extendPolicy returns the value of --rollback with the conditions that follow from --steady and --timeout, so that the server
// enforces them. The argument policy is the parsed value.
func (o *releaseOptions) extendPolicy(f *pflag.FlagSet, policy core.RollbackPolicy) string {
	value := o.rollback
	if value == "true" {
		value = fmt.Sprint("failures=", policy.Failures)
	}

	healthy := time.Duration(0) // The default adapts to the timeout.
	if f.Changed("steady") {
		healthy = o.steady
		value += ",healthy=" + healthy.String()
	} else if strings.Contains(value, "healthy=") {
		healthy = time.Duration(policy.HealthySeconds) * time.Second
	}

	// The timeout of a policy would also limit the wait for a promotion.
	if o.timeout >= healthy+time.Second && policy.TimeoutSeconds == 0 && o.canaries == 0 {
		value += ",timeout=" + o.timeout.String()
	}
	return value
}

// change describes a modification that a command is about to request.
type change struct {
	request
	verb         string        // the action as shown in the prompt, such as "Roll back"
	ids          []core.PathID // the apps, pods and groups that the change targets
	irreversible bool          // the user must type the name to confirm
	cancels      string        // the ID of the deployment that the change cancels, if any
	documents    []document    // the definitions to deploy, if they come from files
	jobs         []plannedJob  // the jobs that are saved with the change
	isEdit       bool          // the user has written the new definitions or fields
	isRestart    bool          // the user expects new instances
	prunes       bool          // the command has --prune, even if it deletes nothing
	printsPod    bool          // -o json and -o yaml print the changed pod instead of the response
	isStrict     bool          // warnings about the documents are errors
	kills        []core.TaskID // the tasks that the change kills

	// onPreviewed is called with the first preview, and returns the value for jobs. It may be nil.
	onPreviewed func(p *preview) ([]plannedJob, error)
	// onAccepted is called with the response to the change, before the wait begins. It may be nil.
	onAccepted func(w *changeWatcher, response []byte)
}

// preview is the response to a dry run.
type preview struct {
	Plan    types.Plan `json:"plan"`
	Changes []struct {
		ID      core.PathID `json:"id"`
		Change  string      `json:"change"` // create, update, restart, remove, kill or none
		Fields  []string    `json:"fields"`
		Start   int         `json:"start"` // number of instances to start
		Restart bool        `json:"restart"`
		// Unsupported is the reason why no engine can run the definition, or "".
		Unsupported string `json:"unsupported"`
		IsProtected bool   `json:"protected"`
		IsResident  bool   `json:"resident"`
	} `json:"changes"`
	Release types.ReleasePreview `json:"release"`
	raw     json.RawMessage
}

// affectsResident reports whether the change affects an app or pod with persistent volumes.
func (p *preview) affectsResident() bool {
	for _, s := range p.Changes {
		if s.IsResident {
			return true
		}
	}
	return false
}

// send sends r with the additional query parameters. It returns an error if the response is not a success.
func (c *invocation) send(r request, query string) (*client.Response, error) {
	ctx := client.WithPrecondition(c.ctx, r.precondition)
	res, err := c.api.Send(ctx, r.method, strings.TrimSuffix(r.path+"?"+strings.Trim(r.query+"&"+query, "&"), "?"), r.body)
	if err != nil {
		return nil, err
	}
	return res, res.Err()
}

// fetchPreview requests a dry run of a change.
func (c *invocation) fetchPreview(ch change) (*preview, error) {
	title := format.List(toStrings(ch.ids), 3)
	res, err := c.send(ch.request, "dryRun=true&embed=plan&embed=changes&embed=warnings")
	if isUnknownRoute(err) && ch.path == types.ReleasesPath {
		return nil, missingRouteError(ch.path)
	}
	if err != nil {
		return nil, err
	}

	p := &preview{raw: res.Body}
	err = json.Unmarshal(res.Body, p)
	p.Plan.Title = cmp.Or(p.Plan.Title, title)
	p.Plan.Conflicts = slices.DeleteFunc(p.Plan.Conflicts,
		func(o types.Conflict) bool { return o.Deployment == ch.cancels })

	var postponed []string
	for _, d := range p.Release.Deletions {
		if d.IsPostponed {
			postponed = append(postponed, d.Name)
		}
	}
	if len(postponed) > 0 {
		p.Plan.Summary += " The server then deletes " + format.List(postponed, maxNamedChanges) + "."
	}

	for _, s := range p.Changes {
		if s.Unsupported != "" && ch.documents != nil {
			p.Plan.Warnings = append(p.Plan.Warnings, types.Unrunnable(s.ID, string(s.ID), s.Unsupported))
		}
	}
	return p, err
}

// isScaleOnly reports whether the change only scales a single app or pod.
func (p *preview) isScaleOnly() bool {
	if len(p.Plan.Differences) != 1 || len(p.Changes) != 1 {
		return false
	}
	fields := p.Plan.Differences[0].Fields
	return len(fields) == 1 && (fields[0].Name == "instances" || fields[0].Name == "scaling.instances")
}

// planHeadline returns a line with the cluster's name, the plan's title and the plan's summary. It omits the title if
// the summary already contains the same information, as in "Creates /web." and "Scales /web from 1 to 3."
func (c *invocation) planHeadline(p *preview) string {
	if slices.Contains(p.Plan.Subjects, p.Plan.Title) || p.isScaleOnly() {
		return c.clusterName() + ": " + p.Plan.Summary
	}
	return joinWords(c.clusterName()+": "+p.Plan.Title+".", p.Plan.Summary)
}

// printPlan prints a plan's headline, further effects, changed fields and conflicting deployments.
func (c *invocation) printPlan(out *terminal.Stream, p *preview) {
	out.PrintLine("%s", c.relay(c.planHeadline(p)))
	for _, sentence := range p.Plan.Effects {
		if !strings.Contains(p.Plan.Summary, sentence) {
			out.PrintLine("%s", c.relay(sentence))
		}
	}
	printPlannedApps(out, &p.Plan)
	for _, d := range p.Plan.Differences {
		if len(p.Changes) > 1 {
			out.PrintLine("%s", d.A)
		}
		if !p.isScaleOnly() {
			out.PrintTable(fieldTable(d.Fields))
		}
	}
	printConflicts(out, p)
}

func printConflicts(out *terminal.Stream, p *preview) {
	for _, conflict := range p.Plan.Conflicts {
		out.PrintLine("%s This change replaces deployment %s.", conflict.Sentence, shortID(conflict.Deployment))
	}
}

// releaseQuery returns the query parameters for the canaries and the rollback policy, each after an ampersand.
func (o *changeOptions) releaseQuery() (query string) {
	if o.canaries > 0 {
		query += fmt.Sprint("&canary=", o.canaries)
	}
	if o.rollback != "" {
		query += "&rollback=" + url.QueryEscape(o.rollback)
	}
	return query
}

// applyChange previews a change, prompts for confirmation if necessary, sends the request and follows the deployment.
func (c *invocation) applyChange(o *changeOptions, ch change) error {
	ch.precondition = o.precondition
	ch.query += o.releaseQuery()

	p, err := c.previewUnlessBlocked(o, ch)
	if err != nil {
		return err
	}
	if ch.onPreviewed != nil {
		if ch.jobs, err = ch.onPreviewed(p); err != nil {
			return err
		}
	}

	objection, err := c.reviewFindings(o, ch, p)
	if err != nil {
		return err
	}

	if o.dryRun {
		return c.reportDryRun(ch, p)
	}

	prompted, err := c.confirmPlan(o, ch, p, objection)
	if err != nil {
		return err
	}
	if prompted {
		if p, err = c.recheckPlan(o, ch, p); err != nil {
			return err
		}
	}

	states := c.readRepeatedStates(ch, p)
	w := c.watchChange(o, ch, p, states)
	if o.wait && (w.awaitsVersions || p.affectsResident()) {
		w.volumesBefore = c.readVolumeBaseline(0)
	}

	res, err := c.sendChange(o, ch, p, states)
	if err != nil {
		return err
	}

	c.isApplied = true
	w.recordResponse(res)
	if w.unchanged && o.canaries > 0 {
		c.log.PrintLine("This command starts no deployment, so --canary does not apply.")
	}
	w.ignoreUnchanged(ch, p, states)
	w.recordParts(res)
	if ch.onAccepted != nil {
		ch.onAccepted(w, res.Body)
	}

	c.log.Timestamps = o.wait && !c.log.ANSI
	if !prompted {
		printConflicts(c.log, p)
		c.log.PrintLine("%s", joinWords(c.planHeadline(p), w.deploymentLabel()))
	} else if w.deployment != "" {
		c.log.PrintLine("%s", w.deploymentLabel())
	}

	if c.output != "" {
		response := json.RawMessage(cmp.Or(string(res.Body), "{}"))
		if ch.printsPod && c.output != "name" {
			if response, err = c.readStoredPod(ch.ids[0], gjson.GetBytes(res.Body, "version").Str); err != nil {
				return toError(err).withHint("The change was applied. Check: %s", c.commandf("show %s", ch.ids[0]))
			}
		}
		if err := c.printResponse(response, w.deploymentIDs()...); err != nil {
			return err
		}
	}
	return w.follow()
}

// changesNothing reports whether the server has previewed a change and found no app or pod that it changes.
func (p *preview) changesNothing() bool { return p.raw != nil && len(p.Changes) == 0 }

// repeatsDefinitions reports whether a change deploys only definitions that the server already has.
func (ch change) repeatsDefinitions(p *preview) bool {
	return len(ch.documents) > 0 && p.changesNothing()
}

// readRepeatedStates returns the states of the apps and pods of a change that repeats their definitions. It returns nil for any other
// change, and if the request fails.
func (c *invocation) readRepeatedStates(ch change, p *preview) specStates {
	if !ch.repeatsDefinitions(p) {
		return nil
	}
	states, _ := c.backend.getBriefStates(ch.ids) // Without the states, the command sends the change and waits for it.
	return states
}

// sendChange sends a change that has the preview p. For a redundant release, it sends nothing and returns an empty response.
func (c *invocation) sendChange(o *changeOptions, ch change, p *preview, states specStates) (*client.Response, error) {
	// The preview is the moment at which such a release takes effect, so a concurrent change is simply a later one.
	if ch.isRedundantRelease(p, states) && c.output == "" {
		return &client.Response{}, nil
	}

	force := ch.cancels == "" && (o.force || p.Plan.NeedsForce())
	res, err := c.send(ch.request, fmt.Sprint("force=", force))
	if err != nil && toError(err).Code == exitNoServer {
		return nil, toError(err).withHint("The change may still have been applied. Check: %s", c.commandf("deployment list"))
	}
	return res, err
}

// isRedundantRelease reports whether a change deploys several apps or pods, and neither they nor its jobs would have any effect. A
// single definition is never redundant, because load balancers rely on the event of its request. The states are nil if they are unknown.
func (ch change) isRedundantRelease(p *preview, states specStates) bool {
	// A repeated definition ends a release that has failed.
	for _, state := range states {
		if state.Detail != nil && state.Detail.Release != nil {
			return false
		}
	}

	return states != nil && len(ch.documents) > 1 && len(p.Changes) == 0 && p.Release.IsRedundant
}

// reportDryRun prints the preview of a change that is not going to be applied.
func (c *invocation) reportDryRun(ch change, p *preview) error {
	if c.output != "" {
		return c.printResponse(p.raw, toStrings(ch.ids)...)
	}
	c.printPlan(c.out, p)
	return nil
}

// recheckPlan fetches the preview of a change again, because another user may have changed the apps while the prompt was
// waiting. It returns an error if the plan differs from the plan that the user confirmed.
func (c *invocation) recheckPlan(o *changeOptions, ch change, confirmed *preview) (*preview, error) {
	current, err := c.previewUnlessBlocked(o, ch)
	if err != nil {
		return nil, err
	}
	if current.Plan.Digest != confirmed.Plan.Digest {
		return nil, exitErrorf(exitFailed, "The plan changed before you confirmed it. Your change was not applied.").
			withHint("Try again: %s", c.commandLine())
	}
	return current, nil
}

// previewUnlessBlocked returns the preview of a change. If the change conflicts with a deployment that only --force can
// replace, it returns an error unless the user has set that flag.
func (c *invocation) previewUnlessBlocked(o *changeOptions, ch change) (*preview, error) {
	// For a cancellation, force has another meaning.
	forced := ch
	if ch.cancels == "" {
		forced.query += "&force=true"
	}
	if o.force {
		return c.fetchPreview(forced)
	}

	p, err := c.fetchPreview(ch)
	if err != nil {
		return nil, err
	}
	for _, conflict := range p.Plan.Conflicts {
		if !conflict.Replaceable && !conflict.RolledBack {
			return nil, c.blockedError(conflict).withManual(core.Locked)
		}
	}

	// The request is going to be forced, which needs a permission.
	if p.Plan.NeedsForce() {
		return c.fetchPreview(forced)
	}
	return p, nil
}

// blockedError returns the error for a change that conflicts with a deployment. The error normally recommends waiting
// for the deployment. If a health check of the deployment is failing, the deployment may never finish, so the error
// recommends --force first.
func (c *invocation) blockedError(conflict types.Conflict) *Error {
	wait := "Wait for the deployment: " + c.commandf("deployment wait %s", shortID(conflict.Deployment))
	override := "Override it: " + c.commandLine() + " --force"

	// This request fails if the user may not view the deployment. The error then gives the default advice.
	d, err := c.backend.getDeployment(conflict.Deployment, "")
	if err != nil || !hasFailingHealthCheck(d.Diagnosis) {
		return exitErrorf(exitConflict, "%s Nothing was changed.", conflict.Sentence).withHint("%s   %s", wait, override)
	}

	outlook := "The deployment cannot finish while its health check fails."
	if d.Apps > 1 {
		outlook += fmt.Sprintf(" Overriding it affects all of its %d apps.", d.Apps)
	}
	return exitErrorf(exitConflict, "%s Nothing was changed.\n%s\n%s", conflict.Sentence, d.Diagnosis.Sentence, outlook).
		withHint("%s   %s", override, wait)
}

// hasFailingHealthCheck reports whether a diagnosis, which may be nil, is about a health check that has failed.
func hasFailingHealthCheck(d *core.Diagnosis) bool {
	edit := d.FindAdvice(core.AdviceEdit)
	return edit != nil && edit.Value == "healthChecks" && d.HasProblem
}

// restartsSpecs reports whether the change is meant to replace the instances of an app or pod.
func (p *preview) restartsSpecs() bool {
	for _, s := range p.Changes {
		if s.Restart {
			return true
		}
	}
	return false
}

// deletesSpecs reports whether the change deletes an app or pod.
func (p *preview) deletesSpecs() bool {
	for _, s := range p.Changes {
		if s.Change == "remove" {
			return true
		}
	}
	return false
}

// confirmPlan prompts for confirmation if a change stops instances, deletes apps, destroys data or has a serious
// mistake. It reports whether it prompted.
func (c *invocation) confirmPlan(o *changeOptions, ch change, p *preview, objection *types.Objection) (prompted bool, err error) {
	if objection != nil {
		c.printPlan(c.log, p)
		return true, c.confirmMistakes(ch, objection)
	}

	deletesOmittedApps := ch.documents != nil && p.deletesSpecs()
	isIrreversible := ch.irreversible || p.Plan.Destroys > 0 || deletesOmittedApps
	nameToType := ""
	if isIrreversible {
		nameToType = c.nameToType(ch)
	}

	if !o.needsConfirmation(c, nameToType) {
		return false, nil
	}

	// A release that does not fit now replaces its instances as soon as there is room.
	lacksRoom := slices.ContainsFunc(p.Plan.Warnings, func(w types.Warning) bool { return w.Unplaced > 0 })
	mayStopLater := lacksRoom && p.restartsSpecs()
	if nameToType == "" && p.Plan.Stops == 0 && !mayStopLater {
		return false, nil
	}

	c.printPlan(c.log, p)
	return true, o.confirm(c, ch.verb, nameToType)
}

// nameToType returns the name with which the user confirms a dangerous change.
func (c *invocation) nameToType(ch change) string {
	if len(ch.ids) == 1 {
		return string(ch.ids[0])
	}
	return c.clusterName()
}

// needsConfirmation reports whether the user must confirm a change. Without a terminal, only an irreversible change,
// which has a name to type, needs a confirmation.
func (o *confirmation) needsConfirmation(c *invocation, nameToType string) bool {
	if o.yes {
		return false
	}
	return nameToType != "" || c.isInteractive()
}

// confirm prompts the user for confirmation if there is a terminal. For an irreversible change, nameToType is the name
// that the user must type. Without a terminal, an irreversible change requires --yes.
func (o *confirmation) confirm(c *invocation, verb, nameToType string) error {
	if !o.needsConfirmation(c, nameToType) {
		return nil
	}
	if !c.isInteractive() {
		return exitErrorf(exitUsage, "This command requires --yes when there is no terminal. Nothing was changed.").
			withHint("%s: %s --yes", verb, c.commandLine())
	}

	question, accepted := "[y/N]", []string{"y", "Y", "yes"}
	if nameToType != "" {
		question, accepted = "Type "+nameToType+":", []string{nameToType}
	}
	answer, err := c.prompt(fmt.Sprintf("%s in %s? %s", verb, c.clusterName(), question))
	if err == nil && slices.Contains(accepted, answer) {
		return nil
	}

	declined := exitErrorf(exitFailed, "Nothing was changed.").withHint("Try again: %s", c.commandLine())
	if err != nil {
		declined.Code = exitInterrupt
	}
	return declined
}

// deploymentIDOf returns the ID of the deployment that a request started, or "" if it started none.
func deploymentIDOf(res *client.Response) string {
	return cmp.Or(res.Header.Get("Marathon-Deployment-Id"), gjson.GetBytes(res.Body, "deploymentId").Str)
}
