package cli

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

type deployOptions struct {
	releaseOptions
	variableOptions
	strict, diff bool
	prune        string // the ID of a group; empty to delete nothing
}

func (o *deployOptions) addFlags(f *pflag.FlagSet) {
	o.releaseOptions.addFlags(f)
	o.addVariableFlags(f)
	f.StringVar(&o.prune, "prune", "", "Also delete the apps, pods and jobs in `GROUP` that no file defines")
	f.BoolVar(&o.strict, "strict", false, "Fail if there are warnings, such as unknown fields")
	f.BoolVar(&o.diff, "diff", false, "Only print the differences from the cluster. Exit with 1 if there are any, and with 2 or "+
		"higher if the comparison fails")
}

// deploy implements "stadion deploy".
func (c *invocation) deploy(o *deployOptions, args []string) error {
	if o.diff {
		d, err := c.diffFiles(o, args)
		return c.reportDiff(d, err, "the cluster", "the files")
	}

	r, err := c.readRelease(o, args)
	if err != nil {
		return err
	}
	if err := r.planPruning(); err != nil {
		return err
	}
	if err := r.confirmPruning(); err != nil {
		return err
	}

	if err := r.run(); err != nil || !o.dryRun {
		return err
	}
	return c.rejectUnrunnable()
}

// rejectUnrunnable returns an error if the server has reported definitions that cannot run. Their reasons have been printed.
func (c *invocation) rejectUnrunnable() error {
	if len(c.unrunnable) == 0 {
		return nil
	}
	return exitErrorf(exitUsage, "%s cannot run in %s: %s.", format.Count(len(c.unrunnable), "definition"), c.clusterName(),
		strings.Join(c.unrunnable, ", ")).withHint("Fix the definitions and try again: %s", c.commandLine())
}

// readRelease reads and checks the files, and connects to the server.
func (c *invocation) readRelease(o *deployOptions, files []string) (*release, error) {
	docs, err := c.readWithVariables(o.variableOptions, files)
	if err != nil {
		return nil, err
	}

	for _, d := range docs {
		c.warnAboutMistakes(d)
	}
	if err := c.checkValueTypes(docs); err != nil {
		return nil, err
	}
	if err := checkUniqueIDs(docs); err != nil {
		return nil, err
	}

	if c.api == nil {
		if err := c.connect(); err != nil {
			return nil, err
		}
	}

	r := &release{invocation: c, deployOptions: o}
	var jobs []document
	for _, d := range docs {
		if d.schemaKind.IsJob() {
			jobs = append(jobs, d)
		} else {
			r.apps = append(r.apps, d)
		}
	}
	r.jobFiles = jobrunner.SortJobs(jobs, document.jobKey, func(d document) []core.JobKey { return jobfile.Parents(d.definition) })

	r.change, r.body, err = c.buildRelease(r.apps)
	for _, d := range r.jobFiles {
		r.body.Jobs = append(r.body.Jobs, d.JSON())
	}
	return r, err
}

// checkJobCycles returns an error if jobs in the documents depend on each other. Their separate dry runs would not show that.
func checkJobCycles(docs []document) error {
	var jobs []definition
	for _, d := range docs {
		if d.schemaKind.IsJob() {
			jobs = append(jobs, d.definition)
		}
	}
	return jobfile.CheckCycles(jobs)
}

// checkUniqueIDs returns an error if two documents define the same app, pod, group or job.
func checkUniqueIDs(docs []document) error {
	files := map[string]string{}
	for _, d := range docs {
		id := string(d.ID(core.Root))
		name := id
		if d.schemaKind.IsJob() {
			id, name = string(d.jobKey()), d.jobTitle()
		}
		if first := files[id]; first != "" && id != "" {
			return exitErrorf(exitUsage, "%s is defined in both %s and %s. Remove one of the definitions.", name, first, d.file)
		}
		files[id] = d.file
	}
	return nil
}

// plannedJob is a job that the server has accepted in a dry run.
type plannedJob struct {
	document
	name        string // see types.JobSummary.ID
	exists      bool
	differences []types.Difference // empty if the job is unchanged
	warnings    []types.Warning
}

// isChanged reports whether the job is new or differs from its saved definition.
func (j plannedJob) isChanged() bool { return len(j.differences) > 0 }

// reviewJobPlan collects the findings of a job's dry run, and returns the server's rejection as an error. The names argument is the
// result of definedNames for the same files.
func (c *invocation) reviewJobPlan(d document, plan types.JobPlan, names map[string]bool) (plannedJob, error) {
	field := map[schema.Kind]string{schema.Job: "dependencies", schema.Workflow: "steps", schema.ChronosJob: "parents"}
	for _, parent := range plan.MissingParents {
		c.warn(d.file, d.location.At(field[d.schemaKind]).Line(),
			fmt.Sprintf("%s depends on the job %s, which does not exist", d.jobTitle(), parent.ID()))
	}
	if r := plan.Rejection; r != nil {
		return plannedJob{}, (&client.Response{Status: r.Status, Body: r.Body}).Err()
	}

	warnings := slices.DeleteFunc(plan.Warnings, func(w types.Warning) bool { return names[w.MissingName] })
	c.addFindings([]document{d}, warnings)
	return plannedJob{document: d, name: plan.ID, exists: plan.Exists, differences: plan.Differences, warnings: warnings}, nil
}

// jobError adds a job's file and name to the error with which the server rejected the job.
func (c *invocation) jobError(d document, err error) error {
	e := toError(d.explain(err))
	e.Err = fmt.Errorf("%s: %s: %w", d.file, d.title(), e.Err)
	return e
}

// buildDeployChange returns a single change that deploys apps and pods, or one group.
func (c *invocation) buildDeployChange(docs []document) (change, error) {
	ch, _, err := c.buildRelease(docs)
	return ch, err
}

// buildRelease is like buildDeployChange, and also returns the body of the request, which the caller may extend.
func (c *invocation) buildRelease(docs []document) (ch change, body *types.ReleaseRequest, err error) {
	body = &types.ReleaseRequest{}
	ch = change{verb: "Deploy", documents: docs, isEdit: true}
	ch.request = request{method: http.MethodPost, path: types.ReleasesPath, body: body}
	for _, d := range docs {
		id := d.ID(core.Root)
		if id == "" {
			return ch, body, d.invalidIDError()
		}
		if kindOf(d.definition) == types.KindGroup && len(docs) > 1 {
			return ch, body, exitErrorf(exitUsage, "%s: a group cannot be deployed together with other definitions.", d.file).
				withHint("Deploy the group separately: %s", c.commandf("deploy %s", format.ShellQuote(d.file)))
		}

		d.Set("id", id)
		// A definition saved from the API has a version field, which would request a rollback.
		d.Set("version", nil)
		ch.ids = append(ch.ids, id)
		body.Definitions = append(body.Definitions, d.JSON())
	}

	if len(docs) == 1 && kindOf(docs[0].definition) == types.KindGroup {
		group := []definition{definition(body.Definitions[0])}
		err = keepInstanceCounts(c.backend, group)
		body.Group, body.Definitions = group[0].JSON(), nil
	}
	return ch, body, err
}

// invalidIDError returns the error for a definition whose ID is missing or invalid.
func (d document) invalidIDError() error {
	problem := d.file + ": the definition has no ID"
	if id := d.Get("id").Str; id != "" {
		problem = fmt.Sprintf("%s: the ID %q is not valid", filePosition(d.file, d.location.At("id").Line()), id)
	}
	return exitErrorf(exitUsage, "%s. An ID consists of lowercase letters, digits, hyphens and dots, such as /shop/web.",
		problem).withHint("Print an example: stadion init")
}
