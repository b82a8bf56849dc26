package server

import (
	"cmp"
	"context"
	"crypto/subtle"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/takeover"
	"stadion/core/format"
	"stadion/leader/election"
	"stadion/leader/store"
	"stadion/marathonapi/types"
)

const (
	localCheckPath   = "/v2/status"
	localCheckHeader = "X-Stadion-Report-Key"
	maxStatusBytes   = 16 << 20
)

// serveLocalChecks sends the leader's status to a caller that presents the key from this server's report, and passes all other
// requests to next. Such a caller has read etcd, which holds more than the status reveals. The key permits nothing else.
func (f *frontend) serveLocalChecks(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != localCheckPath || !f.current.Leading() ||
			subtle.ConstantTimeCompare([]byte(r.Header.Get(localCheckHeader)), []byte(f.health.key)) != 1 {
			next.ServeHTTP(w, r)
			return
		}

		status := f.api.ClusterStatus(r.Context())

		// The caller has no credentials for Vault.
		status.Problems = append(status.Problems, f.health.lastResult().MessagesOf(types.AlertVaultUnavailable)...)
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(status) // An error means that the caller has disconnected.
	})
}

// CheckLocally checks the installation from a server machine of "stadion setup". It needs no login, no running unit and no
// quorum. The cluster is empty if the leader does not respond. Every failure becomes a problem in the result.
//
// The process must run as root, and runs as the server's user afterwards.
func CheckLocally(ctx context.Context, l installation.Layout, m installation.Machine) (types.Installation, types.Cluster) {
	units := l.InspectUnits(ctx, m)
	isHeld := l.Has(installation.TakeoverHoldFile) // The server's user may be unable to read the directory.

	result, cluster, err := checkAsServerUser(ctx, l, m.Host)
	if err != nil {
		result.Problems = append(result.Problems, format.Sentence(err.Error()))
	}

	isResponding := map[string]bool{
		installation.ServerUnit: slices.ContainsFunc(result.Servers, func(s types.ServerStatus) bool {
			return s.Role != types.RoleDown && observedServer{address: s.Address}.host() == m.Host
		}),
		installation.EtcdUnit: slices.ContainsFunc(result.Members, func(s types.MemberStatus) bool {
			return s.Role != types.RoleDown && s.Name == m.Host
		}),
	}

	var causes []string
	disk := installation.DiskProblem(l.Path(installation.EtcdDir), l.Path(installation.BackupDir))
	if disk != "" && len(result.MessagesOf(types.AlertDiskSpaceLow)) == 0 {
		causes = append(causes, disk)
	}

	// Before a takeover and after a revert, the server is not meant to run, so the state of its unit is not a problem.
	isWaiting := isHeld || slices.ContainsFunc(result.Servers, func(s types.ServerStatus) bool { return s.Role == types.RoleWaiting })
	for _, unit := range units {
		if isWaiting && unit.Name == installation.ServerUnit {
			continue
		}
		if !unit.IsActive || !isResponding[unit.Name] {
			causes = append(causes, unit.Problem)
		}
	}

	result.Problems = append(causes, result.Problems...)
	return result, cluster
}

// checkAsServerUser reads the server's settings, gives up root, and then runs the check.
func checkAsServerUser(ctx context.Context, l installation.Layout, host string) (types.Installation, types.Cluster, error) {
	settings, err := l.ServerSettings() // Only root can read the package's file.
	if err != nil {
		return types.Installation{}, types.Cluster{}, err
	}
	if err := installation.BecomeServerUser(); err != nil {
		return types.Installation{}, types.Cluster{}, err
	}

	result, cluster, err := checkFromMachine(ctx, l, settings, host)

	// With an invalid certificate, the server may be unable to publish its report, and this check may be unable to read it.
	files := []string{l.Path(installation.CertificateFile), l.Path(installation.CAFile), settings.Flag("ssl_cert_file"),
		settings.Flag("ssl_ca_file")}
	reported := strings.Join(result.Problems, "\n")
	causes := slices.DeleteFunc(checkCertificateFiles(files, time.Now()), func(p string) bool { return strings.Contains(reported, p) })
	result.Problems = append(causes, result.Problems...)
	return result, cluster, err
}

func checkFromMachine(ctx context.Context, l installation.Layout, settings installation.Environment,
	host string) (_ types.Installation, cluster types.Cluster, _ error) {
	etcdTLS, err := l.ClientTLS()
	if err != nil {
		return types.Installation{}, cluster, err
	}
	h, err := newLocalCheck(l, settings, host, etcdTLS)
	if err != nil {
		return types.Installation{}, cluster, err
	}
	defer h.client.Close()

	seen := h.observe(ctx)
	if seen.membersErr != nil {
		seen.observePeerPorts(ctx, l.ServerEndpoints(), etcdTLS)
	}

	seen.awaitsTakeover = l.Has(installation.TakeoverHoldFile) || (election.HasQuorum(seen.members) && h.isHandedBack(ctx, l))
	if seen.awaitsTakeover {
		return seen.diagnose(), cluster, nil // There is no leader that could check the engines.
	}

	if election.HasQuorum(seen.members) {
		candidates, _ := election.ReadFromAnyMember(ctx, h.client, healthTimeout, h.election.Candidates)
		if len(candidates) > 0 {
			seen.leader = candidates[0]
		}
	}

	err = errors.New("no leader responds")
	if slices.ContainsFunc(seen.members, seen.isUnchecked) {
		err = errors.New("this machine cannot contact the leader")
	}
	for _, s := range seen.servers {
		if s.address == seen.leader && s.err == nil && s.report != nil {
			cluster, err = h.readLeaderStatus(ctx, s)
		}
	}
	if err != nil {
		err = fmt.Errorf("the engines and gateways were not checked: %w", err)
	}

	result := seen.diagnose()
	result.Problems = append(h.retirementProblems(ctx), result.Problems...)
	return result, cluster, err
}

// isHandedBack reports whether a revert or a cancellation has left Marathon in charge, and no new takeover has been started. It
// returns false if etcd does not respond, which the check of the members reports.
func (h *healthCheck) isHandedBack(ctx context.Context, l installation.Layout) bool {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()

	// A revert sets the first fact when it removes the fence, and the second when it has finished.
	awaitsTakeover, err := (&installation.Cluster{Etcd: h.client, Layout: l}).AwaitsTakeover(ctx)
	if err != nil || !awaitsTakeover {
		return false
	}
	isReverted, _ := takeover.IsAbsentOrReverted(ctx, h.newStore())
	return isReverted
}

func (h *healthCheck) newStore() *store.Store {
	return store.New(h.client, store.Fence{}, store.Options{Prefix: h.opts.Store.Prefix})
}

// retirementProblems names the machines on which Marathon may have been stopped without a server taking its address.
func (h *healthCheck) retirementProblems(ctx context.Context) (problems []string) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()

	// The check of the members reports an outage of etcd.
	hosts, _ := takeover.ListUnfinishedRetirements(ctx, h.newStore())
	for _, host := range hosts {
		problems = append(problems, "Marathon's retirement has not finished on "+host+", so Marathon's address there may be unserved. "+
			`If "sudo stadion takeover retire" was interrupted, run it again.`)
	}
	return problems
}

// newLocalCheck returns a check that connects as this machine's server does. It reads single settings instead of parsing all
// flags, because an invalid flag may be the reason why the server has exited.
func newLocalCheck(l installation.Layout, settings installation.Environment, host string, etcdTLS *tls.Config) (*healthCheck, error) {
	cert := settings.Flag("ssl_cert_file")
	apiTLS, err := leaderTLS(cert, cmp.Or(settings.Flag("ssl_key_file"), cert), settings.Flag("ssl_ca_file"),
		strings.EqualFold(settings.Flag("leader_proxy_ssl_ignore_hostname"), "true"))
	if err != nil {
		return nil, err
	}

	listeners := &Listeners{scheme: "http", leaderTLS: func() *tls.Config { return apiTLS }}
	if strings.EqualFold(settings.Flag("http"), "false") {
		listeners.scheme = "https"
	}

	endpoints, _, _ := l.Endpoints() // NewClient rejects an empty list.
	client, err := election.NewClient(endpoints, etcdTLS)
	if err != nil {
		return nil, fmt.Errorf("connect to the members in %s: %w", installation.EndpointsFile, err)
	}

	prefix := settings.EtcdPrefix()
	return &healthCheck{
		opts:      Options{Hostname: host, Store: Store{Prefix: prefix}},
		client:    client,
		listeners: listeners,
		election:  election.New(client, election.Options{Prefix: prefix}),
	}, nil
}

// observePeerPorts finds the running members when none serves clients. A member that starts without a quorum responds only on
// its peer port.
func (o *observations) observePeerPorts(ctx context.Context, endpoints []installation.Endpoint, config *tls.Config) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()

	errs := make([]error, len(endpoints))
	var probes sync.WaitGroup
	for n, e := range endpoints {
		probes.Go(func() {
			response, err := sendDirectly(ctx, config, http.MethodGet, e.PeerURL()+"/version", nil)
			errs[n] = err
			if err == nil {
				_ = response.Body.Close()
			}
		})
	}
	probes.Wait()

	o.membersErr = nil
	for n, e := range endpoints {
		member := election.Member{ID: uint64(n + 1), Name: e.Host, ClientURL: e.ClientURL()}
		if errs[n] == nil {
			member.Status = &clientv3.StatusResponse{}
		} else if errors.Is(errs[n], syscall.ECONNREFUSED) {
			o.upHosts = append(o.upHosts, e.Host)
		}
		o.members = append(o.members, member)
	}
}

func (h *healthCheck) readLeaderStatus(ctx context.Context, s observedServer) (cluster types.Cluster, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*healthTimeout)
	defer cancel()

	response, err := sendDirectly(ctx, h.listeners.leaderTLS(), http.MethodGet, h.urlOf(s)+localCheckPath,
		http.Header{localCheckHeader: {s.report.Key}})
	if err != nil {
		return cluster, err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return cluster, fmt.Errorf("%s is not serving as the leader yet; repeat the command in a few seconds", s.address)
	}
	err = json.NewDecoder(io.LimitReader(response.Body, maxStatusBytes)).Decode(&cluster)
	return cluster, err
}
