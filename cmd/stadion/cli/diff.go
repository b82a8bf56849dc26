package cli

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/specdiff"
	"stadion/marathonapi/types"
)

// secretNamePattern matches the names of the fields whose values are masked when the CLI computes a diff itself. Diffs
// that come from a server have already been masked with the server's configured pattern.
var secretNamePattern = regexp.MustCompile(auth.DefaultMask)

func maskSecrets(fields []types.Field) []types.Field {
	for n, f := range fields {
		fields[n].From, fields[n].To = specdiff.DisplayValue(secretNamePattern, f.Name, f.From),
			specdiff.DisplayValue(secretNamePattern, f.Name, f.To)
	}
	return fields
}

func formatFieldChange(f types.Field) string {
	if f.From+f.To == "" {
		return ""
	}
	return cmp.Or(f.From, "(not set)") + " → " + cmp.Or(f.To, "(not set)")
}

func fieldTable(fields []types.Field) *table {
	t := &table{}
	for _, f := range fields {
		t.addRow(f.Name, formatFieldChange(f))
	}
	return t
}

// reportDiff prints the result of a comparison, whose two sides have the given labels. Exit code 1 is reserved for
// differences, so errors use 2 or higher.
func (c *invocation) reportDiff(d *types.Diff, err error, labels ...string) error {
	if err != nil {
		e := c.userError(err)
		e.Code = max(e.Code, exitUsage)
		return e
	}
	d.Rows = append([]types.Difference{}, d.Rows...)
	d.Total = len(d.Rows)
	if err := c.printDiff(d, labels); err != nil || d.Total == 0 {
		return err
	}
	return &Error{Code: exitFailed}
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
			c.out.printLine("%s is only in %s", row.A, labels[0])
		case row.A == "":
			c.out.printLine("%s is only in %s", row.B, labels[1])
		default:
			c.out.printLine("%s", strings.Join(slices.Compact([]string{string(row.A), string(row.B)}), " → "))
			c.out.printTable(fieldTable(row.Fields))
		}
	}
	if d.Total == 0 {
		c.log.printLine("No differences.")
	} else if d.Same > 0 {
		c.log.printLine("No differences in %s.", format.Count(d.Same, "other app"))
	}
	return nil
}

// diffFiles returns the changes that deploying the files would make.
func (c *invocation) diffFiles(files []string) (*types.Diff, error) {
	docs, err := c.readDocuments(files)
	if err == nil {
		err = c.connect()
	}
	if err != nil {
		return nil, err
	}
	if _, jobs := splitJobs(docs); len(jobs) > 0 {
		return nil, exitErrorf(exitUsage, "%s defines the %s, and --diff cannot compare jobs.", jobs[0].file, jobs[0].title()).
			withHint("Check the job: stadion deploy %s --dry-run", format.ShellQuote(jobs[0].argument()))
	}
	ch, err := c.buildDeployChange(docs)
	if err != nil {
		return nil, err
	}
	p, err := c.fetchPreview(ch)
	if err != nil {
		return nil, err
	}
	d := &types.Diff{}
	for _, s := range p.Changes {
		row := types.Difference{A: s.ID, B: s.ID}
		switch n := slices.IndexFunc(p.Plan.Differences, func(o types.Difference) bool { return o.A == s.ID }); {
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
	return d, nil
}

func (c *invocation) diffIDs(refA, refB string) (*types.Diff, error) {
	left, right := *c, *c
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
	return d, nil
}

// resolveDiffArg resolves one side of a comparison, which has the form ID, ID@VERSION, ID@CONTEXT or ID@VERSION@CONTEXT. It
// connects to the server that the argument selects, and returns the resolved ID and the apps and pods at or below that
// ID.
func (c *invocation) resolveDiffArg(ref string) (core.PathID, []core.RunSpec, error) {
	cfg, err := readConfig()
	if err != nil {
		return "", nil, err
	}
	if at := strings.LastIndex(ref, "@"); at >= 0 && slices.Contains(cfg.names(), ref[at+1:]) {
		ref, c.servers = ref[:at], Connection{context: ref[at+1:]}
	}
	if err := c.connect(); err != nil {
		return "", nil, err
	}
	d, err := c.resolveExisting(ref)
	if err != nil {
		return "", nil, err
	}
	if d.Kind != types.KindGroup {
		spec, err := decodeSpec(string(d.Definition), d.Kind == types.KindPod)
		return d.ID, []core.RunSpec{spec}, err
	}
	// A known context has already been removed from ref, and groups have no named versions. Any remaining suffix is
	// therefore reported as an unknown context.
	if _, name, hasSuffix := strings.Cut(ref, "@"); hasSuffix {
		_, err := cfg.lookup(name)
		return "", nil, err
	}
	specs, err := Find(c.ctx, c.api, d.ID)
	return d.ID, specs, err
}
