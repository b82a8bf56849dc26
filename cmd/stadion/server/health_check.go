package server

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/cmd/stadion/installation"
	"stadion/leader"
	"stadion/marathonapi/types"
)

const (
	// healthTimeout is the time that a server, an etcd member or Vault may take to respond to the health check.
	healthTimeout = 2 * time.Second
	// healthCacheTime is how long a result is reused, which limits the load that callers can cause.
	healthCacheTime = 500 * time.Millisecond
)

// healthCheck checks the whole installation from this server. It needs neither a leader nor a quorum in etcd.
type healthCheck struct {
	opts         Options
	identity     string
	client       *clientv3.Client
	listeners    *Listeners
	election     *leader.Election
	backups      *backupScheduler
	settings     map[string]string
	credentials  func() string // returns the digest of --http_credentials
	invalidFiles atomic.Int64  // number of watched files whose new contents are invalid

	mu        sync.Mutex // held during a check
	result    types.Installation
	checkedAt time.Time
}

func newHealthCheck(o Options, identity string, client *clientv3.Client, l *Listeners, e *leader.Election,
	backups *backupScheduler) *healthCheck {
	return &healthCheck{opts: o, identity: identity, client: client, listeners: l, election: e, backups: backups,
		settings:    digestSettings(o.API.Flags),
		credentials: sync.OnceValue(func() string { return digestCredentials(o.Access.Credentials) })}
}

// observations holds the inputs of the diagnosis.
type observations struct {
	hostname   string // of the server that observes
	leader     string // empty if there is none
	servers    []observedServer
	members    []leader.Member
	membersErr error
	vaultErr   error
	machines   []installation.Record // empty unless "stadion setup" has created the cluster
	now        time.Time
}

type observedServer struct {
	address string
	report  *serverReport // nil if the server has published none, for example because it is older
	err     error         // why the server did not respond
	offset  time.Duration // the server's clock minus the local clock
	latency time.Duration // duration of the request that measured the offset
}

// check returns the status of the servers and the etcd members, and their problems.
func (h *healthCheck) check(ctx context.Context) types.Installation {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.checkedAt) < healthCacheTime {
		return h.result
	}
	ctx = context.WithoutCancel(ctx) // Other callers share the result.
	seen := observations{hostname: h.opts.Hostname, now: time.Now()}
	var checks sync.WaitGroup
	checks.Go(func() { seen.servers = h.observeServers(ctx) })
	checks.Go(func() { seen.members, seen.membersErr = leader.ReadMembers(ctx, h.client, healthTimeout) })
	checks.Go(func() {
		recordsCtx, cancel := context.WithTimeout(ctx, healthTimeout)
		defer cancel()
		// The check of the members reports an outage of etcd.
		seen.machines, _ = (&installation.Cluster{Etcd: h.client}).Records(recordsCtx)
	})
	if h.opts.Secrets.Vault != nil {
		checks.Go(func() {
			vaultCtx, cancel := context.WithTimeout(ctx, healthTimeout)
			defer cancel()
			seen.vaultErr = h.opts.Secrets.Vault.Check(vaultCtx)
		})
	}
	checks.Wait()
	seen.leader, _ = h.election.Current()
	h.result = seen.diagnose()
	h.checkedAt = time.Now()
	return h.result
}

// observeServers returns the servers that have published a report or take part in the election, sorted by address.
func (h *healthCheck) observeServers(ctx context.Context) []observedServer {
	reports := h.readReports(ctx)
	reports[h.identity] = new(h.ownReport(time.Now()))
	addresses := slices.Sorted(maps.Keys(reports))
	servers := make([]observedServer, len(addresses))
	var probes sync.WaitGroup
	for n, address := range addresses {
		servers[n] = observedServer{address: address, report: reports[address]}
		if address != h.identity {
			probes.Go(func() { h.probe(ctx, &servers[n]) })
		}
	}
	probes.Wait()
	return servers
}

// readReports returns the reports by address, with a nil entry for each candidate that has none. The map is empty if no
// etcd member responds, which the check of the members reports.
func (h *healthCheck) readReports(ctx context.Context) map[string]*serverReport {
	reports := make(map[string]*serverReport)
	candidates, _ := leader.ReadFromAnyMember(ctx, h.client, healthTimeout, h.election.LastKnownCandidates)
	for _, address := range candidates {
		reports[address] = nil
	}
	dir := leader.ReportsDir(h.opts.Store.Prefix)
	stored, err := leader.ReadFromAnyMember(ctx, h.client, healthTimeout, func(ctx context.Context) (*clientv3.GetResponse, error) {
		return h.client.Get(ctx, dir, clientv3.WithPrefix(), clientv3.WithSerializable())
	})
	if err != nil {
		return reports
	}
	for _, kv := range stored.Kvs {
		report := new(serverReport)
		if json.Unmarshal(kv.Value, report) == nil {
			reports[strings.TrimPrefix(string(kv.Key), dir)] = report
		}
	}
	return reports
}

// probe records whether a server responds, and the offset of its clock. Any status counts as a response, so the request
// needs no credentials.
func (h *healthCheck) probe(ctx context.Context, s *observedServer) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, h.listeners.scheme+"://"+s.address+"/ping", nil)
	if err != nil {
		s.err = err
		return
	}
	transport := &http.Transport{TLSClientConfig: h.listeners.leaderTLS().Clone(), DisableKeepAlives: true}
	start := time.Now()
	response, err := transport.RoundTrip(request)
	if err != nil {
		s.err = err
		return
	}
	_ = response.Body.Close()
	s.latency = time.Since(start)
	remote, err := http.ParseTime(response.Header.Get("Date"))
	if err == nil {
		// The header is rounded down to a second.
		s.offset = remote.Add(time.Second / 2).Sub(start.Add(s.latency / 2))
	}
}
