package installation

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"

	"stadion/leader/election"
	"stadion/leader/store/etcdtest"
)

func failOnError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func layoutWithCertificate(t *testing.T, issued time.Time) Layout {
	l := Layout{Root: t.TempDir()}
	failOnError(t, l.MakeDir(ConfigDir, Access{Mode: 0o700}))
	failOnError(t, l.MakeDir(StateDir, Access{Mode: 0o700}))
	failOnError(t, l.CreateCA(issued))
	failOnError(t, l.RenewCertificate("127.0.0.1", issued))
	return l
}

func TestCertificateIsRenewedAfterTwoThirdsOfItsLifetime(t *testing.T) {
	issued := time.Now()
	for days, wantsRenewal := range map[int]bool{-2: true, 0: false, 240: false, 245: true, 400: true} {
		l := layoutWithCertificate(t, issued)
		before, err := l.Certificate()
		failOnError(t, err)
		failOnError(t, l.RenewCertificate("127.0.0.1", issued.AddDate(0, 0, days)))
		after, err := l.Certificate()
		failOnError(t, err)
		if before.Leaf.Equal(after.Leaf) == wantsRenewal {
			t.Errorf("after %d days, renewed = %t, want %t", days, !wantsRenewal, wantsRenewal)
		}
	}
}

func TestRebuildKeepsDataInANewCluster(t *testing.T) {
	l := layoutWithCertificate(t, time.Now())
	m := Machine{Host: "127.0.0.1", IsServer: true}
	const keys = 2*copyBatchKeys + 5
	var firstID uint64
	_, err := l.RebuildEtcd(t.Context(), m, func(c *Cluster) error {
		for n := range keys {
			_, err := c.Etcd.Put(t.Context(), "/"+strings.Repeat("k", n), strings.Repeat("v", 20<<10))
			failOnError(t, err)
		}
		lease, err := c.Etcd.Grant(t.Context(), 3600)
		failOnError(t, err)
		firstID = lease.ClusterId
		_, err = c.Etcd.Put(t.Context(), "/leader", "dead", clientv3.WithLease(lease.ID))
		return err
	})
	failOnError(t, err)
	oldData, err := l.RebuildEtcd(t.Context(), m, func(c *Cluster) error {
		failOnError(t, c.CopyOldKeys(t.Context(), m))
		all, err := c.Etcd.Get(t.Context(), "/", clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err == nil && (all.Count != keys || all.Header.ClusterId == firstID) {
			t.Errorf("the new cluster has %d keys and the ID %x, want %d keys and a new ID", all.Count, all.Header.ClusterId, keys)
		}
		return err
	})
	if err != nil || oldData == "" || !l.HasEtcdData() {
		t.Errorf("RebuildEtcd() = %q, %v, want the old data beside the new data", oldData, err)
	}
}

func TestFullEtcdIsDefragmentedOneMemberAtATime(t *testing.T) {
	const quota = 4 << 20
	servers := etcdtest.StartCluster(t, 3, func(cfg *embed.Config) { cfg.QuotaBackendBytes = quota })
	c := &Cluster{Etcd: servers[0].Client(t, "http://"+servers[0].Endpoint), Layout: layoutWithCertificate(t, time.Now())}
	ctx := etcdtest.Context(t)
	for {
		_, err := c.Etcd.Put(ctx, "key", strings.Repeat("v", 64<<10))
		failOnError(t, ctx.Err())
		if err != nil && strings.Contains(err.Error(), "space exceeded") {
			break
		}
	}

	// A member's file grows only when it commits its batch of writes. Until then, the member would count as defragmented.
	isLarge := func(m election.Member) bool { return m.Status != nil && m.Status.DbSize > quota/2 }
	for {
		members, err := election.ReadMembers(ctx, c.Etcd, time.Minute)
		failOnError(t, err)
		if small := slices.DeleteFunc(members, isLarge); len(small) == 0 {
			break
		}
	}

	for shrunk := 0; ; {
		members, err := election.ReadMembers(ctx, c.Etcd, time.Minute)
		failOnError(t, err)
		own := slices.IndexFunc(members, election.Member.IsLeader)
		if own < 0 || slices.ContainsFunc(members, func(m election.Member) bool { return m.Status == nil }) {
			continue // An election is in progress.
		}
		small := slices.DeleteFunc(slices.Clone(members), isLarge)
		if len(small) > shrunk+1 {
			t.Fatalf("%d members were defragmented in one step, want at most 1", len(small)-shrunk)
		}
		shrunk = len(small)
		_, err = c.Etcd.Put(ctx, "key", "small")
		if err == nil && !slices.ContainsFunc(members, func(m election.Member) bool { return m.Status.DbSize > quota/10*8 }) {
			return
		}
		err = c.Defragment(ctx, members[own].Name)
		if err != nil {
			t.Logf("retrying, as the service does: %v", err)
		}
	}
}

func TestRebuildDoesNotFollowLinksOfTheServersUser(t *testing.T) {
	l := layoutWithCertificate(t, time.Now())
	m := Machine{Host: "127.0.0.1", IsServer: true}
	addNothing := func(*Cluster) error { return nil }
	_, err := l.RebuildEtcd(t.Context(), m, addNothing)
	failOnError(t, err)
	// etcd opens this file for writing when it prepares its next log.
	link := l.Path(EtcdDir + "/member/wal/0.tmp")
	failOnError(t, os.RemoveAll(link))
	failOnError(t, os.Symlink(l.Path("/victim"), link))
	_, err = l.RebuildEtcd(t.Context(), m, func(c *Cluster) error { return c.CopyOldKeys(t.Context(), m) })
	if err == nil || l.Has("/victim") {
		t.Errorf("RebuildEtcd() returned %v, and the link's target exists = %t; want an error and no target", err, l.Has("/victim"))
	}
}
