package election

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/embed"

	"stadion/leader/store/etcdtest"
)

const longLease = 60 * time.Second // longer than any test waits

// A dead leader is replaced long before its lease expires.
func TestEarlyTakeOver(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t).Client(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	first := campaign(t, New(c, Options{TTL: longLease}), l.Addr().String())
	probe, reached := signalingProbe()
	won, _ := run(etcdtest.Context(t), New(c, Options{TTL: longLease, Probe: probe}), "b:1")
	<-reached
	select {
	case <-won:
		t.Fatal("the candidate took over from a running process")
	case <-time.After(5 * probeInterval):
	}
	began := time.Now()
	_ = l.Close()
	second := <-won
	if d := time.Since(began); d > longLease/2 {
		t.Errorf("took %v, as if the lease had been waited for", d)
	}
	awaitTermEnd(t, first) // the old leader was only cut off, and learns that it lost the leadership
	if second.Rev <= first.Rev {
		t.Errorf("term %d after %d", second.Rev, first.Rev)
	}
}

// Inconclusive probes cause no takeover. Examples are an address that was never reachable, a silent host, and a single
// refused connection.
func TestNoTakeOverWithoutProof(t *testing.T) {
	for name, answer := range map[string]func(n int64) error{
		"never reached":                      func(int64) error { return syscall.ECONNREFUSED },
		"another process from the beginning": func(int64) error { return ErrDifferentProcess },
		"another process now and then": func(n int64) error {
			if n%maxFailedProbes == 0 {
				return nil
			}
			return ErrDifferentProcess
		},
		"silent": func(n int64) error {
			if n == 1 {
				return nil
			}
			return context.DeadlineExceeded
		},
		"a single refusal at a time": func(n int64) error {
			if n%2 == 1 {
				return nil
			}
			return syscall.ECONNREFUSED
		},
		"refused now and then": func(n int64) error {
			if n%maxFailedProbes == 0 {
				return nil
			}
			return syscall.ECONNREFUSED
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := etcdtest.Start(t).Client(t)
			first := campaign(t, New(c, Options{TTL: longLease}), "a:1")
			var n atomic.Int64
			enough := make(chan struct{})
			won, _ := run(etcdtest.Context(t), New(c,
				Options{TTL: longLease, Probe: func(context.Context, string, string) error {
					k := n.Add(1)
					if k == 4*maxFailedProbes {
						close(enough)
					}
					return answer(k)
				}}), "b:1")
			select {
			case <-enough:
			case <-won:
				t.Error("the candidate took over, want it to keep waiting")
			case <-first.Lost():
				t.Error("the leader was disturbed")
			}
		})
	}
}

// A takeover deletes only the key that was probed, not a key that has replaced it.
func TestTakeOverLeavesOtherKeys(t *testing.T) { // R8
	c := etcdtest.Start(t).Client(t)
	ctx := etcdtest.Context(t)
	e := New(c, Options{TTL: longLease, Probe: func() func(context.Context, string, string) error {
		n := 0
		return func(context.Context, string, string) error {
			if n++; n == 1 {
				return nil
			}
			return syscall.ECONNREFUSED
		}
	}()})
	key := e.dir + "1"
	put := func() {
		if _, err := c.Put(ctx, key, "a:1"); err != nil {
			t.Fatal(err)
		}
	}
	put()
	before, err := c.Get(ctx, key)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Delete(ctx, key); err != nil {
		t.Fatal(err)
	}
	put()
	e.removePredecessorWhenDead(ctx, before.Kvs[0])
	if ctx.Err() != nil {
		t.Fatal("timed out before the takeover completed")
	}
	awaitCandidates(t, c, 1)
}

// TestEtcdRollbackIsDetected checks the detection of an etcd that returns with old data, and of a different cluster at the same
// address.
func TestEtcdRollbackIsDetected(t *testing.T) { // F12
	t.Parallel()
	base := t.TempDir()
	at := func() url.URL { return url.URL{Scheme: "http", Host: fmt.Sprint("127.0.0.1:", etcdtest.FreePort(t))} }
	client, peer := at(), at()
	start := func(dir string) *etcdtest.Server {
		return etcdtest.Start(t, func(c *embed.Config) {
			c.Dir = filepath.Join(base, dir)
			c.ListenClientUrls, c.AdvertiseClientUrls = []url.URL{client}, []url.URL{client}
			c.ListenPeerUrls, c.AdvertisePeerUrls = []url.URL{peer}, []url.URL{peer}
			c.InitialCluster = c.InitialClusterFromName(c.Name)
		})
	}
	live := start("live")
	c := live.Client(t)
	ctx := etcdtest.Context(t)
	put := func() {
		if _, err := c.Put(ctx, "/marathon/v1/x", "x"); err != nil {
			t.Fatal(err)
		}
	}
	put()
	live.Stop()
	if err := os.CopyFS(filepath.Join(base, "old"), os.DirFS(filepath.Join(base, "live"))); err != nil {
		t.Fatal(err)
	}
	live = start("live")
	for range 10 {
		put()
	}
	e := New(c, Options{TTL: 2 * time.Second})
	watching, cancel := context.WithCancel(context.Background())
	defer cancel()
	go e.Observe(watching)
	term := campaign(t, e, "a:1")
	live.Stop()
	start("old")
	awaitTermEnd(t, term)
	for e.RolledBack() == nil {
		if ctx.Err() != nil {
			t.Fatal("not noticed")
		}
		time.Sleep(time.Millisecond)
	}
	if _, err := e.Campaign(ctx, "a:1"); !errors.Is(err, ErrRolledBack) {
		t.Errorf("second Campaign() = %v, want ErrRolledBack", err)
	}

	w := watermark{rolledBack: make(chan struct{})}
	if err := w.observe(header(1, 5), w.current()); err != nil {
		t.Error(err)
	}
	if err := w.observe(header(1, 3), 3); err != nil {
		t.Errorf("two reads at once that arrive in the other order: %v", err)
	}
	if err := w.observe(header(2, 9), w.current()); !errors.Is(err, ErrRolledBack) {
		t.Errorf("another cluster: %v", err)
	}
}

func header(cluster uint64, revision int64) *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: cluster, Revision: revision}
}
