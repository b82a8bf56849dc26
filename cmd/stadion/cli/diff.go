package cli

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"stadion/cmd/stadion/cli/contexts"
	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/types"
)

// secretNamePattern matches the names of the fields whose values are masked when the CLI computes a diff itself. Diffs
// that come from a server have already been masked with the server's configured pattern.
var secretNamePattern = regexp.MustCompile(auth.DefaultMask)

func maskSecrets(fields []types.Field) []types.Field {
	for n, f := range fields {
		fields[n] = specdiff.DisplayField(secretNamePattern, f)
	}
	return fields
}

// formatFieldChange returns the old and the new value of a field, or "" if the field is compared by line.
func formatFieldChange(f types.Field) string {
	if f.From+f.To == "" || len(f.Lines) > 0 {
		return ""
	}
	return cmp.Or(f.From, "(not set)") + " → " + cmp.Or(f.To, "(not set)")
}

func fieldTable(fields []types.Field) *terminal.Table {
	t := &terminal.Table{}
	for _, f := range fields {
		t.AddRow(f.Name, fieldCell{field: f})
	}
	return t
}

// diffTable is like fieldTable for the result of --diff.
func (c *invocation) diffTable(fields []types.Field) *terminal.Table {
	t := &terminal.Table{}
	for _, f := range fields {
		t.AddRow(f.Name, fieldCell{field: f, showsAddedLines: c.commandName() == "deploy"})
	}
	return t
}

// reportDiff prints the result of a comparison, whose two sides have the given labels. Exit code 1 is reserved for
// differences, so errors use 2 or higher.
func (c *invocation) reportDiff(d *types.Diff, err error, labels ...string) error {
	if err == nil {
		d.Rows = append([]types.Difference{}, d.Rows...)
		d.Total = len(d.Rows)
		err = c.printDiff(d, labels)
	}

	switch {
	case err != nil:
		e := c.userError(err)
		e.Code = max(e.Code, exitUsage)
		return e
	case d.Total > 0:
		return &Error{Code: exitFailed}
	}
	return nil
}

func (c *invocation) printDiff(d *types.Diff, labels []string) error {
	if c.output != "" {
		var names []string
		for _, row := range d.Rows {
			names = append(names, string(cmp.Or(row.B, row.A)))
		}
		return c.printResponse(d, names...)
	}

	for _, row := range d.Rows {
		switch {
		case row.B == "":
			c.out.PrintLine("%s is only in %s", row.A, labels[0])
		case row.A == "":
			c.out.PrintLine("%s is only in %s", row.B, labels[1])
		default:
			c.out.PrintLine("%s", strings.Join(slices.Compact([]string{string(row.A), string(row.B)}), " → "))
			c.out.PrintTable(c.diffTable(row.Fields))
		}
	}

	if d.Total == 0 {
		c.log.PrintLine("No differences.")
	} else if d.Same > 0 {
		c.log.PrintLine("No differences in %s.", format.Count(d.Same, "other app"))
	}
	return nil
}

// diffFiles returns the changes that deploying the files would make.
func (c *invocation) diffFiles(o *deployOptions, files []string) (*types.Diff, error) {
	r, err := c.readRelease(o, files)
	if err != nil {
		return nil, err
	}
	p, err := c.fetchPreview(r.change)
	if err != nil {
		return nil, cmp.Or(r.findRejectedJob(err), err)
	}
	jobs, err := r.reviewJobs(p)
	if err != nil {
		return nil, err
	}

	c.addFindings(r.apps, p.Plan.Warnings)
	d := diffApps(p)
	for _, job := range jobs {
		d.Rows = append(d.Rows, job.differences...)
	}

	err = r.planPruning()
	for _, name := range r.obsolete {
		d.Rows = append(d.Rows, types.Difference{A: core.PathID(name)})
	}
	return d, cmp.Or(err, c.enforceStrict(o.strict))
}

// diffApps returns the changes of apps and pods in a preview.
func diffApps(p *preview) *types.Diff {
	d := &types.Diff{}
	for _, s := range p.Changes {
		row := types.Difference{A: s.ID, B: s.ID}
		n := slices.IndexFunc(p.Plan.Differences, func(o types.Difference) bool { return o.A == s.ID })
		switch {
		case n >= 0:
			row = p.Plan.Differences[n]
		case s.Change == "create":
			row.A = ""
		case s.Change == "remove":
			row.B = ""
		case s.Change == "update":
			// The plan includes field values only for its first few apps, so list only the field names for this app.
			row.Fields = []types.Field{{Name: strings.Join(s.Fields, ", ")}}
		default:
			continue
		}
		d.Rows = append(d.Rows, row)
	}
	return d
}

// jobStateField matches the fields of a job's response that are not settings.
var jobStateField = regexp.MustCompile(`^(id|name|successCount|errorCount|errorsSinceLastSuccess|lastSuccess|lastError)$|\.nextRunAt$`)

func (c *invocation) diffIDs(refA, refB string) (*types.Diff, error) {
	left, right := *c, *c
	refA, jobA, errA := left.connectForDiff(refA)
	refB, jobB, errB := right.connectForDiff(refB)
	switch {
	case errA != nil || errB != nil:
		return nil, cmp.Or(errA, errB)
	case (jobA == "") != (jobB == ""):
		return nil, exitErrorf(exitUsage, "Only one of %s and %s is a job. Compare a job with another job.", refA, refB)
	case jobA != "":
		return diffJobs(&left, &right, jobA, jobB)
	}

	rootA, a, err := left.resolveDiffArg(refA)
	if err != nil {
		return nil, err
	}
	rootB, b, err := right.resolveDiffArg(refB)
	if err != nil {
		return nil, err
	}

	d := &types.Diff{}
	d.Rows, d.Same = specdiff.Compare(rootA, a, rootB, b, left.endpoint.Server != right.endpoint.Server)
	for _, row := range d.Rows {
		maskSecrets(row.Fields)
	}
	return d, diffJobsOfGroups(d, &left, &right, rootA, rootB)
}

// diffJobs compares the settings of job A on the left server with those of job B on the right server.
func diffJobs(left, right *invocation, jobA, jobB core.JobKey) (*types.Diff, error) {
	a, errA := left.fetchJobDefinition(jobA)
	b, errB := right.fetchJobDefinition(jobB)
	if err := cmp.Or(errA, errB); err != nil {
		return nil, err
	}

	d := &types.Diff{}
	if fields := diffJobFields(a.JSON(), b.JSON()); len(fields) > 0 {
		d.Rows = []types.Difference{{A: core.PathID(left.jobName(jobA)), B: core.PathID(right.jobName(jobB)), Fields: fields}}
	}
	return d, nil
}

// diffJobFields returns the fields in which the definitions of two jobs differ, apart from their names and counters.
func diffJobFields(a, b []byte) []types.Field {
	return maskSecrets(slices.DeleteFunc(specdiff.DiffFields(a, b), func(f types.Field) bool { return jobStateField.MatchString(f.Name) }))
}

// connectForDiff connects to the server for one side of a comparison, which has the form ID, ID@VERSION, ID@CONTEXT or
// ID@VERSION@CONTEXT. It returns the argument without the context, and the key of the job if the argument names one.
func (c *invocation) connectForDiff(ref string) (string, core.JobKey, error) {
	cfg, err := contexts.ReadConfig()
	if err != nil {
		return "", "", err
	}
	if at := strings.LastIndex(ref, "@"); at >= 0 && slices.Contains(cfg.Names(), ref[at+1:]) {
		c.servers = Connection{context: ref[at+1:]}
		ref = ref[:at]
	}

	if err := c.connect(); err != nil {
		return "", "", err
	}
	key, err := c.resolveJobToRead(ref)
	return ref, key, err
}

// resolveDiffArg resolves ID or ID@VERSION, and returns the ID and the apps and pods at or below it.
func (c *invocation) resolveDiffArg(ref string) (core.PathID, []core.RunSpec, error) {
	d, err := c.resolveExisting(ref)
	if err != nil {
		return "", nil, cmp.Or(c.findUnknownContext(ref), err)
	}
	if d.Kind != types.KindGroup {
		spec, err := decodeSpec(string(d.Definition), d.Kind == types.KindPod)
		return d.ID, []core.RunSpec{spec}, err
	}

	specs, err := c.specsInGroup(d)
	return d.ID, specs, err
}

// findUnknownContext returns an error if the suffix of a group is not a timestamp. A known context has already been removed from
// ref, and groups have no named versions, so the user has mistyped a context.
func (c *invocation) findUnknownContext(ref string) error {
	name, suffix, hasSuffix := strings.Cut(ref, "@")
	if _, err := core.ParseTimestamp(suffix); !hasSuffix || err == nil {
		return nil
	}

	if d, err := c.resolveExisting(name); err == nil && d.Kind == types.KindGroup {
		_, err = new(contexts.Config).Lookup(suffix)
		return err
	}
	return nil
}
