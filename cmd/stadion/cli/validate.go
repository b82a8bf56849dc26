package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/types"
)

var validateCommand = command{use: "validate [FILE…]", short: "Check definitions for errors and common mistakes",
	bind: withOptions((*invocation).validate), needs: manualConnect,
	long: `The files contain apps, pods, groups or jobs, in JSON or YAML. Nothing is
changed, and no server is required. Unknown fields cause a warning.

If a Stadion server is reachable, the command also warns about dependencies that
do not exist, apps that fit no agent, and routes and names that nothing serves.

The exit code is 2 if a definition is invalid, or if the server rejects it or
cannot run it. With --strict, it is also 2 if there are warnings.

To check definitions in an editor, print a JSON Schema with --schema. A server
also provides each schema at /v2/schemas/KIND.`}

type validateOptions struct {
	variableOptions
	strict, offline bool
	schemaKind      string
}

func (o *validateOptions) addFlags(f *pflag.FlagSet) {
	o.addVariableFlags(f)
	f.BoolVar(&o.strict, "strict", false, "Fail if there are warnings, such as unknown fields")
	f.BoolVar(&o.offline, "offline", false, "Do not contact a server")
	f.StringVar(&o.schemaKind, "schema", "", "Print the JSON Schema of a `KIND`: "+strings.Join(toStrings(schema.Kinds), ", "))
}

func (c *invocation) printSchema(kind schema.Kind) error {
	text, err := schema.JSONSchema(kind)
	if err != nil {
		return exitErrorf(exitUsage, "%w", err)
	}
	_, err = c.out.Write(text)
	return err
}

// connectTimeout is how long validate waits for a server before it continues without one.
const connectTimeout = 3 * time.Second

func (c *invocation) validate(o *validateOptions, args []string) error {
	if (o.schemaKind == "") == (len(args) == 0) {
		return exitErrorf(exitUsage, "Give either files or --schema.")
	}
	if o.schemaKind != "" {
		return c.printSchema(schema.Kind(o.schemaKind))
	}

	docs, err := c.readWithVariables(o.variableOptions, args)
	if err != nil {
		return err
	}

	var problems []string
	var valid []document
	for _, d := range docs {
		c.warnAboutMistakes(d)
		if err := d.validate(); err != nil {
			problems = append(problems, fmt.Sprintf("%s: %v", d.file, toError(err).Err))
			c.addFindings([]document{d}, d.offlineWarnings())
		} else {
			valid = append(valid, d)
		}
	}

	if err := checkUniqueIDs(docs); err != nil {
		c.warn(strings.Join(args, " "), 0, err.Error())
	}
	valid, rejections, err := c.checkAgainstCluster(o, valid, definedIDs(docs))
	if err != nil {
		return err
	}
	problems = append(problems, rejections...)
	c.printFindings(true)

	if len(valid) == 1 {
		c.out.PrintLine("%s: the %s is valid", valid[0].file, valid[0].title())
	} else if len(valid) > 1 {
		c.out.PrintLine("%d definitions are valid", len(valid))
	}
	if len(problems) > 0 {
		return exitErrorf(exitUsage, "%s", strings.Join(problems, "\n")).withHint("Print an example: stadion init")
	}
	return cmp.Or(c.rejectUnrunnable(), c.enforceStrict(o.strict))
}

// title returns the kind and the ID of a definition, such as "app /shop/web".
func (d document) title() string {
	if d.schemaKind.IsJob() {
		return strings.Replace(string(d.schemaKind), "chronos-", "Chronos ", 1) + " " + d.jobTitle()
	}
	return fmt.Sprint(d.schemaKind, " ", d.ID(core.Root))
}

// jobTitle returns the ID of a job. If the ID does not determine the name, it returns the name as it was written.
func (d document) jobTitle() string {
	key := d.jobKey()
	if core.JobNameOf(key.ID()) != key.Name() {
		return key.Name()
	}
	return string(key.ID())
}

func (d document) mistakes() *schema.Mistakes {
	return schema.FindMistakes(d.schemaKind, d.Map(), d.location)
}

// explain rewrites the details of an API validation error for this document so that they are easier to understand.
func (d document) explain(err error) error {
	rejection, ok := errors.AsType[*core.Error](err)
	if !ok || len(rejection.Details) == 0 {
		return err
	}

	explained := *rejection
	explained.Details = d.mistakes().Explain(rejection.Details)
	if d.schemaKind.IsJob() {
		for n, detail := range explained.Details {
			explained.Details[n].Errors = explainJobViolations(detail.Errors)
		}
	}
	return &explained
}

// validate checks a definition with the server's validation rules. It skips the checks that depend on the server's
// flags or on other apps and jobs.
func (d document) validate() (err error) {
	cfg := d.offlineConfig()
	empty := emptyTree{}
	switch d.schemaKind {
	case schema.App:
		_, err = cfg.CreateApp(d.JSON(), empty)
	case schema.Pod:
		_, err = cfg.CreatePod(d.JSON(), empty)
	case schema.Group:
		err = validateGroup(cfg, d.definition)
	default:
		_, err = jobfile.Decode(d.definition, cfg, core.NewTimestamp(time.Now()))
	}
	return d.explain(err)
}

func validateGroup(cfg *definitions.Config, group definition) error {
	group.Set("version", nil) // A version field would request a rollback.
	change, err := cfg.PutGroup(core.Root, group.JSON(), false, emptyTree{})
	if err != nil {
		return err
	}
	return cfg.CheckChange(emptyTree{}, change)
}

// offlineConfig returns the settings of a server that has all features and allows the document's roles.
func (d document) offlineConfig() *definitions.Config {
	return &definitions.Config{
		MesosRole:          d.assumedRole(),
		DefaultNetworkName: "default",
		Features: map[string]bool{
			definitions.FeatureSecrets:         true,
			definitions.FeatureExternalVolumes: true,
			definitions.FeatureGPUs:            true,
		},
	}
}

// assumedRole guesses the server's --mesos_role for validation without a server. It returns a value that makes the
// roles in the document valid.
func (d document) assumedRole() string {
	assumed := "marathon"
	for _, m := range d.members(core.Root) {
		// A role named after the top-level group is valid with any --mesos_role, so skip it.
		if role := m.Get("role").Str; role != "" {
			if m.id.Parent() == core.Root || role != m.id.TopLevel().Name() {
				return role
			}
			continue
		}

		path := "acceptedResourceRoles"
		if m.Get("scheduling").IsObject() {
			path = "scheduling.placement." + path
		}
		for _, name := range m.List(path) {
			if name.Str != "*" {
				assumed = name.String()
			}
		}
	}
	return assumed
}

// warn prints a warning about a line of a file and counts it for --strict. The line is 0 if it is unknown.
func (c *invocation) warn(file string, line int, message string) {
	c.warnings++
	c.log.PrintLine("warning: %s: %s", filePosition(file, line), message)
}

// filePosition formats a position as in web.json:3. It returns only the file if the line is 0.
func filePosition(file string, line int) string {
	if line == 0 {
		return file
	}
	return file + ":" + strconv.Itoa(line)
}

func (c *invocation) warnAboutMistakes(d document) {
	for _, w := range d.mistakes().Warnings {
		c.warn(d.file, w.Line, w.Message)
	}
}

// enforceStrict prints the collected findings, and returns an error if --strict is set and there were warnings. With --strict,
// the findings of the stored definitions count too, so that the result does not depend on earlier deployments.
func (c *invocation) enforceStrict(isStrict bool) error {
	c.printFindings(isStrict)
	if !isStrict || c.warnings == 0 {
		return nil
	}
	return exitErrorf(exitUsage, "Found %s, and --strict is set. Nothing was changed.", format.Count(c.warnings, "warning")).
		withHint("Fix the definitions and try again: %s", c.commandLine())
}

// checkValueTypes rejects values of the wrong JSON type, such as a number in quotes, because the server's error message for
// such values is misleading. It validates jobs completely.
func (c *invocation) checkValueTypes(all []document) error {
	for _, d := range all {
		if !d.mistakes().HasWrongTypes() && !d.schemaKind.IsJob() {
			continue
		}
		if err := d.validate(); err != nil {
			return exitErrorf(exitUsage, "%s: %s: %w", d.file, d.title(), toError(err).Err).
				withHint("Nothing was changed. Fix the definition and try again: %s", c.commandLine())
		}
	}
	return nil
}

// member is an app, pod or group in a document.
type member struct {
	document
	id   core.PathID
	base core.PathID // path against which its dependencies are resolved
}

// members returns the document's app or pod, or its group with all nested apps and groups.
func (d document) members(base core.PathID) []member {
	id := cmp.Or(d.ID(base), base)

	if d.schemaKind != schema.Group {
		return []member{{d, id, base}}
	}
	all := []member{{d, id, id}}
	for _, kind := range []schema.Kind{schema.App, schema.Group} {
		field := string(kind) + "s"
		for n, item := range d.List(field) {
			location := d.location.At(field, strconv.Itoa(n))
			nested := document{definition: editable.From(item), file: d.file, schemaKind: kind, location: location}
			all = append(all, nested.members(id)...)
		}
	}
	return all
}

// definedIDs returns the IDs of all apps, pods and groups and the keys of all jobs that the documents would create.
func definedIDs(all []document) map[string]bool {
	ids := map[string]bool{}
	for _, d := range all {
		if d.schemaKind.IsJob() {
			ids[string(d.jobKey())] = true
			continue
		}
		for _, m := range d.members(core.Root) {
			for id := m.id; id != core.Root; id = id.Parent() {
				ids[string(id)] = true
			}
		}
	}
	return ids
}

// checkAgainstCluster collects the findings of the table of checks. It returns the documents that the server accepts and can
// run, and a message for each document that it rejects. It does not warn about a missing dependency whose ID is in the defined
// argument, because the files being validated create it. Without a server, it assumes a cluster with default settings.
func (c *invocation) checkAgainstCluster(o *validateOptions, all []document,
	defined map[string]bool) (accepted []document, rejections []string, err error) {
	if len(all) == 0 {
		return nil, nil, nil
	}

	isOnline, err := c.connectIfPossible(o)
	if err != nil {
		return nil, nil, err
	}

	var joint map[core.PathID][]types.Warning
	var jobPlans []types.JobPlan
	var jobsErr error
	if isOnline {
		joint = c.previewTogether(all)
		jobs := slices.DeleteFunc(slices.Clone(all), func(d document) bool { return !d.schemaKind.IsJob() })
		jobPlans, jobsErr = c.backend.planJobs(jobs, defined)
	}

	names := definedNames(all)
	for _, d := range all {
		var warnings []types.Warning
		var err error
		unrunnableBefore := len(c.unrunnable)
		switch {
		case jobsErr != nil && d.schemaKind.IsJob():
			err = jobsErr
		case isOnline && d.schemaKind.IsJob():
			_, err = c.reviewJobPlan(d, jobPlans[0], names)
			jobPlans = jobPlans[1:]
		case joint != nil && d.isAppOrPod():
			warnings = joint[d.ID(core.Root)]
		case isOnline:
			warnings, err = c.fetchWarnings(d)
		default:
			warnings = append(d.dependenciesInsideGroup(), d.offlineWarnings()...)
			c.noteMissingRoles(d)
		}

		if err != nil { // For example, the user may lack the permission for a dry run.
			warnings = slices.DeleteFunc(d.offlineWarnings(), func(w types.Warning) bool { return w.IsNote })
		}
		warnings = slices.DeleteFunc(warnings, func(w types.Warning) bool { return defined[string(w.Dependency)] || names[w.MissingName] })
		c.addFindings([]document{d}, warnings)

		switch {
		case err == nil:
		case c.ctx.Err() != nil:
			return nil, nil, err
		case toError(err).Code == exitUsage:
			rejections = append(rejections, fmt.Sprintf("%s: %s would reject the %s: %v", d.file, c.clusterName(), d.title(),
				toError(d.explain(err)).Err))
			continue
		default:
			c.log.PrintLine("%s: dependencies and agents were not checked. %v", d.file, toError(err).Err)
		}

		if len(c.unrunnable) == unrunnableBefore {
			accepted = append(accepted, d)
		}
	}
	return accepted, rejections, nil
}

func (d document) isAppOrPod() bool { return d.schemaKind == schema.App || d.schemaKind == schema.Pod }

// previewTogether returns the warnings of one dry run for several apps and pods, because a change may be valid only as a whole. It
// returns nil if that fails. The dry runs of the single documents then attribute the errors to their files.
func (c *invocation) previewTogether(all []document) map[core.PathID][]types.Warning {
	specs := slices.DeleteFunc(slices.Clone(all), func(d document) bool { return !d.isAppOrPod() })
	if len(specs) < 2 || checkUniqueIDs(specs) != nil {
		return nil
	}

	ch, err := c.buildDeployChange(specs)
	if err != nil {
		return nil
	}
	p, err := c.fetchPreview(ch)
	if err != nil {
		return nil
	}
	return groupWarnings(p.Plan.Warnings)
}

// connectIfPossible connects to the server unless --offline is set, and reports whether it reached a Stadion server. A
// connection failure is an error only if the user selected the server with a flag.
func (c *invocation) connectIfPossible(o *validateOptions) (isOnline bool, err error) {
	if o.offline {
		return false, nil
	}

	ctx, cancel := context.WithTimeout(c.ctx, connectTimeout)
	defer cancel()
	probe := *c
	probe.ctx = ctx
	err = probe.connect()
	if err == nil {
		return true, c.connect()
	}
	if c.servers.commandArgs() != "" || c.ctx.Err() != nil {
		return false, err
	}

	c.log.PrintLine("Dependencies and agents were not checked, because no Stadion server is available.")
	return false, nil
}

// fetchWarnings returns the warnings from a dry run of deploying a document.
func (c *invocation) fetchWarnings(d document) ([]types.Warning, error) {
	if d.ID(core.Root) == "" { // A group without an ID is valid, but cannot be deployed.
		return append(d.dependenciesInsideGroup(), d.offlineWarnings()...), nil
	}

	ch, err := c.buildDeployChange([]document{d})
	if err != nil {
		return nil, err
	}
	p, err := c.fetchPreview(ch)
	if err != nil {
		return nil, err
	}
	return p.Plan.Warnings, nil
}

// dependenciesInsideGroup returns a missing-dependency warning for every dependency on an ID inside the document's
// group. The caller then drops the warnings for IDs that the documents define.
//
// The remaining warnings are correct whatever the cluster contains, because deploying a group deletes all members that
// the group's definition omits.
func (d document) dependenciesInsideGroup() (warnings []types.Warning) {
	if d.schemaKind != schema.Group {
		return nil
	}

	members := d.members(core.Root)
	for _, m := range members {
		for _, item := range m.List("dependencies") {
			if id, err := core.ParsePath(item.String(), m.base); err == nil && id.IsBelow(members[0].id) {
				warnings = append(warnings, types.MissingDependency(m.id, id))
			}
		}
	}
	return warnings
}
