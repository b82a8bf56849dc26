package takeover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"stadion/cmd/stadion/takeover/importer"
	"stadion/core"
	"stadion/leader/secrets"
	"stadion/marathonapi/client"
	"stadion/offers"
	"stadion/offers/mesos"
)

const (
	maxSecretReads = 16               // secrets that are read at the same time
	secretsTimeout = 30 * time.Second // for all secrets together
)

// LaunchSettings holds the settings with which a server launches tasks.
type LaunchSettings struct {
	Offers    offers.Config
	User      string                      // default user of tasks
	Providers map[string]secrets.Provider // by name; one for each provider in Offers.Secrets that the server reads
}

// verdict is the result of checking that Stadion would launch and probe tasks as Marathon does.
type verdict struct {
	findings   importer.Findings // stop the takeover until the operator accepts them
	unverified importer.Findings
	launches   int // number of apps whose launch was compared in full
	probes     int // number of health checks that were run
	// isIncomplete is true if unverified lists more than what Mesos never shows, for example because an agent was unreachable.
	isIncomplete bool
}

// addFailure records that a check could not be made from this machine.
func (v *verdict) addFailure(id core.PathID, format string, args ...any) {
	v.unverified.Add("", id, format, args...)
	v.isIncomplete = true
}

// verify checks the secrets, the next launch and the health checks of every app from this machine. It changes nothing.
func (s *marathonSnapshot) verify(ctx context.Context, marathon *client.Client, master mesos.Config, l LaunchSettings) *verdict {
	var health verdict
	var probing sync.WaitGroup
	checks := s.plannedChecks()
	probing.Go(func() { health.checkHealth(ctx, marathon, checks) })

	v := &verdict{}
	if s.source.Plugins == nil {
		v.addFailure("", "the plugins, because GET /v2/plugins returned 404")
	}

	values := v.checkSecrets(ctx, s, master, l)
	launches, err := mesos.ReadLaunches(ctx, master, s.report.Info.FrameworkID)
	if err != nil {
		v.findings.Add("launch:unknown", "", "no launch could be compared: %v", err)
	} else {
		v.compareLaunches(s, launches, l, values)
	}

	probing.Wait()
	v.findings = append(v.findings, health.findings...)
	v.unverified = append(v.unverified, health.unverified...)
	v.probes = health.probes
	v.isIncomplete = v.isIncomplete || health.isIncomplete || v.launches == 0 && s.report.CountKept(importer.KindApp) > 0
	return v
}

// checkSecrets reports each app and pod that could not start for lack of a secret. It returns the values that it has read.
func (v *verdict) checkSecrets(ctx context.Context, s *marathonSnapshot, master mesos.Config,
	l LaunchSettings) map[offers.SecretSource][]byte {
	policy := l.Offers.Secrets
	users := map[offers.SecretSource][]core.PathID{}
	var sources []offers.SecretSource
	for spec := range s.state.SpecsBelow(core.Root) {
		id := spec.SpecID()
		violations := policy.CheckLaunch(id, spec, true)
		for _, violation := range violations {
			v.findings.Add("secret:"+strings.TrimPrefix(violation.Path, "/"), id, "no new task could start: %s", violation.Errors[0])
		}
		if len(violations) > 0 {
			continue
		}

		if len(policy.FetchedVariables(spec)) > 0 {
			v.findings.Add("secret:download", id, "no new task could start unless its agent can download the secret variables "+
				"from the servers; add --secrets_in_process_arguments to pass them as Marathon does")
		}

		for _, source := range policy.ReadSources(offers.SecretsOf(spec)) {
			if users[source] == nil {
				sources = append(sources, source)
			}
			users[source] = append(users[source], id)
		}
	}

	if len(sources) > 0 && policy.RequiresProtectedMesos() {
		problem := policy.CheckMesos(mesos.ReadAccess(ctx, master))
		if problem != "" {
			v.findings.Add("secret:open-mesos", "", "no new task with a secret could start: %s", problem)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, secretsTimeout)
	defer cancel()
	results := make([]secrets.Value, len(sources))
	errs := make([]error, len(sources))
	var group errgroup.Group
	group.SetLimit(maxSecretReads)
	for n, source := range sources {
		group.Go(func() error {
			results[n], errs[n] = l.Providers[source.Provider].Read(ctx, source.Path, source.Key)
			return nil
		})
	}
	_ = group.Wait() // The errors are in errs.

	values := map[offers.SecretSource][]byte{}
	for n, source := range sources {
		if errs[n] == nil {
			values[source] = results[n].Data
			continue
		}
		for _, id := range users[source] {
			v.findings.Add("secret:"+source.Path, id, "no new task could start until the provider has the secret %s: %v", source, errs[n])
		}
	}
	return values
}

// findings returns all findings about a Marathon, divided by whether a list of accepted names and kinds covers them.
func (s *marathonSnapshot) findings(v *verdict, names []string) (open, accepted importer.Findings) {
	for _, f := range slices.Concat(s.report.Extensions, s.report.Unsupported, v.findings) {
		kind, _, _ := strings.Cut(f.Name, ":")
		if slices.Contains(names, f.Name) || slices.Contains(names, kind) {
			accepted = append(accepted, f)
		} else {
			open = append(open, f)
		}
	}
	return open, accepted
}

// acceptAdvice explains how to accept findings. The list must not be empty.
func acceptAdvice(open importer.Findings) string {
	return fmt.Sprintf("To accept a problem, pass its name in brackets to the servers or to setup, as in --takeover_accept %s. "+
		"After setup, list the names in MARATHON_TAKEOVER_ACCEPT in server.env.", open[0].Name)
}

// findingsError returns an error that lists findings and explains how to accept them, or nil if there are none.
func findingsError(open importer.Findings) error {
	if len(open) == 0 {
		return nil
	}
	return errors.New(strings.Join(append(open.Describe(false), acceptAdvice(open)), "\n"))
}
