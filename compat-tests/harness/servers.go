package harness

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.uber.org/zap"
)

// Server is a running stadion dev or stadion server, with a client for its API.
type Server struct {
	*Process
	*API
	Dir string // contains the task sandboxes; empty for stadion server
}

// Dev starts stadion dev with one agent and waits until it is ready. When the test finishes, the server and any
// leftover tasks are killed. The given flags override the defaults. The embedded gateway is off, because parallel
// tests would compete for its ports.
//
// If STADION_MESOS is set, Dev starts etcd, that Mesos and stadion server instead.
func Dev(t testing.TB, flags ...string) *Server {
	t.Helper()
	dir := t.TempDir()
	KillLeftovers(t, dir)
	ports := NewPorts(t)
	if isMesosInstalled() {
		p := devOnInstalledMesos(t, dir, ports, flags)
		return &Server{Process: p, API: NewAPI(t, p.Ready()), Dir: dir}
	}
	args := []string{"dev", "--data_dir", filepath.Join(dir, "data"), "--http_address", "127.0.0.1", "--http_port",
		strconv.Itoa(ports.Next(t)),
		"--resources", ports.Resources(), "--gateway_http=", "--gateway_dns="}
	p := Start(t, append(args, flags...)...)
	return &Server{Process: p, API: NewAPI(t, p.Ready()), Dir: dir}
}

// Minimesos calls StartMesos with free ports and the work directory dir. It returns the process and its address in the
// format of --master.
func Minimesos(t testing.TB, dir string, flags ...string) (*Process, string) {
	t.Helper()
	p := StartMesos(t, append(defaultMesosFlags(t, dir), flags...)...)
	return p, strings.TrimPrefix(p.Ready(), "http://")
}

func defaultMesosFlags(t testing.TB, dir string) []string {
	ports := NewPorts(t)
	return []string{"--port", strconv.Itoa(ports.Next(t)), "--work_dir", dir, "--resources", ports.Resources()}
}

// Etcd is an etcd server in this process.
type Etcd struct {
	Endpoint string
	Client   *clientv3.Client
}

// EtcdCluster are the members of an etcd cluster in this process.
type EtcdCluster struct {
	Endpoints []string
	Client    *clientv3.Client
	t         testing.TB
	members   []*embed.Config
	running   []*embed.Etcd
}

const (
	etcdStartTimeout     = 180 * time.Second
	portInUseTimeout     = 30 * time.Second
	portRetryInterval    = 50 * time.Millisecond // retry interval while a port is in use
	etcdTick             = 20                    // milliseconds; a single member can use short timeouts
	etcdElection         = 200                   // milliseconds
	clusterTimeoutFactor = 5                     // factor for both timeouts in a cluster of several members
)

// StartEtcd runs a single etcd member on free ports, with its data in a temporary directory, until the test finishes.
// The member never crashes, so fsync is disabled. On a shared disk, fsync can take seconds.
func StartEtcd(t testing.TB, ports *Ports, configure ...func(*embed.Config)) *Etcd {
	t.Helper()
	e := startEtcdCluster(t, ports, 1, configure...)
	return &Etcd{Endpoint: e.Endpoints[0], Client: e.Client}
}

// StartEtcdCluster runs a cluster of n members.
func StartEtcdCluster(t testing.TB, n int) *EtcdCluster {
	t.Helper()
	return startEtcdCluster(t, NewPorts(t), n)
}

func startEtcdCluster(t testing.TB, ports *Ports, n int, configure ...func(*embed.Config)) *EtcdCluster {
	t.Helper()
	e := &EtcdCluster{t: t, running: make([]*embed.Etcd, n)}
	var initial []string
	for i := range n {
		cfg := embed.NewConfig()
		cfg.Name, cfg.Dir = fmt.Sprintf("member%d", i), t.TempDir()
		nextURL := func() url.URL { return url.URL{Scheme: "http", Host: fmt.Sprintf("127.0.0.1:%d", ports.Next(t))} }
		client, peer := nextURL(), nextURL()
		cfg.ListenClientUrls, cfg.AdvertiseClientUrls = []url.URL{client}, []url.URL{client}
		cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = []url.URL{peer}, []url.URL{peer}
		cfg.TickMs, cfg.ElectionMs = etcdTick, etcdElection
		if n > 1 {
			cfg.TickMs, cfg.ElectionMs = etcdTick*clusterTimeoutFactor, etcdElection*clusterTimeoutFactor
		}
		cfg.LogLevel, cfg.UnsafeNoFsync = "error", true
		cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
		for _, change := range configure {
			change(cfg)
		}
		initial = append(initial, cfg.Name+"="+peer.String())
		e.members, e.Endpoints = append(e.members, cfg), append(e.Endpoints, client.String())
	}
	for i := range e.members {
		e.members[i].InitialCluster = strings.Join(initial, ",")
		NoError(t, e.startMember(i))
	}
	for i := range e.members {
		NoError(t, e.awaitReady(i))
	}
	c, err := clientv3.New(clientv3.Config{Endpoints: e.Endpoints, Logger: zap.NewNop(), DialTimeout: etcdStartTimeout})
	if err != nil {
		t.Fatalf("connect to etcd: %v", err)
	}
	e.Client = c
	t.Cleanup(func() {
		_ = c.Close()
		for i := range e.running {
			e.Stop(i)
		}
	})
	return e
}

// startMember starts a member and retries while its ports are in use. A forked child holds copies of all open sockets until
// it calls exec, so a closed port can stay in use briefly.
func (e *EtcdCluster) startMember(i int) error {
	for began := time.Now(); ; time.Sleep(portRetryInterval) {
		server, err := embed.StartEtcd(e.members[i])
		if err == nil {
			e.running[i] = server
			return nil
		}
		if !errors.Is(err, syscall.EADDRINUSE) || time.Since(began) > portInUseTimeout {
			return fmt.Errorf("start etcd: %w", err)
		}
	}
}

func (e *EtcdCluster) awaitReady(i int) error {
	select {
	case <-e.running[i].Server.ReadyNotify():
		return nil
	case err := <-e.running[i].Err():
		return fmt.Errorf("start etcd: %w", err)
	case <-time.After(etcdStartTimeout):
		return fmt.Errorf("etcd is not ready after %s", etcdStartTimeout)
	}
}

// Stop stops a member and keeps its data.
func (e *EtcdCluster) Stop(i int) {
	if e.running[i] != nil {
		e.running[i].Close()
		e.running[i] = nil
	}
}

// Start restarts a stopped member with its existing data.
func (e *EtcdCluster) Start(i int) error {
	if err := e.startMember(i); err != nil {
		return err
	}
	return e.awaitReady(i)
}

// Replace removes a stopped member from the cluster and adds an empty member in its place. etcd rejects membership
// changes while other members are unhealthy, so Replace retries until ctx is done.
func (e *EtcdCluster) Replace(ctx context.Context, i int) error {
	cfg := e.members[i]
	for {
		others, err := e.replaceMember(ctx, cfg.AdvertisePeerUrls[0].String())
		if err == nil && e.isKnownToAll(cfg.AdvertisePeerUrls[0].String()) {
			cfg.InitialCluster = strings.Join(append(others, cfg.Name+"="+cfg.AdvertisePeerUrls[0].String()), ",")
			break
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
	cfg.Dir, cfg.ClusterState = e.t.TempDir(), embed.ClusterStateFlagExisting
	return e.Start(i)
}

// isKnownToAll reports whether all running members know about a new member. The new member fetches the membership from an
// arbitrary peer and fails to start if that peer is behind.
func (e *EtcdCluster) isKnownToAll(peer string) bool {
	for _, r := range e.running {
		if r == nil {
			continue
		}
		all := r.Server.Cluster().Members()
		if len(all) != len(e.members) || !slices.ContainsFunc(all, func(m *membership.Member) bool {
			return m.PeerURLs[0] == peer && m.Name == ""
		}) {
			return false
		}
	}
	return true
}

// replaceMember removes the member with the given peer URL, adds an unstarted member with the same URL, and returns the other
// members. It is idempotent.
func (e *EtcdCluster) replaceMember(ctx context.Context, peer string) (others []string, err error) {
	all, err := e.Client.MemberList(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the members: %w", err)
	}
	added := false
	for _, m := range all.Members {
		switch {
		case m.PeerURLs[0] != peer:
			others = append(others, m.Name+"="+m.PeerURLs[0])
		case m.Name == "": // the member has not started yet
			added = true
		default:
			if _, err := e.Client.MemberRemove(ctx, m.ID); err != nil {
				return nil, fmt.Errorf("remove a member: %w", err)
			}
		}
	}
	if !added {
		if _, err := e.Client.MemberAdd(ctx, []string{peer}); err != nil {
			return nil, fmt.Errorf("add a member: %w", err)
		}
	}
	return others, nil
}

// MoveLeader transfers etcd's leadership to another running member. It does nothing if there is no leader or no other
// member.
func (e *EtcdCluster) MoveLeader(ctx context.Context) error {
	for _, s := range e.running {
		if s == nil || s.Server.Leader() != s.Server.MemberID() {
			continue
		}
		for _, other := range e.running {
			if other != nil && other != s {
				return s.Server.MoveLeader(ctx, uint64(s.Server.MemberID()), uint64(other.Server.MemberID()))
			}
		}
	}
	return nil
}
