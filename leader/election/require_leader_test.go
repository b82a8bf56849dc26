package election

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"

	"stadion/leader/store/etcdtest"
)

// dialWithIsolatedFollower starts three members and cuts one follower off from its peers. It returns a client of all
// three, once the follower has noticed that it has no leader.
func dialWithIsolatedFollower(t *testing.T) *clientv3.Client {
	members := etcdtest.StartCluster(t, 3, func(c *embed.Config) { c.TickMs, c.ElectionMs = 100, 1000 })
	var endpoints []string
	for _, m := range members {
		endpoints = append(endpoints, m.Endpoint)
	}
	ctx := etcdtest.Context(t)
	c, err := Dial(ctx, EtcdConfig{Endpoints: endpoints, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	follower := members[slices.IndexFunc(members, func(m *etcdtest.Server) bool {
		return m.Etcd.Server.Leader() != m.Etcd.Server.MemberID()
	})].Etcd.Server
	for _, m := range members {
		follower.CutPeer(m.Etcd.Server.MemberID())
		m.Etcd.Server.CutPeer(follower.MemberID())
	}
	for follower.Leader() != 0 && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	return c
}

// While etcd has a quorum, no request fails because of a follower that is cut off. Each step is repeated so that the
// client's rotation reaches that follower.
func TestIsolatedFollowerIsSkipped(t *testing.T) {
	c, ctx := dialWithIsolatedFollower(t), etcdtest.Context(t)
	const repeats = 6
	for n := range repeats {
		if _, err := c.Txn(ctx).Then(clientv3.OpPut("/key", strconv.Itoa(n))).Commit(); err != nil {
			t.Fatalf("write %d: %v", n, err)
		}
	}
	for n := range repeats {
		if _, err := c.Get(ctx, "/key"); err != nil {
			t.Fatalf("read %d: %v", n, err)
		}
	}
	first := campaign(t, New(c, Options{TTL: time.Minute}), "a:1")
	for n := range repeats {
		if _, err := first.Extend(ctx); err != nil {
			t.Fatalf("lease renewal %d: %v", n, err)
		}
	}
	e := New(c, Options{TTL: time.Minute})
	for n := range repeats {
		watching, cancel := context.WithCancel(ctx)
		err := e.awaitChange(watching, "/key", 1)
		if cancel(); err != nil {
			t.Fatalf("watch %d: %v", n, err)
		}
	}
	won, failed := run(ctx, e, "b:1")
	awaitCandidates(t, c, 2)
	if err := first.Resign(ctx); err != nil {
		t.Fatal(err)
	}
	select {
	case <-won:
	case err := <-failed:
		t.Fatal(err)
	}
}

// A member that is cut off may close the stream of a renewal before the client has sent its request. The client then
// gets io.EOF instead of the member's error, and must still try the next member.
func TestRenewalIsRetriedIfStreamClosesEarly(t *testing.T) {
	c, ctx := dialWithIsolatedFollower(t), etcdtest.Context(t)
	_ = c.Lease.Close()
	c.Lease = clientv3.NewLeaseFromLeaseClient(slowLeaseClient{clientv3.RetryLeaseClient(c)}, c, time.Minute)
	term := campaign(t, New(c, Options{TTL: time.Minute}), "a:1")
	for n := range 6 {
		if _, err := term.Extend(ctx); err != nil {
			t.Fatalf("lease renewal %d: %v", n, err)
		}
	}
}

// slowLeaseClient simulates a busy client, which pauses between opening a stream and sending the first request.
type slowLeaseClient struct{ etcdserverpb.LeaseClient }

func (c slowLeaseClient) LeaseKeepAlive(ctx context.Context,
	opts ...grpc.CallOption) (etcdserverpb.Lease_LeaseKeepAliveClient, error) {
	defer time.Sleep(50 * time.Millisecond)
	return c.LeaseClient.LeaseKeepAlive(ctx, opts...)
}

// A member that is cut off holds the session's stream without answering. The lease must not depend on that stream.
func TestLeaseIsRenewedWithoutSessionStream(t *testing.T) {
	c, ctx := etcdtest.Start(t).Client(t), etcdtest.Context(t)
	renewed := make(chan struct{}, 1)
	c.Lease = renewalSpy{c.Lease, renewed}
	campaign(t, New(c, Options{TTL: 5 * time.Second}), "a:1")
	for range 2 { // the campaign itself renews once
		select {
		case <-renewed:
		case <-ctx.Done():
			t.Fatal("the lease is renewed only through the session")
		}
	}
}

// renewalSpy signals each lease renewal that uses its own stream.
type renewalSpy struct {
	clientv3.Lease
	renewed chan<- struct{}
}

func (s renewalSpy) KeepAliveOnce(ctx context.Context, id clientv3.LeaseID) (*clientv3.LeaseKeepAliveResponse, error) {
	select {
	case s.renewed <- struct{}{}:
	default:
	}
	return s.Lease.KeepAliveOnce(ctx, id)
}
