package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"stadion/cmd/stadion/cli/contexts"
	"stadion/cmd/stadion/cli/handover"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

type importOptions struct {
	from          string
	dryRun, force bool
}

func (o *importOptions) addFlags(f *pflag.FlagSet) {
	f.StringVar(&o.from, "from", "", "`URL` of Metronome or Chronos, with user:password@ if needed")
	f.BoolVar(&o.dryRun, "dry-run", false, "Check the jobs without importing them")
	f.BoolVar(&o.force, "force", false, "Import a job again if it is paused and has never run in Stadion")
}

// importJobs implements stadion job import.
func (c *invocation) importJobs(o *importOptions, _ []string) error {
	m, err := c.connectOldScheduler("stadion job import", "--from", o.from)
	if err != nil {
		return err
	}
	result, err := m.Import(handover.ImportOptions{DryRun: o.dryRun, Force: o.force})
	if err != nil {
		return err
	}

	// The names are final only now, because a later job can have the ID of an earlier one.
	for _, key := range result.Enabled {
		c.out.PrintLine("%s", format.ShellQuote(c.jobName(key))) // quoted so that xargs can handle names with spaces
	}

	outcome := "imported"
	if o.dryRun {
		outcome = "would be imported"
	}
	c.log.PrintLine("%s: %s %s in a paused state, %d skipped.",
		c.clusterName(), format.Count(result.Imported, "job"), outcome, result.Skipped)

	if result.Rejected > 0 {
		return exitErrorf(exitFailed, "%s could not be imported.", format.Count(result.Rejected, "job")).
			withHint("Fix the jobs in the old scheduler and try again: %s", c.commandf("job import --from URL"))
	}
	if result.Imported > 0 && !o.dryRun {
		c.suggest("The old scheduler still runs the jobs. Hand them over: %s", c.commandf("job handover --from URL"))
	}
	return nil
}

type jobHandoverOptions struct{ from, to string }

func (o *jobHandoverOptions) addFlags(f *pflag.FlagSet) {
	f.StringVar(&o.from, "from", "", "`URL` of the Metronome or Chronos that runs the jobs now")
	f.StringVar(&o.to, "to", "", "`URL` of the Metronome or Chronos to go back to")
}

// handOverJobs implements stadion job handover.
func (c *invocation) handOverJobs(o *jobHandoverOptions, _ []string) error {
	if (o.from == "") == (o.to == "") {
		return exitErrorf(exitUsage, "Specify either --from or --to.")
	}

	flag, move, summary := "--from", handover.Migration.TakeJobs, "%s: took over %s. You can now stop the old scheduler."
	if o.to != "" {
		flag, move, summary = "--to", handover.Migration.ReturnJobs, "%s: returned %s to the old scheduler. Paused jobs stay disabled."
	}

	m, err := c.connectOldScheduler("stadion job handover", flag, o.from+o.to)
	if err != nil {
		return err
	}
	err = m.CheckHandover()
	if unsupported, ok := errors.AsType[*handover.UnsupportedError](err); ok {
		return toError(err).withCommand(unsupported.Advice, "job import --from URL")
	}
	if err != nil {
		return err
	}

	result, err := move(m, c.ctx)
	if err == nil {
		c.log.PrintLine(summary, c.clusterName(), format.Count(result.Moved, "job"))
	}
	if result.Reports > 0 {
		c.log.PrintLine("Check the output of the listed jobs, and start a job manually if its work is missing.")
	}
	if err != nil {
		return toError(err).withHint("The handover is incomplete. Fix the problem and try again: %s",
			c.commandf("job handover %s URL", flag))
	}
	return nil
}

// connectOldScheduler prepares a migration with the scheduler at a URL. It sends only the credentials in that URL, never
// those of the current context. The command and its flag appear in errors.
func (c *invocation) connectOldScheduler(command, flag, address string) (m handover.Migration, _ error) {
	from, err := contexts.ParseEndpoint(address)
	if err != nil {
		return m, exitErrorf(exitUsage, "%s must be the URL of a Metronome or Chronos server.", flag)
	}
	from.CAFile = c.endpoint.CAFile

	api, err := newClient(from)
	if err != nil {
		return m, err
	}
	old, err := handover.Connect(c.ctx, api)
	if err != nil {
		return m, toError(err).
			withHint("The request to the old scheduler failed. Check it and try again: %s %s URL", command, flag)
	}

	workflows, err := getJSON(c.ctx, api, "/v1/workflows")
	if err == nil && workflows.Get("0.steps").Exists() {
		c.log.PrintLine("%s also has workflows, which are not imported. Use a backup to copy them.", from.Server)
	}

	if !old.HasJobs() {
		return m, exitErrorf(exitFailed, "%s has no Metronome or Chronos jobs that you can view.", from.Server)
	}
	return handover.Migration{
		Cluster:       jobCluster{c},
		Old:           old,
		Out:           c.out,
		Log:           c.log,
		Explain:       explainJobFailure,
		ImportCommand: c.commandf("job import --from URL"),
	}, nil
}

// explainJobFailure implements handover.Migration.Explain. An unreachable server and Ctrl-C are fatal.
func explainJobFailure(err error) (message string, isFatal bool) {
	e := toError(err)
	return fmt.Sprint(e.Err), e.Code >= exitNoServer
}

// jobCluster implements handover.Cluster with the connection of a command.
type jobCluster struct{ c *invocation }

func (j jobCluster) Now() core.Timestamp { return j.c.now() }

func (j jobCluster) SentRequests() int64 { return j.c.sentRequests() }

func (j jobCluster) ListJobs() (*types.JobList, error) { return j.c.fetchJobs("") }

func (j jobCluster) FindJob(key core.JobKey) (*types.JobDetail, error) {
	return j.c.fetchJobIfExists(key)
}

func (j jobCluster) ReadDefinition(key core.JobKey) (definition, error) {
	return j.c.fetchJobDefinition(key)
}

func (j jobCluster) SaveJob(d definition, exists bool) error { return j.c.putJob(d, exists, false) }

func (j jobCluster) PreviewJob(d definition, exists bool, previewed map[core.JobKey]bool) error {
	return j.c.putJob(withoutParents(d, previewed), exists, true)
}

func (j jobCluster) Do(method string, key core.JobKey, path string, body, result any) error {
	return j.c.api.Do(j.c.ctx, method, jobPath(key)+path, body, result)
}
