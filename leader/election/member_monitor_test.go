package election

import (
	"context"
	"slices"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/core/ctxtime"
	"stadion/leader/store/etcdtest"
)

// A silent member holds neither a read in progress nor later writes, although its connection stays open.
func TestSilentMemberIsExcluded(t *testing.T) {
	ctx := etcdtest.Context(t)
	working := etcdtest.Start(t).Endpoint
	proxy := etcdtest.NewProxy(t, working)
	config := EtcdConfig{Endpoints: []string{working, "http://" + proxy.Addr}}
	c, err := Dial(ctx, config)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	// The monitor connects during its first round, and no event announces that.
	ctxtime.Sleep(ctx, 4*monitorInterval)
	proxy.DropResponses()

	// gRPC itself needs at least 10 seconds to close a silent connection.
	ctx, cancel := context.WithTimeout(ctx, 9*time.Second)
	defer cancel()
	for n := range 4 {
		if _, err := c.Get(ctx, "/key", clientv3.WithCountOnly()); err != nil {
			t.Fatalf("read %d: %v", n, err)
		}
	}
	for n := range 4 {
		if _, err := c.Put(ctx, "/key", ""); err != nil {
			t.Fatalf("write %d: %v", n, err)
		}
	}
}

func TestSelectUsable(t *testing.T) {
	var (
		working   = monitoredMember{hasResponded: true}
		closed    = monitoredMember{}
		lagging   = monitoredMember{laggedAt: time.Now()}
		recovered = monitoredMember{laggedAt: time.Now(), hasResponded: true}
	)
	for name, c := range map[string]struct {
		a, b monitoredMember
		want []string
	}{
		"a member lags":               {working, lagging, []string{"a"}},
		"a member has just recovered": {working, recovered, []string{"a"}},
		"a member restarts":           {working, closed, []string{"a", "b"}},
		"only that member responds":   {closed, recovered, []string{"b"}},
		"no member responds":          {closed, lagging, []string{"a", "b"}},
	} {
		m := memberMonitor{members: map[string]*monitoredMember{"a": &c.a, "b": &c.b}}
		if got := m.selectUsable([]string{"a", "b"}); !slices.Equal(got, c.want) {
			t.Errorf("%s: selectUsable() = %q, want %q", name, got, c.want)
		}
	}
}
