package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"stadion/cmd/stadion/takeover/importer"
	"stadion/cmd/stadion/takeover/latch"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/offers"
	"stadion/offers/mesos"
)

// Rehearsal is the result of reading and checking a Marathon without changing anything.
type Rehearsal struct {
	Info     importer.Info
	Identity Identity
	// RequiresPassword is true if Marathon's API requires credentials.
	RequiresPassword bool
	// ForwardsHTTPS is true if Marathon's standbys reach the leader over HTTPS.
	ForwardsHTTPS bool
	// HasSecretVariables is true if an app has a secret variable, which Marathon passes in process arguments.
	HasSecretVariables bool
	// MarathonLBNote suggests --marathon_lb. It is empty if the cluster shows no sign of marathon-lb.
	MarathonLBNote string
	// ClientNotes says what the clients of Marathon need, which the rehearsal cannot check before a server runs.
	ClientNotes []string
	// ZooKeeper is Marathon's ZooKeeper URL. Its Redacted field is true if Marathon uses credentials.
	ZooKeeper latch.URL
	// IsVerbose makes the print methods list every object and every difference. The caller sets it.
	IsVerbose bool

	snapshot  *marathonSnapshot
	marathon  *client.Client
	master    mesos.Config
	obstacles error   // problems that the operator cannot accept
	risks     error   // losses, which only --takeover_force accepts
	options   Options // set by Verify
	verdict   verdict
}

// Rehearse reads Marathon, Mesos and ZooKeeper, and runs those checks of a takeover that do not depend on the server's
// address and users. The master argument holds the credentials and TLS settings that the server will use. Its address
// and its principal default to those that Marathon reports. Rehearse returns an error only if Marathon cannot be read.
func Rehearse(ctx context.Context, s Source, master mesos.Config) (*Rehearsal, error) {
	marathon, err := s.newClient(s.URL)
	if err != nil {
		return nil, err
	}
	info, err := getInfo(ctx, marathon)
	if err != nil {
		return nil, err
	}

	if master.Master == "" {
		master.Master = cmp.Or(WithoutMasterCredentials(info.Config.Master), info.Config.MesosURL)
		if err := CheckReportedMaster(master.Master); err != nil {
			return nil, err
		}
	}
	master.Framework.Principal = cmp.Or(master.Framework.Principal, info.Config.Principal)
	fetcher, err := s.newFetcher(master)
	if err != nil {
		return nil, err
	}
	snapshot, err := readSnapshot(ctx, fetcher)
	if err != nil {
		return nil, err
	}
	snapshot.report.Warnings = append(listTimingWarnings(snapshot.source), snapshot.report.Warnings...)

	r := &Rehearsal{
		Info:           snapshot.report.Info,
		Identity:       snapshot.identity,
		ForwardsHTTPS:  info.forwardingScheme() == "https",
		MarathonLBNote: suggestMarathonLB(&snapshot.state.View),
		ClientNotes:    listClientNotes(&snapshot.state.View),
		snapshot:       snapshot,
		marathon:       marathon,
		master:         master,
		risks:          snapshot.risks(info),
	}
	for spec := range snapshot.state.SpecsBelow(core.Root) {
		if !spec.IsPod() && len(offers.SecretsByContainer(spec)[0].Variables) > 0 {
			r.HasSecretVariables = true
		}
	}

	r.obstacles = errors.Join(checkMesos(ctx, master, info.FrameworkID), rehearseFence(ctx, s, info), snapshot.checkSize())
	r.ZooKeeper, _ = latch.ParseURL(info.ZooKeeper.URL) // rehearseFence reports an invalid URL
	r.RequiresPassword, err = s.requiresPassword(ctx)
	return r, err
}

// slowRead is the duration of reading Marathon's current state above which ordinary clients can delay a takeover.
const slowRead = 2 * time.Second

// listTimingWarnings describes the reasons why a takeover may not find a long enough pause between two changes.
func listTimingWarnings(src *importer.Source) (warnings []string) {
	if src.ReadDuration > slowRead {
		warnings = append(warnings, "Marathon took "+format.Duration(src.ReadDuration)+" to send its current state; the takeover "+
			"needs several times as long without a change of any definition")
	}
	if len(src.Changed) > 0 {
		warnings = append(warnings, "clients changed "+listChanging(src.Changed)+" during the rehearsal; the takeover waits "+
			"for a pause between their changes")
	}
	return warnings
}

// Verify checks the secrets, the next launch and the health checks of every app, as a server with the given options would on
// this machine. It uses only the options Launch, Accepted and Force. The print methods report the result.
func (r *Rehearsal) Verify(ctx context.Context, o Options) {
	r.options = o
	r.verdict = *r.snapshot.verify(ctx, r.marathon, r.master, o.Launch)
}

// MachineErr returns an error if Verify has found problems that may be specific to this machine and that are not accepted.
func (r *Rehearsal) MachineErr() error {
	sameEverywhere := []string{"plugin", "field", "unsupported", "launch", "setting"}
	open, _ := r.snapshot.findings(&r.verdict, append(sameEverywhere, r.options.Accepted...))
	if r.options.Force {
		return nil
	}
	return findingsError(open)
}

// CheckReportedMaster returns an error if the address of Mesos in a response of Marathon would make root open a file. Marathon may
// not be permitted to read that file, and setup would copy it to all servers.
func CheckReportedMaster(master string) error {
	if os.Geteuid() != 0 || !strings.HasPrefix(master, "file://") {
		return nil
	}
	return rejectf("Marathon reports the address of Mesos as %q, and root opens only a file that you name; pass --master", master)
}

// WithoutMasterCredentials returns a master's address without the user and password. Marathon masks them, and the
// ZooKeeper nodes of Mesos can be read without them.
func WithoutMasterCredentials(master string) string {
	scheme, _, hasScheme := strings.Cut(master, "://")
	at := strings.LastIndexByte(master, '@')
	if !hasScheme || at < 0 {
		return master
	}
	return scheme + "://" + master[at+1:]
}

// rehearseFence returns an error if Marathon could not be fenced off.
func rehearseFence(ctx context.Context, s Source, info marathonInfo) error {
	l, u, err := s.dialLatch(ctx, info.ZooKeeper.URL)
	if err != nil {
		return err
	}
	defer l.Close()

	e, err := inspectElection(l, u, info)
	if err != nil {
		return err
	}
	version, _ := core.ParseCompatVersion(info.Version) // checked by inspectElection
	return e.checkLeaderReachable(ctx, s, version)
}

// maxSummaryLines is the number of entries of each list that a rehearsal prints unless all details are requested.
const maxSummaryLines = 25

// shorten returns the first lines of a list and a line that counts the others. It returns all lines if r.IsVerbose.
func (r *Rehearsal) shorten(lines []string) []string {
	if r.IsVerbose || len(lines) <= maxSummaryLines+1 {
		return lines
	}
	rest := fmt.Sprintf("… and %d more; add --verbose to \"stadion takeover rehearse\" to list them", len(lines)-maxSummaryLines)
	return append(slices.Clone(lines[:maxSummaryLines]), rest)
}

// PrintSummary prints how many objects of each kind are taken over, the running deployments and the warnings. If
// r.IsVerbose, it also prints the outcome for every object.
func (r *Rehearsal) PrintSummary(out io.Writer) {
	report := r.snapshot.report
	var counts []string
	for _, kind := range []importer.Kind{importer.KindGroup, importer.KindApp, importer.KindPod, importer.KindTask,
		importer.KindVolume, importer.KindDeployment} {
		counts = append(counts, format.Count(report.CountKept(kind), string(kind)))
	}
	fmt.Fprintf(out, "The takeover keeps %s.\n", strings.Join(counts, ", "))

	if r.IsVerbose {
		fmt.Fprintln(out)
		r.printItems(out)
	} else {
		fmt.Fprintln(out, "Add --verbose to list them.")
	}

	fmt.Fprintf(out, "\nCompared the next launch of %d of %s with Marathon's tasks, and ran %s from this machine.\n\n",
		r.verdict.launches, format.Count(report.CountKept(importer.KindApp), "app"), format.Count(r.verdict.probes, "health check"))
	r.printSection(out, "Could not verify", r.verdict.unverified.Describe(r.IsVerbose))
	r.printSection(out, "Unreachable tasks", report.Forgotten)

	var deployments []string
	for _, item := range report.Items {
		if item.Kind == importer.KindDeployment && item.Outcome == importer.Kept {
			deployments = append(deployments, item.ID+": "+item.Reason)
		}
	}
	r.printSection(out, "Running deployments", deployments)
	r.printSection(out, "Warnings", report.Warnings)
}

// PrintProblems prints the problems that would stop the takeover, and returns their number.
func (r *Rehearsal) PrintProblems(out io.Writer) int {
	open, accepted := r.snapshot.findings(&r.verdict, r.options.Accepted)
	problems := linesOf(r.obstacles)
	acceptable := append(linesOf(r.risks), open.Describe(r.IsVerbose)...)
	if r.options.Force {
		r.printSection(out, "Accepted with --takeover_force", acceptable)
	} else {
		problems = append(problems, acceptable...)
	}

	r.printSection(out, "Accepted with --takeover_accept", accepted.Describe(r.IsVerbose))
	r.printSection(out, "Problems", problems)
	if len(open) > 0 && !r.options.Force {
		fmt.Fprintf(out, "%s\n\n", acceptAdvice(open))
	}
	return len(problems)
}

// Conclusion returns the last sentences of a rehearsal for which PrintProblems has returned 0.
func (r *Rehearsal) Conclusion() string {
	switch {
	case r.verdict.isIncomplete:
		return `The rehearsal is incomplete, because it could not examine the items under "Could not verify". ` +
			"Nothing else would stop the takeover."
	case len(r.verdict.unverified) > 0:
		return `The rehearsal found no problems in what it examined. "Could not verify" lists the rest.`
	}
	return "The rehearsal found no problems."
}

func linesOf(err error) []string {
	if err == nil {
		return nil
	}
	return strings.Split(err.Error(), "\n")
}

func (r *Rehearsal) printSection(out io.Writer, heading string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(out, "%s (%d):\n  %s\n\n", heading, len(lines), strings.Join(r.shorten(lines), "\n  "))
	}
}

// printItems prints a table with the takeover's outcome for every object.
func (r *Rehearsal) printItems(out io.Writer) {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "KIND\tID\tHOST\tOUTCOME")
	for _, item := range r.snapshot.report.Items {
		outcome := string(item.Outcome)
		if item.Reason != "" {
			outcome += ": " + item.Reason
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", item.Kind, item.ID, item.Host, outcome)
	}
	_ = table.Flush()
}
