/*
Package etcdtest runs a real etcd inside a test, and provides a proxy that can drop etcd's responses. It is for tests
only, and no binary links it.
*/
package etcdtest

import (
	"context"
	"net"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
)

const startTimeout = 2 * time.Minute

// Server is a running etcd member.
type Server struct {
	Endpoint string // host:port
	Etcd     *embed.Etcd
	stop     sync.Once
}

// Stop stops the server before the end of the test.
func (s *Server) Stop() { s.stop.Do(s.Etcd.Close) }

// Start runs etcd in a temporary directory until the test ends. The edit functions may change its configuration.
func Start(t testing.TB, edit ...func(*embed.Config)) *Server {
	t.Helper()
	cfg := newConfig(t)
	for _, f := range edit {
		f(cfg)
	}

	s := launch(t, cfg)
	s.awaitReady(t)
	return s
}

// StartCluster runs an etcd cluster of n members until the test ends.
func StartCluster(t testing.TB, n int, edit func(*embed.Config)) (members []*Server) {
	t.Helper()
	configs, peers := make([]*embed.Config, n), make([]string, n)
	for i := range n {
		configs[i] = newConfig(t)
		configs[i].Name = "member" + strconv.Itoa(i)
		peers[i] = configs[i].InitialClusterFromName(configs[i].Name)
	}

	for _, cfg := range configs {
		cfg.InitialCluster = strings.Join(peers, ",")
		edit(cfg)
		members = append(members, launch(t, cfg))
	}

	for _, s := range members {
		s.awaitReady(t)
	}
	return members
}

func newConfig(t testing.TB) *embed.Config {
	cfg := embed.NewConfig()
	cfg.Dir = t.TempDir()
	cfg.LogLevel = "fatal"
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
	cfg.UnsafeNoFsync = true
	cfg.BcryptCost = 4 // the minimum, to keep tests fast

	// Short timeouts allow short leases, because a lease lasts at least 1.5 election timeouts.
	cfg.TickMs, cfg.ElectionMs = 10, 100

	client, peer := freeURL(t), freeURL(t)
	cfg.ListenClientUrls = []url.URL{client}
	cfg.AdvertiseClientUrls = []url.URL{client}
	cfg.ListenPeerUrls = []url.URL{peer}
	cfg.AdvertisePeerUrls = []url.URL{peer}
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	return cfg
}

func launch(t testing.TB, cfg *embed.Config) *Server {
	t.Helper()
	e, err := embed.StartEtcd(cfg)
	if err != nil {
		t.Fatalf("start etcd: %v", err)
	}
	s := &Server{Etcd: e, Endpoint: cfg.ListenClientUrls[0].Host}
	t.Cleanup(s.Stop)
	return s
}

func (s *Server) awaitReady(t testing.TB) {
	t.Helper()
	select {
	case <-s.Etcd.Server.ReadyNotify():
	case <-time.After(startTimeout):
		t.Fatal("etcd did not start")
	}
}

// Client returns a client that is closed when the test ends. It connects to the server by default. Pass endpoints to
// connect elsewhere, for example to a Proxy.
func (s *Server) Client(t testing.TB, endpoint ...string) *clientv3.Client {
	t.Helper()
	if len(endpoint) == 0 {
		endpoint = []string{s.Endpoint}
	}

	c, err := clientv3.New(clientv3.Config{Endpoints: endpoint, DialTimeout: startTimeout, Logger: zap.NewNop()})
	if err != nil {
		t.Fatalf("create etcd client: %v", err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// Context returns a context that is canceled when the test ends, or after three minutes.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func freeURL(t testing.TB) url.URL {
	return url.URL{Scheme: "http", Host: net.JoinHostPort("127.0.0.1", strconv.Itoa(FreePort(t)))}
}
