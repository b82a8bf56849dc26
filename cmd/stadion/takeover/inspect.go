package takeover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"stadion/cmd/stadion/takeover/importer"
	"stadion/cmd/stadion/takeover/latch"
	"stadion/core"
	"stadion/core/state"
	"stadion/leader/store"
	"stadion/offers/mesos"
)

// minFailoverTimeout is the lowest value of Marathon's --failover_timeout that leaves enough time to recover from a
// failed takeover.
const minFailoverTimeout = 15 * time.Minute

// errChanged means that Marathon has changed since it was read, so it has to be read again.
var errChanged = errors.New("definitions in Marathon changed during the takeover")

// election is the state of Marathon's leader election, captured before Marathon's API is read.
type election struct {
	fence        fenceRecord
	participants []latch.Participant
}

// inspectElection reads Marathon's leader election and checks that placing a fence in it would stop the Marathon
// described by info.
func inspectElection(l *latch.Latch, u latch.URL, info marathonInfo) (*election, error) {
	if _, err := core.ParseCompatVersion(info.Version); err != nil {
		return nil, rejectf(`%w; use "stadion import" for this Marathon`, err)
	}
	if ha := info.Config.HA; ha != nil && !*ha {
		return nil, rejectf(`Marathon runs with --disable_ha, so it has no leader election and cannot be fenced ` +
			`off; use "stadion import"`)
	}

	address, err := l.Fence()
	if err != nil {
		return nil, err
	}
	if address != "" {
		return nil, rejectf("Marathon has already been taken over by the Stadion server at %s; check that "+
			"--etcd_endpoints and --etcd_prefix are those of that server", address)
	}

	participants, err := l.Participants()
	switch {
	case err != nil:
		return nil, err
	case len(participants) == 0:
		return nil, rejectf("no Marathon takes part in the leader election at %s; pass Marathon's ZooKeeper URL as "+
			"--zk", u)
	case participants[0].Address != info.Leader:
		return nil, fmt.Errorf("the leader is %s according to Marathon, but %s leads in %s; check that --zk is "+
			"Marathon's ZooKeeper URL", info.Leader, participants[0].Address, u)
	}

	if err := l.CheckWritable(); err != nil {
		return nil, err
	}
	fence := fenceRecord{ZooKeeper: u.String(), Scheme: info.forwardingScheme(), Leader: participants[0]}
	for _, p := range participants[1:] {
		if !slices.Contains(fence.members().Addresses, p.Address) { // The node of a Marathon that has crashed outlives its restart.
			fence.Standbys = append(fence.Standbys, p.Address)
		}
	}
	return &election{participants: participants, fence: fence}, nil
}

// checkForwarding returns an error if Marathon's standbys could not forward requests to a server at the given address.
func (e *election) checkForwarding(scheme, address string) error {
	switch {
	case e.fence.Scheme == "https" && scheme != "https":
		return rejectf("Marathon runs with --disable_http and will forward requests over HTTPS; start this server " +
			"with --disable_http, --ssl_cert_file and --ssl_key_file, using a certificate that Marathon trusts")
	case e.fence.Scheme != scheme:
		return rejectf("Marathon will forward requests over plain HTTP; remove --disable_http from this server")
	}

	for _, p := range e.participants {
		if p.Address == address {
			return rejectf("a Marathon server already uses the address %s; change --hostname or the port", address)
		}
		if isLoopback(address) && !isLoopback(p.Address) {
			return rejectf("the Marathon at %s cannot forward requests to %s; set --hostname to a name that "+
				"Marathon's hosts can reach", p.Address, address)
		}
	}
	return nil
}

func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// checkLeaderReachable returns an error if Marathon's leader must be asked to exit but cannot be reached directly.
func (e *election) checkLeaderReachable(ctx context.Context, s Source, version core.CompatVersion) error {
	if exitsWhenFenced(version) {
		return nil
	}
	if err := e.fence.sendToLeader(ctx, s, http.MethodGet); err != nil {
		return fmt.Errorf("the leader of Marathon %s has to be stopped with DELETE /v2/leader, but %s cannot be "+
			"reached directly: %w", version, e.fence.Leader.Address, err)
	}
	return nil
}

// checkMesos returns an error if the master is unreachable or too old, or if it would not let this configuration act
// as Marathon's framework. It does not disturb Marathon.
func checkMesos(ctx context.Context, cfg mesos.Config, frameworkID string) error {
	if _, err := mesos.CheckMaster(ctx, cfg); err != nil {
		return explainMesosError(err)
	}
	if err := mesos.CheckFramework(ctx, cfg, frameworkID); err != nil {
		return explainMesosError(err)
	}
	return nil
}

// explainMesosError adds advice to a failed check of the master. A denial becomes a RejectedError.
func explainMesosError(err error) error {
	if errors.Is(err, mesos.ErrUnauthorized) {
		return rejectf("Stadion could not subscribe to Mesos: %w", err)
	}
	return fmt.Errorf("check --master: %w", err)
}

// exitsWhenFenced reports whether a Marathon leader of this version exits when the fence is placed. Versions before 1.6
// do not notice the fence and keep scheduling.
func exitsWhenFenced(version core.CompatVersion) bool { return version.AtLeast(core.Compat1_6) }

// sendToLeader sends a request for /v2/leader directly to Marathon's leader. Going through a standby would not work,
// because standbys forward requests to Stadion once the fence is in place.
func (f *fenceRecord) sendToLeader(ctx context.Context, s Source, method string) error {
	leader, err := s.newClient(f.Scheme + "://" + f.Leader.Address)
	if err != nil {
		return err
	}
	return leader.Do(ctx, method, "/v2/leader", nil, nil)
}

// marathonSnapshot is the result of reading Marathon once.
type marathonSnapshot struct {
	source   *importer.Source
	state    *state.State
	rows     []state.Write // all rows of state
	report   *importer.Report
	identity Identity
}

func newSnapshot(src *importer.Source, st *state.State, report *importer.Report) *marathonSnapshot {
	return &marathonSnapshot{source: src, state: st, rows: st.Flush(), report: report, identity: identityOf(src, report.Info)}
}

// newFetcher returns a reader of Marathon and of the given Mesos master. The configured principal is used for reservations.
func (s Source) newFetcher(master mesos.Config) (*importer.Fetcher, error) {
	fetcher, err := importer.NewFetcher(importer.Options{
		From:      s.URL,
		CAFile:    s.CAFile,
		TokenFile: s.TokenFile,
		Mesos:     master,
		Principal: master.Framework.Principal,
	})
	if err != nil {
		return nil, RejectedError{err}
	}
	return fetcher, nil
}

// readSnapshot reads Marathon with its history.
func readSnapshot(ctx context.Context, fetcher *importer.Fetcher) (*marathonSnapshot, error) {
	src, err := fetcher.Fetch(ctx)
	if err != nil {
		return nil, fmt.Errorf("read Marathon: %w", err)
	}

	st, report, err := importer.Build(src)
	if err != nil {
		return nil, rejectf("read Marathon: %w", err)
	}
	report.Warnings = append(listRevertWarnings(&st.View), report.Warnings...)
	return newSnapshot(src, st, report), nil
}

// checkSize returns an error if the state cannot be stored.
func (r *marathonSnapshot) checkSize() error {
	if err := store.CheckImported(r.rows); err != nil {
		return rejectf("Marathon's state cannot be stored: %w; delete unused apps, or shorten the largest definitions", err)
	}
	return nil
}

// risks returns an error with one line for each item that the takeover would lose or endanger, or nil if there is none.
// The operator can accept these risks with --takeover_force.
func (r *marathonSnapshot) risks(info marathonInfo) error {
	var shortTimeout error
	if t := info.Config.FailoverTimeout; t != nil && *t < minFailoverTimeout.Seconds() {
		shortTimeout = fmt.Errorf("--failover_timeout is %g seconds in Marathon, so Mesos kills all tasks if the "+
			"takeover is interrupted for longer; restart Marathon with at least %g", *t, minFailoverTimeout.Seconds())
	}

	var unreadMaster error
	if err := r.report.MesosErr; err != nil && !errors.Is(err, mesos.ErrUnauthorized) { // report.Err has the other case.
		unreadMaster = fmt.Errorf("the tasks and the attributes of the agents cannot be read from Mesos: %w", err)
	}
	return errors.Join(unreadMaster, r.report.Err(), shortTimeout)
}
