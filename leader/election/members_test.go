package election

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/version"
	"go.etcd.io/etcd/server/v3/embed"

	"stadion/core/ctxtime"
	"stadion/leader/store/etcdtest"
)

func TestMemberThatAppliesNoWritesIsStalled(t *testing.T) {
	servers := etcdtest.StartCluster(t, 3, func(*embed.Config) {})
	ctx := etcdtest.Context(t)
	isFollower := func(s *etcdtest.Server) bool { return s.Etcd.Server.Leader() != s.Etcd.Server.MemberID() }
	n := slices.IndexFunc(servers, isFollower)
	stuck, other := servers[n], servers[(n+1)%len(servers)]
	client := other.Client(t, "http://"+other.Endpoint)

	// A busy machine can cause an election, during which the members have no leader. The expected state is therefore awaited.
	awaitStalled := func(want ...string) {
		t.Helper()
		for {
			members, err := ReadMembers(ctx, client, time.Second)
			if err != nil {
				t.Fatal(err)
			}

			isWrong := func(m Member) bool {
				isStuck := slices.Contains(want, m.Name)
				return m.IsStalled != isStuck || m.IsHealthy() == isStuck
			}
			if !slices.ContainsFunc(members, isWrong) {
				return
			}
			if !ctxtime.Sleep(ctx, progressInterval) {
				t.Fatalf("the members are %+v, want %q to be stalled and the others to be healthy", members, want)
			}
		}
	}

	// A new cluster writes its members and its version while holding a lock that the status needs too. A member that is blocked
	// in such a write stops responding, so the member must have applied those writes first.
	stuckClient := stuck.Client(t, "http://"+stuck.Endpoint)
	for v := ""; !strings.HasPrefix(v, version.Cluster(version.Version)); v = fmt.Sprint(stuck.Etcd.Server.ClusterVersion()) {
		if _, err := stuckClient.Get(ctx, "key"); err != nil || !ctxtime.Sleep(ctx, progressInterval) {
			t.Fatalf("the cluster's version is %s: %v", v, err)
		}
	}

	// With its database locked, a member still responds and knows its leader, like one whose disk hangs.
	tx := stuck.Etcd.Server.Backend().BatchTx()
	tx.LockOutsideApply()
	unlock := sync.OnceFunc(tx.Unlock)
	defer unlock()

	if _, err := client.Put(ctx, "key", "value"); err != nil {
		t.Fatal(err)
	}
	awaitStalled(stuck.Etcd.Config().Name)

	unlock()
	awaitStalled()
}
