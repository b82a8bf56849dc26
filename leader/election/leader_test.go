package election

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/leader/store/etcdtest"
)

func campaign(t *testing.T, e *Election, identity string) *Term {
	t.Helper()
	term, err := e.Campaign(etcdtest.Context(t), identity)
	if err != nil {
		t.Fatal(err)
	}
	return term
}

// run campaigns in the background.
func run(ctx context.Context, e *Election, identity string) (chan *Term, chan error) {
	won, failed := make(chan *Term, 1), make(chan error, 1)
	go func() {
		term, err := e.Campaign(ctx, identity)
		if err != nil {
			failed <- err
			return
		}
		won <- term
	}()
	return won, failed
}

func awaitCandidates(t *testing.T, c *clientv3.Client, n int) {
	t.Helper()
	ctx := etcdtest.Context(t)
	for {
		resp, err := c.Get(ctx, "/marathon/v1/leader/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err != nil {
			t.Fatal(err)
		}
		if resp.Count == int64(n) {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

func awaitLeader(t *testing.T, e *Election, want string) {
	t.Helper()
	end := time.After(2 * time.Minute)
	for {
		next := e.Changed()
		if got, known := e.Current(); got == want && known == (want != "") {
			return
		}
		select {
		case <-next:
		case <-end:
			got, known := e.Current()
			t.Fatalf("leader is %q (%v), want %q", got, known, want)
		}
	}
}

func expired(t *testing.T, term *Term) {
	t.Helper()
	select {
	case <-term.Expired():
	case <-time.After(2 * time.Minute):
		t.Fatal("the end of the lease was not noticed")
	}
}

func awaitTermEnd(t *testing.T, term *Term) {
	t.Helper()
	select {
	case <-term.Lost():
	case <-time.After(2 * time.Minute):
		t.Fatal("the end of the term was not noticed")
	}
}

func TestHandOver(t *testing.T) { // F6
	t.Parallel()
	srv := etcdtest.Start(t)
	c := srv.Client(t)
	watching, cancel := context.WithCancel(context.Background())
	defer cancel()
	standby := New(srv.Client(t), Options{TTL: longLease})
	go standby.Observe(watching)

	first := campaign(t, New(c, Options{TTL: longLease}), "a:1")
	awaitLeader(t, standby, "a:1")
	won, _ := run(etcdtest.Context(t), standby, "b:1")
	awaitCandidates(t, c, 2)
	select {
	case <-won:
		t.Fatal("two leaders")
	default:
	}
	began := time.Now()
	if err := first.Resign(etcdtest.Context(t)); err != nil {
		t.Fatal(err)
	}
	awaitTermEnd(t, first)
	second := <-won
	if d := time.Since(began); d > longLease/2 {
		t.Errorf("the hand-over took %v, as if the lease had been waited for", d)
	}
	awaitLeader(t, standby, "b:1")
	if second.Rev <= first.Rev || second.Key == first.Key {
		t.Errorf("term %d (%s) after %d (%s)", second.Rev, second.Key, first.Rev, first.Key)
	}
	own, err := c.Get(etcdtest.Context(t), second.Key)
	if err != nil || len(own.Kvs) != 1 || own.Kvs[0].CreateRevision != second.Rev {
		t.Errorf("the fence is not the key's create revision: %v %v", own, err)
	}
	if err := second.Resign(etcdtest.Context(t)); err != nil {
		t.Fatal(err)
	}
	awaitLeader(t, standby, "")
	awaitCandidates(t, c, 0)
}

func TestLeaderCutOffFromEtcd(t *testing.T) { // F5
	t.Parallel()
	srv := etcdtest.Start(t)
	proxy := etcdtest.NewProxy(t, srv.Endpoint)
	// long enough for a busy machine, short enough to wait for
	cut := New(srv.Client(t, proxy.Addr), Options{TTL: 4 * time.Second})
	first := campaign(t, cut, "a:1")
	watching, cancel := context.WithCancel(context.Background())
	defer cancel()
	go cut.Observe(watching)
	awaitLeader(t, cut, "a:1")
	won, _ := run(etcdtest.Context(t), New(srv.Client(t), Options{TTL: longLease}), "b:1")
	awaitCandidates(t, srv.Client(t), 2)
	proxy.Disconnect()
	expired(t, first)
	if second := <-won; second.Rev <= first.Rev {
		t.Errorf("term %d after %d", second.Rev, first.Rev)
	}
	awaitLeader(t, cut, "a:1") // it cannot see the new leader
	select {
	case <-first.Lost():
		t.Error("the term has expired, but Lost() is not closed")
	default:
	}
	proxy.Heal()
	awaitTermEnd(t, first)
	awaitLeader(t, cut, "b:1")
}

func TestRemovedKeyEndsTheTerm(t *testing.T) {
	c := etcdtest.Start(t).Client(t)
	term := campaign(t, New(c, Options{TTL: longLease}), "a:1")
	select {
	case <-term.Lost():
		t.Fatal("lost at once")
	case <-time.After(50 * time.Millisecond):
	}
	if err := term.Confirm(etcdtest.Context(t)); err != nil {
		t.Error(err)
	}
	if _, err := c.Delete(etcdtest.Context(t), term.Key); err != nil {
		t.Fatal(err)
	}
	if term.Confirm(etcdtest.Context(t)) == nil {
		t.Error("the lead is confirmed without its key")
	}
	awaitTermEnd(t, term)
}

// A stalled process may see a lease renewal too late, so that its client abandons the lease. The term continues for as
// long as etcd still holds the lease.
func TestLeaseOutlivesAStall(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t).Client(t)
	term := campaign(t, New(c, Options{TTL: longLease}), "a:1")
	first := term.session.Load()
	first.Orphan()
	for end := time.Now().Add(time.Minute); term.session.Load() == first; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("timed out waiting for the lease to be renewed again")
		}
	}
	select {
	case <-term.Expired():
		t.Fatal("the lease counts as expired")
	case <-term.Lost():
		t.Fatal("the term is lost")
	default:
	}
	if err := term.Confirm(etcdtest.Context(t)); err != nil {
		t.Error(err)
	}
	if _, err := c.Revoke(etcdtest.Context(t), term.session.Load().Lease()); err != nil {
		t.Fatal(err)
	}
	awaitTermEnd(t, term)
	expired(t, term)
}

func TestCancelledCandidateLeavesNothing(t *testing.T) {
	c := etcdtest.Start(t).Client(t)
	first := campaign(t, New(c, Options{}), "a:1")
	ctx, cancel := context.WithCancel(context.Background())
	_, failed := run(ctx, New(c, Options{}), "b:1")
	awaitCandidates(t, c, 2)
	cancel()
	if err := <-failed; !errors.Is(err, context.Canceled) {
		t.Errorf("campaign: %v", err)
	}
	awaitCandidates(t, c, 1)
	select {
	case <-first.Lost():
		t.Error("the leader was disturbed")
	default:
	}
}

// A candidate whose lease expires while it waits must not win with its deleted key.
func TestLeaseLostWhileWaiting(t *testing.T) {
	c := etcdtest.Start(t).Client(t)
	first := campaign(t, New(c, Options{}), "a:1")
	won, _ := run(etcdtest.Context(t), New(c, Options{}), "b:1")
	awaitCandidates(t, c, 2)
	all, err := c.Get(etcdtest.Context(t), "/marathon/v1/leader/", clientv3.WithLastCreate()...)
	if err != nil {
		t.Fatal(err)
	}
	old := all.Kvs[0]
	if _, err := c.Revoke(etcdtest.Context(t), clientv3.LeaseID(old.Lease)); err != nil {
		t.Fatal(err)
	}
	if err := first.Resign(etcdtest.Context(t)); err != nil {
		t.Fatal(err)
	}
	second := <-won
	if second.Key == string(old.Key) {
		t.Error("won with an expired key")
	}
	own, err := c.Get(etcdtest.Context(t), second.Key)
	if err != nil || len(own.Kvs) != 1 {
		t.Errorf("the leader's key is gone: %v %v", own, err)
	}
}

func TestSameIdentityTwice(t *testing.T) { // F7
	t.Parallel()
	c := etcdtest.Start(t).Client(t)
	campaign(t, New(c, Options{TTL: longLease}), "a:1")
	if _, err := New(c, Options{TTL: time.Second}).Campaign(etcdtest.Context(t), "a:1"); !errors.Is(err, ErrDuplicate) {
		t.Errorf("campaign of a duplicate: %v, want ErrDuplicate", err)
	}
}

// A process that is killed and restarted within its lease is not rejected as a duplicate.
func TestRestartWithinTheLease(t *testing.T) {
	srv := etcdtest.Start(t)
	proxy := etcdtest.NewProxy(t, srv.Endpoint)
	campaign(t, New(srv.Client(t, proxy.Addr), Options{TTL: time.Second}), "a:1")
	proxy.Disconnect()
	// The new process waits up to this TTL for the old lease to expire.
	campaign(t, New(srv.Client(t), Options{TTL: 30 * time.Second}), "a:1")
}

// With an exclusive etcd, a restarted process becomes leader immediately, without waiting for its old lease.
func TestExclusive(t *testing.T) {
	c := etcdtest.Start(t).Client(t)
	long := 10 * time.Minute // much longer than the test's timeout
	dead := campaign(t, New(c, Options{TTL: long}), "a:1")
	again := campaign(t, New(c, Options{TTL: long, Exclusive: true}), "a:1")
	if again.Rev <= dead.Rev {
		t.Errorf("term %d after %d", again.Rev, dead.Rev)
	}
	<-dead.Lost()
	awaitCandidates(t, c, 1)
}

func TestDial(t *testing.T) {
	srv := etcdtest.Start(t)
	ctx := etcdtest.Context(t)
	c, err := Dial(ctx, EtcdConfig{Endpoints: []string{srv.Endpoint}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if _, err := Dial(ctx, EtcdConfig{}); err == nil {
		t.Error("no endpoint passed")
	}
	if _, err = Dial(ctx, EtcdConfig{Endpoints: []string{"127.0.0.1:1"}, Timeout: 300 * time.Millisecond}); err == nil ||
		!strings.Contains(err.Error(), "127.0.0.1:1") {
		t.Errorf("error for an unreachable endpoint = %v, want it to include the address", err)
	}

	if !IsAuthDisabled(ctx, c) {
		t.Error("IsAuthDisabled() = false, want true")
	}
	for _, step := range []func() error{
		func() error { _, err := c.UserAdd(ctx, "root", "right"); return err },
		func() error { _, err := c.RoleAdd(ctx, "root"); return err },
		func() error { _, err := c.UserGrantRole(ctx, "root", "root"); return err },
		func() error { _, err := c.AuthEnable(ctx); return err },
	} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Dial(ctx, EtcdConfig{Endpoints: []string{srv.Endpoint}, Username: "root", Password: "wrong",
		Timeout: time.Minute}); err == nil {
		t.Error("a wrong password passed")
	}
	in, err := Dial(ctx, EtcdConfig{Endpoints: []string{srv.Endpoint}, Username: "root", Password: "right",
		Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	if IsAuthDisabled(ctx, in) || IsAuthDisabled(ctx, c) {
		t.Error("IsAuthDisabled() = true, want false")
	}
	_ = in.Close()
}

func TestTLSFileErrors(t *testing.T) { // S3
	empty := filepath.Join(t.TempDir(), "empty.pem")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, f := range []TLSFiles{{CA: "/no/such/file"}, {CA: empty}, {Cert: empty, Key: empty}} {
		_, err := f.Config()
		if err == nil || !strings.Contains(err.Error(), f.CA+f.Cert) {
			t.Errorf("%+v: Config error = %v, want it to name the file", f, err)
		}
	}
	if _, err := (TLSFiles{Cert: "x"}).Config(); err == nil {
		t.Error("a certificate without a key passed")
	}
	if _, err := (TLSFiles{}).Config(); err != nil {
		t.Error(err)
	}
}

// lapsedLease is a lease client that refuses to renew the first lease, as if it had expired but its keys were not yet
// deleted.
type lapsedLease struct {
	clientv3.Lease
	id atomic.Int64
}

func (l *lapsedLease) KeepAliveOnce(ctx context.Context, id clientv3.LeaseID) (*clientv3.LeaseKeepAliveResponse, error) {
	if l.id.CompareAndSwap(0, int64(id)); l.id.Load() == int64(id) {
		return nil, rpctypes.ErrLeaseNotFound
	}
	return l.Lease.KeepAliveOnce(ctx, id)
}

// After an etcd outage as long as the lease TTL, the leases of all candidates expire almost together. A candidate that
// won with an expiring lease would take over the framework and immediately lose it again.
func TestNoTermOnExpiringLease(t *testing.T) { // F8
	t.Parallel()
	c := etcdtest.Start(t).Client(t)
	leases := &lapsedLease{Lease: c.Lease}
	c.Lease = leases
	term := campaign(t, New(c, Options{TTL: longLease}), "a:1")
	if _, err := term.Extend(etcdtest.Context(t)); err != nil {
		t.Errorf("the term begins without a lease: %v", err)
	}
	awaitCandidates(t, c, 1)
}
