package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/cmd/stadion/installation"
	"stadion/core/dial"
	"stadion/core/periodic"
	"stadion/leader/election"
	"stadion/leader/store"
	"stadion/marathonapi/types"
)

const (
	// healthTimeout is the time that a server, an etcd member or Vault may take to respond to the health check.
	healthTimeout = 2 * time.Second
	// healthCacheTime is how long a result is reused, which limits the load that callers can cause.
	healthCacheTime = 500 * time.Millisecond
	// healthInterval is the time between the checks from which the metrics and alerts are derived.
	healthInterval = 10 * time.Second
)

// healthCheck checks the whole installation from this server. It needs neither a leader nor a quorum in etcd.
type healthCheck struct {
	opts         Options
	identity     string
	client       *clientv3.Client
	listeners    *Listeners
	election     *election.Election
	backups      *backupScheduler
	access       *accessControl
	settings     map[string]string
	credentials  func() string // returns the digest of --http_credentials
	invalidFiles atomic.Int64  // number of watched files whose new contents are invalid
	hasSlowDisk  atomic.Bool   // of the etcd member on this machine

	key string // see serverReport.Key

	// hasMesosUpdate is set if a status update from Mesos has arrived during the current round of probes.
	hasMesosUpdate atomic.Bool

	reach    atomic.Pointer[reachability] // nil while there is no other candidate
	handicap atomic.Pointer[handicap]     // why another server should lead; nil if none is better
	clonedAt atomic.Int64                 // Unix time at which another process was last seen to use this server's identity
	result   atomic.Pointer[types.Installation]

	opinion  atomic.Pointer[secondOpinion] // nil unless this server leads
	usedKeys atomic.Pointer[keySet]        // the keys of the stored secrets; nil unless this server leads

	hasRecordedRedundancy bool // used only by watchReachability

	mu        sync.Mutex // held during a check
	checkedAt time.Time
}

func newHealthCheck(o Options, identity string, client *clientv3.Client, l *Listeners, e *election.Election,
	backups *backupScheduler, access *accessControl) *healthCheck {
	return &healthCheck{
		opts:        o,
		identity:    identity,
		client:      client,
		listeners:   l,
		election:    e,
		backups:     backups,
		access:      access,
		key:         rand.Text(),
		settings:    digestSettings(o.API.Flags),
		credentials: sync.OnceValue(func() string { return digestCredentials(o.Access.Credentials) }),
	}
}

// observations holds the inputs of the diagnosis.
type observations struct {
	hostname   string // of the server that observes
	isInPod    bool   // see Options.IsInPod
	leader     string // empty if there is none
	servers    []observedServer
	members    []election.Member
	membersErr error
	vaultErr   error
	waitErr    error                 // why the installation waits for another one
	machines   []installation.Record // empty unless "stadion setup" has created the cluster
	now        time.Time
	// redundancyKey is the key in etcd that records that the cluster has had several servers, or "" if it never had.
	redundancyKey string
	// awaitsTakeover is true if Marathon is in charge, so that no server is meant to run.
	awaitsTakeover bool
	// upHosts lists the hosts of silent members that accept or refuse connections, which proves that they still exist.
	upHosts []string
	// etcdCertificates lists the problems of the members' certificates. They are checked only while a member is silent.
	etcdCertificates []string
	// endpointErrs holds the errors of the connections that this check has tried, by the URL of the etcd member.
	endpointErrs map[string]error
}

type observedServer struct {
	address  string
	report   *serverReport // nil if the server has published none, for example because it is starting
	err      error         // why the server did not respond
	offset   time.Duration // the server's clock minus the local clock
	latency  time.Duration // duration of the request that measured the offset
	isHostUp bool          // the host has accepted or refused the connection
}

// check returns the status of the servers and the etcd members, and their problems.
func (h *healthCheck) check(ctx context.Context) types.Installation {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.checkedAt) < healthCacheTime {
		return h.lastResult()
	}

	seen := h.observe(context.WithoutCancel(ctx)) // Other callers share the result.
	seen.leader, _ = h.election.Current()
	h.result.Store(new(seen.diagnose()))
	h.checkedAt = time.Now()
	return h.lastResult()
}

// lastResult returns the result of the latest check, which is empty before the first one.
func (h *healthCheck) lastResult() types.Installation {
	return *cmp.Or(h.result.Load(), &types.Installation{})
}

// checkPeriodically keeps lastResult current until ctx is canceled.
func (h *healthCheck) checkPeriodically(ctx context.Context) {
	for {
		if !periodic.Sleep(ctx, healthInterval) {
			return
		}

		h.check(ctx)
	}
}

// observe collects all observations except the leader.
func (h *healthCheck) observe(ctx context.Context) observations {
	seen := observations{hostname: h.opts.Hostname, isInPod: h.opts.IsInPod, now: time.Now()}

	var checks sync.WaitGroup
	checks.Go(func() { seen.servers, seen.redundancyKey = h.observeServers(ctx) })
	checks.Go(func() {
		seen.members, seen.membersErr = election.ReadMembers(ctx, h.client, healthTimeout)
		if seen.membersErr != nil || slices.ContainsFunc(seen.members, func(m election.Member) bool { return m.Status == nil }) {
			seen.observeEndpoints(ctx, h.client.Endpoints())
		}
	})
	checks.Go(func() {
		recordsCtx, cancel := context.WithTimeout(ctx, healthTimeout)
		defer cancel()
		// The check of the members reports an outage of etcd.
		seen.machines, _ = (&installation.Cluster{Etcd: h.client}).Records(recordsCtx)
	})
	checks.Go(func() {
		readCtx, cancel := context.WithTimeout(ctx, healthTimeout)
		defer cancel()
		record, _ := store.New(h.client, store.Fence{}, store.Options{Prefix: h.opts.Store.Prefix}).Generation(readCtx)
		seen.waitErr = record.WaitError()
	})
	if h.opts.Secrets.Vault != nil {
		checks.Go(func() {
			vaultCtx, cancel := context.WithTimeout(ctx, healthTimeout)
			defer cancel()
			seen.vaultErr = h.opts.Secrets.Vault.Check(vaultCtx)
		})
	}

	checks.Wait()
	return seen
}

// observeServers returns the servers that have published a report or take part in the election, sorted by address.
func (h *healthCheck) observeServers(ctx context.Context) (_ []observedServer, redundancyKey string) {
	reports, redundancyKey, _ := h.readReports(ctx)
	if h.identity != "" { // CheckLocally has no identity.
		reports[h.identity] = new(h.ownReport(time.Now()))
	}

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
	return servers, redundancyKey
}

// readReports returns the reports by address, with a nil entry for each candidate that has none. The map is empty if no
// etcd member responds, which the check of the members reports. The second result is observations.redundancyKey. After an
// error, the map holds only the candidates.
func (h *healthCheck) readReports(ctx context.Context) (reports map[string]*serverReport, redundancyKey string, err error) {
	reports = make(map[string]*serverReport)
	candidates, _ := election.ReadFromAnyMember(ctx, h.client, healthTimeout, h.election.LastKnownCandidates)
	for _, address := range candidates {
		reports[address] = nil
	}

	dir := election.ReportsDir(h.opts.Store.Prefix)
	stored, err := election.ReadFromAnyMember(ctx, h.client, healthTimeout, func(ctx context.Context) (*clientv3.GetResponse, error) {
		return h.client.Get(ctx, dir, clientv3.WithPrefix(), clientv3.WithSerializable())
	})
	if err != nil {
		return reports, "", err
	}

	for _, kv := range stored.Kvs {
		report := new(serverReport)
		if string(kv.Key) == h.redundancyKey() {
			redundancyKey = string(kv.Key)
		} else if json.Unmarshal(kv.Value, report) == nil {
			reports[strings.TrimPrefix(string(kv.Key), dir)] = report
		}
	}
	return reports, redundancyKey, nil
}

// probe records whether a server responds, and the offset of its clock. Any status counts as a response, so the request
// needs no credentials.
func (h *healthCheck) probe(ctx context.Context, s *observedServer) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()

	var isHostUp atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) {
		isHostUp.Store(err == nil || errors.Is(err, syscall.ECONNREFUSED))
	}})

	start := time.Now()
	response, err := sendDirectly(ctx, h.listeners.leaderTLS(), http.MethodHead, h.urlOf(*s)+"/ping", nil)
	s.isHostUp = isHostUp.Load()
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

// urlOf returns the URL of a server. Its scheme differs from this server's while the servers are restarted with another setting.
func (h *healthCheck) urlOf(s observedServer) string {
	if s.report != nil && s.report.Scheme != "" {
		return s.report.Scheme + "://" + s.address
	}
	return h.listeners.scheme + "://" + s.address
}

// sendDirectly sends one request to another machine of the cluster, over a new connection.
func sendDirectly(ctx context.Context, config *tls.Config, method, url string, header http.Header) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return nil, err
	}
	maps.Copy(request.Header, header)

	transport := &http.Transport{DialContext: dial.Dialer{}.DialContext, TLSClientConfig: config.Clone(), DisableKeepAlives: true}
	defer transport.CloseIdleConnections() // This cancels a dial or handshake that has outlived the request.
	return transport.RoundTrip(request)
}
