package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"stadion/cmd/stadion/cli/waiting"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/types"
)

// applyVerb applies an action, such as "restart" or "scale", to the named apps, pods and groups. The verb and value
// arguments are those of types.Change. The label argument describes the action in the confirmation prompt.
func (c *invocation) applyVerb(o *changeOptions, label, verb, value string, names []string) (err error) {
	ch := change{verb: label, irreversible: verb == "delete", isRestart: verb == "restart"}
	existing := c.findExisting(names)
	for _, name := range names {
		if id, exists := existing[name]; exists {
			ch.ids = append(ch.ids, id)
			continue
		}

		d, err := c.resolveExact(name)
		restoresDeleted := verb == "rollback" && d != nil && d.Deleted != nil
		if err != nil && !restoresDeleted {
			return err
		}
		ch.ids = append(ch.ids, d.ID)
	}

	ch.request = changeRequest(types.Change{Verb: verb, Value: value, IDs: toStrings(ch.ids)})
	return c.applyChange(o, ch)
}

// findExisting looks up several names in one request, and returns the IDs of the existing apps, pods and groups by name. It omits a
// name after any error, which resolveExact then explains.
func (c *invocation) findExisting(names []string) map[string]core.PathID {
	if len(names) < 2 {
		return nil
	}

	ids := map[string]core.PathID{}
	for _, name := range names {
		if id, err := parseID(name); err == nil {
			ids[name] = id
		}
	}

	states, err := c.backend.getBriefStates(slices.Collect(maps.Values(ids)))
	maps.DeleteFunc(ids, func(_ string, id core.PathID) bool { return err != nil || states[id].Detail.Kind == types.KindNone })
	return ids
}

func (c *invocation) restart(o *releaseOptions, args []string) error {
	return c.applyVerb(&o.changeOptions, "Restart", "restart", "", args)
}

type deleteOptions struct{ changeOptions }

func (o *deleteOptions) addFlags(f *pflag.FlagSet) {
	o.changeOptions.addFlags(f)
	f.Lookup("force").Usage = "Override a running deployment of the apps, stop the active runs of a job, or delete a job that " +
		"other teams depend on"
}

// delete implements "stadion delete". It checks all jobs before it deletes anything.
func (c *invocation) delete(o *deleteOptions, args []string) error {
	var apps []string
	var jobs []core.JobKey
	for _, ref := range args {
		key, err := c.resolveJob(ref)
		switch {
		case err != nil:
			return err
		case key == "":
			apps = append(apps, ref)
		case !slices.Contains(jobs, key):
			jobs = append(jobs, key)
		}
	}

	apps, err := c.skipDeleted(o, apps)
	if err != nil {
		return err
	}

	// The server deletes the jobs of a group together with its apps.
	jobsOfGroups, err := c.jobsOfGroups(apps)
	if err != nil {
		return err
	}
	jobs = slices.DeleteFunc(jobs, func(key core.JobKey) bool {
		return slices.ContainsFunc(jobsOfGroups, func(job types.JobSummary) bool { return job.Key() == key })
	})

	var summaries []types.JobSummary
	for _, key := range jobs {
		_, job, err := c.findJob(string(key), 1)
		if err != nil {
			return err
		}
		summaries = append(summaries, job.JobSummary)
	}
	for _, job := range slices.Concat(summaries, jobsOfGroups) {
		if job.Active > 0 && !o.force {
			return exitErrorf(exitConflict, "%s has %s. Nothing was changed.", job.ID, format.Count(job.Active, "active run")).
				withHint("Stop the runs and delete the job: %s --force", c.commandLine())
		}
	}

	if len(apps) > 0 {
		if err := c.applyVerb(&o.changeOptions, "Delete", "delete", "", apps); err != nil {
			return err
		}
	}
	for _, key := range jobs {
		if err := c.deleteJob(o, key); err != nil {
			return err
		}
	}
	return nil
}

// skipDeleted removes the names whose deletion the server has recorded, so that a pipeline can repeat its cleanup. A name that has
// never existed remains, and is reported later, because it may be a typo.
func (c *invocation) skipDeleted(o *deleteOptions, refs []string) (remaining []string, err error) {
	existing := c.findExisting(refs)
	for _, ref := range refs {
		var d *types.StatusDetail
		if _, exists := existing[ref]; !exists {
			d, _ = c.resolveExact(ref)
		}
		if d == nil || d.Kind != types.KindNone || d.Deleted == nil {
			remaining = append(remaining, ref)
			continue
		}

		if o.wait && !o.dryRun {
			if err := c.awaitDeletion(d.ID, c.waitTimeout(o.timeout)); err != nil {
				return nil, err
			}
		}
		c.log.PrintLine("%s: %s was already deleted %s.", c.clusterName(), d.ID, c.formatAge(d.Deleted.At))
	}
	return remaining, nil
}

// awaitDeletion waits until no deployment is stopping the tasks of a deleted app, pod or group. The command that deleted it may have
// been interrupted.
func (c *invocation) awaitDeletion(id core.PathID, timeout time.Duration) error {
	return c.poll(timeout, c.commandLine(), func() (*waiting.Progress, error) {
		var running []struct{ AffectedApps, AffectedPods []core.PathID }
		if err := c.api.Get(c.ctx, "/v2/deployments", &running); err != nil {
			return nil, err
		}

		for _, d := range running {
			affected := slices.Concat(d.AffectedApps, d.AffectedPods)
			if slices.ContainsFunc(affected, func(spec core.PathID) bool { return spec.IsWithin(id) }) {
				return &waiting.Progress{Subject: id, Text: "stopping"}, nil
			}
		}
		return nil, nil
	})
}

// jobsOfGroups returns the jobs in the groups that the arguments name. It skips any other argument.
func (c *invocation) jobsOfGroups(refs []string) (jobs []types.JobSummary, err error) {
	for _, ref := range refs {
		d, err := c.resolveExact(ref)
		if err != nil || d.Kind != types.KindGroup {
			continue
		}

		list, err := c.jobsInGroup(d.ID)
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, list.Jobs...)
	}
	return jobs, nil
}

func (c *invocation) scale(o *changeOptions, args []string) error {
	count := args[len(args)-1]
	if _, err := definitions.ScaledCount(1, count); err != nil && count != types.PreviousCount {
		return exitErrorf(exitUsage, "%w", err)
	}

	label := "Scale"
	if count == "0" {
		label = "Suspend"
	} else if count == types.PreviousCount {
		label = "Resume"
	}
	return c.applyVerb(o, label, "scale", count, args[:len(args)-1])
}

// groupRollback returns the change that undoes a release of a group or job. An empty version selects the latest release.
func groupRollback(id core.PathID, version string) change {
	return change{
		verb:    "Roll back",
		ids:     []core.PathID{id},
		request: changeRequest(types.Change{Verb: "rollback", Value: version, IDs: []string{string(id)}}),

		// The members that the rollback leaves unchanged do not affect its result.
		onAccepted: func(w *changeWatcher, _ []byte) { delete(w.specs, id) },
	}
}

// rollBackGroup undoes a release of a group, or cancels the group's running deployments.
func (c *invocation) rollBackGroup(o *changeOptions, group core.PathID, version string) error {
	ch := groupRollback(group, version)
	if version != "" {
		return c.applyChange(o, ch)
	}

	list, err := c.backend.listDeployments()
	if err != nil {
		return err
	}
	running := slices.DeleteFunc(list.Rows, func(d types.DeploymentStatus) bool {
		isAutomaticRollback := d.Started.With == string(core.ClientServer)
		return d.Ended != 0 || !d.Title.IsWithin(group) || isAutomaticRollback
	})
	if len(running) == 0 || !c.isCancelingEnough(ch, running) {
		return c.applyChange(o, ch)
	}

	for _, d := range running {
		if err := c.rollBackDeployment(o, d.ID); err != nil {
			return err
		}
	}
	return nil
}

// isCancelingEnough reports whether canceling the running deployments of a group should replace the rollback of its release.
// That is the case if they release nothing, as with scaling, or if one of them is the whole release.
func (c *invocation) isCancelingEnough(rollback change, running []types.DeploymentStatus) bool {
	p, err := c.fetchPreview(rollback)
	if err != nil {
		return isNotFound(err)
	}
	if len(p.Plan.Conflicts) == 0 {
		return true
	}
	if len(running) > 1 {
		return false
	}

	var ids []core.PathID
	for _, s := range p.Changes {
		// A cancellation would stop the new name of an app before the old one is back.
		if s.Change == "create" {
			return false
		}
		ids = append(ids, s.ID)
	}

	states, err := c.backend.getBriefStates(ids)
	return err == nil && !slices.ContainsFunc(ids, func(id core.PathID) bool { return states[id].Detail.Deployment != running[0].ID })
}

// rollback implements "stadion rollback". An app or pod takes precedence over a deployment whose ID starts with its name.
func (c *invocation) rollback(o *changeOptions, args []string) error {
	d, _ := c.resolveExact(args[0]) // applyVerb reports the error.
	isUnknownID := d == nil || (d.Kind == types.KindNone && d.Deleted == nil)
	if len(args) == 1 && isUnknownID && isJobKey(args[0]) { // The ID of a deleted job may stand for something else.
		return c.applyChange(o, groupRollback(core.PathID(args[0]), ""))
	}

	if d != nil && d.Kind == types.KindGroup {
		return c.rollBackGroup(o, d.ID, optionalArg(args, 1))
	}

	if d != nil && d.Kind == types.KindNone {
		if key, err := c.resolveJob(args[0]); err == nil && key != "" && c.jobName(key) == string(key.ID()) {
			return c.applyChange(o, groupRollback(key.ID(), optionalArg(args, 1)))
		}
		isDeletedGroupOrJob := d.Deleted != nil && d.Definition == nil && d.Deployment == ""
		if len(args) == 1 && isDeletedGroupOrJob {
			return c.applyChange(o, groupRollback(d.ID, ""))
		}
		if len(args) == 1 && d.Deleted == nil && deploymentRefPattern.MatchString(args[0]) {
			return c.rollBackDeployment(o, args[0])
		}
	}

	err := c.applyVerb(o, "Roll back", "rollback", optionalArg(args, 1), args[:1])
	if !isNotFound(err) {
		return err
	}

	hint := "List its versions: " + c.commandf("history %s", args[0])
	if d != nil && d.Deployment != "" {
		hint += "   Undo its deployment: " + c.commandf("rollback %s", shortID(d.Deployment))
	}
	return toError(err).withHint("%s", hint)
}

// isJobKey reports whether an argument has the form DIALECT/NAME.
func isJobKey(ref string) bool {
	isDialect := slices.Contains([]core.Dialect{core.Metronome, core.Chronos, core.Workflows}, core.JobKey(ref).Dialect())
	return isDialect && strings.Count(ref, "/") == 1
}

func (c *invocation) retry(args []string) error {
	d, err := c.resolveExact(args[0])
	if err != nil {
		return err
	}

	err = c.api.Do(c.ctx, http.MethodDelete, urlPath("/v2/queue", d.ID)+"/delay", nil, nil)
	if isNotFound(err) {
		c.log.PrintLine("No instances of %s are waiting to be launched.", d.ID)
		return nil
	}
	if err != nil {
		return err
	}

	c.suggest("The backoff delay of %s was reset. Check its status: %s", d.ID, c.commandf("why %s", d.ID))
	return nil
}

// resolveAppOrPod returns the current details of an app or pod that is about to be changed. It rejects groups.
func (c *invocation) resolveAppOrPod(name string) (*types.StatusDetail, error) {
	d, err := c.resolveExact(name)
	if err == nil && d.Kind == types.KindGroup {
		return nil, exitErrorf(exitUsage, "%s is a group. Specify an app or pod.", d.ID).
			withHint("List its members: %s", c.commandf("show %s", d.ID))
	}
	return d, err
}

// edit opens a definition in an editor and deploys the result. If the result cannot be deployed, it keeps the temporary
// file so that the user's edits are not lost.
func (c *invocation) edit(o *releaseOptions, args []string) error {
	d, err := c.resolveAppOrPod(args[0])
	if err != nil {
		return err
	}

	if !c.isInteractive() {
		args := string(d.ID) + " FIELD=VALUE"
		if o.force {
			args += " --force"
		}
		return exitErrorf(exitUsage, "--edit requires a terminal.").
			withHint("Change fields without an editor: %s", c.commandf("set %s", args))
	}

	file, err := c.runEditor(d)
	if err != nil || file == "" {
		return err
	}

	err = c.deployEdits(o, d, file)
	if err != nil && !c.isApplied {
		return toError(err).
			withHint("Your edits were saved. Compare: %s   Deploy: %s", c.commandf("deploy %s --diff", format.ShellQuote(file)),
				c.commandf("deploy %s", format.ShellQuote(file)))
	}
	return cmp.Or(err, os.Remove(file))
}

// runEditor returns the name of a temporary file with the edited definition, or "" if the user changed nothing.
func (c *invocation) runEditor(d *types.StatusDetail) (file string, err error) {
	var before bytes.Buffer
	if err := writeJSON(&before, schema.EscapeReferences(d.Definition)); err != nil {
		return "", err
	}
	f, err := os.CreateTemp("", d.ID.Name()+"-*.json")
	if err != nil {
		return "", err
	}

	err = c.fillAndEdit(f, before.Bytes())
	after, _ := os.ReadFile(f.Name())
	if err != nil || bytes.Equal(after, before.Bytes()) {
		c.log.PrintLine("Nothing was changed.")
		return "", cmp.Or(err, os.Remove(f.Name()))
	}
	return f.Name(), nil
}

// fillAndEdit writes contents to f, closes f, and waits while the user edits the file.
func (c *invocation) fillAndEdit(f *os.File, contents []byte) error {
	if _, err := f.Write(contents); err != nil {
		_ = f.Close()
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}

	editor := editorCommand(f.Name())
	editor.Stdin = c.in
	editor.Stdout = c.log.Writer
	editor.Stderr = c.log.Writer
	return editor.Run()
}

// callAPI sends an arbitrary request with the server and credentials of the context.
func (c *invocation) callAPI(args []string) (err error) {
	if strings.HasPrefix(args[0], "/") {
		args = slices.Insert(args, 0, http.MethodGet)
	}
	if !strings.HasPrefix(optionalArg(args, 1), "/") {
		return exitErrorf(exitUsage, "The path must begin with a slash, as in /v2/info.")
	}

	var body any
	if file := optionalArg(args, 2); file != "" {
		if body, err = c.readFile(file); err != nil {
			return err
		}
	}

	res, err := c.api.Send(c.ctx, strings.ToUpper(args[0]), args[1], body)
	switch {
	case err != nil:
		return err
	case res.Err() != nil:
		return res.Err()
	case json.Valid(res.Body):
		return writeJSON(c.out, json.RawMessage(res.Body))
	}
	return c.out.CopyUntrusted(bytes.NewReader(res.Body))
}
