package store

import (
	"errors"
	"fmt"
	"testing"

	"go.etcd.io/etcd/server/v3/embed"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/store/etcdtest"
)

// addLargeGroup adds a group of n apps in one update, with their versions, current pointers, a root version and a deployment.
func addLargeGroup(st *state.State, n int) {
	root := &core.RootVersion{Version: stamp}
	d := &core.Deployment{ID: "big", Version: stamp, StartedAt: stamp, Steps: []core.Step{{}}}
	for i := range n {
		a := app(core.PathID(fmt.Sprintf("/big/app-%06d", i)), stamp)
		st.PutSpec(a)
		root.Specs = append(root.Specs, core.SpecChange{ID: a.ID, To: stamp})
		d.Specs = append(d.Specs, core.SpecChange{ID: a.ID, To: stamp})
		d.Steps[0].Actions = append(d.Steps[0].Actions, core.Action{Kind: core.ActionStart, Spec: a.ID, Version: stamp})
	}
	st.SetRoot(root)
	st.PutDeployment(d)
}

// No transaction and no value exceeds its size limit, however large the change (I12, D-38, D-21).
func TestLargeBatchKeepsTheLimits(t *testing.T) {
	forEachBackend(t, func(t *testing.T, open func(Options) *Store) {
		s := open(Options{})
		count := &countingBackend{backend: s.db}
		s.db = count
		st := load(t, s)
		addLargeGroup(st, 2000)
		commit(t, s, 1, st)
		if count.ops > s.opts.MaxTxnOps || count.bytes > etcdRequestLimit-requestSlack || count.value > MaxValueBytes {
			t.Errorf("largest transaction: %d operations, %d bytes; largest value %d", count.ops, count.bytes,
				count.value)
		}
		if count.txns < max(3, 4000/s.opts.MaxTxnOps) {
			t.Errorf("only %d transactions: the batch was not large", count.txns)
		}
		st.SetFrameworkID(core.Mesos, "after")
		commit(t, s, 2, st)
		sameState(t, &load(t, open(Options{})).View, &st.View)
	})
}

// A batch of NestedOps operations is one etcd transaction, and a larger batch is split into several (I12).
func TestNestedTransaction(t *testing.T) {
	const limit = 20
	for _, c := range []struct{ rows, txns int }{{limit - 1, 1}, {limit, 1}, {NestedOps(limit) - 1, 1},
		{NestedOps(limit), 3}} {
		db := etcdtest.Start(t, func(cfg *embed.Config) { cfg.MaxTxnOps = limit }).Client(t)
		s := New(db, createLeaderKey(t, db), Options{MaxTxnOps: limit})
		count := &countingBackend{backend: s.db}
		st := load(t, s)
		s.db = count
		for n := range c.rows {
			st.PutInstance(instance("/nested", n))
		}
		commit(t, s, 1, st)
		if count.txns != c.txns || s.opts.MaxTxnOps != NestedOps(limit) {
			t.Errorf("%d rows: %d transactions, want %d; the limit is %d now", c.rows, count.txns, c.txns,
				s.opts.MaxTxnOps)
		}
		sameState(t, &load(t, New(db, createLeaderKey(t, db), Options{})).View, &st.View)
	}
}

// A value larger than MaxValueBytes is stored in parts, which are written and deleted together with it (D-38).
func TestValueInParts(t *testing.T) {
	m := NewMemory()
	s := m.Open(Options{})
	st := load(t, s)
	d := &core.Deployment{ID: "wide", Version: stamp, StartedAt: stamp, Steps: []core.Step{}}
	for i := range 40000 {
		d.KillRequested = append(d.KillRequested, core.InstanceID(fmt.Sprintf("a.instance-%08x-%08x", uint32(i)*2654435761,
			uint32(i)*40503)))
	}
	st.PutDeployment(d)
	commit(t, s, 1, st)
	parts := func() (n int) {
		for k, size := range m.Keys() {
			if size > MaxValueBytes {
				t.Errorf("%s has %d bytes", k, size)
			}
			if len(k) > 19 && k[:19] == "/marathon/v1/parts/" {
				n++
			}
		}
		return n
	}
	if parts() < 2 {
		t.Fatal("the value is not in parts")
	}
	s = m.Open(Options{PageSize: 2})
	st = load(t, s)
	got, _ := st.Deployment("wide")
	if len(got.KillRequested) != 40000 || got.KillRequested[39999] != d.KillRequested[39999] {
		t.Fatal("the value did not survive")
	}
	short := *d
	short.KillRequested = d.KillRequested[:15000]
	before := parts()
	st.PutDeployment(&short)
	commit(t, s, 2, st)
	if n := parts(); n >= before {
		t.Errorf("%d parts after the value became smaller, %d before", n, before)
	}
	st.RemoveDeployment("wide")
	commit(t, s, 3, st)
	if n := parts(); n != 0 {
		t.Errorf("%d parts are left of a deleted value", n)
	}
}

// A crash at any transaction of a large batch leaves either the whole batch or none of it (F1, D-21).
func TestCrashInsideLargeBatch(t *testing.T) {
	all, none := 0, 0
	for at := 1; ; at++ {
		m := NewMemory()
		s := m.Open(Options{MaxTxnOps: 16})
		st := load(t, s)
		st.SetFrameworkID(core.Mesos, "before")
		commit(t, s, 1, st)
		addLargeGroup(st, 60)
		st.SetFrameworkID(core.Mesos, "after")
		txn := 0
		m.Faults = func() Fault {
			txn++
			switch {
			case txn < at:
				return NoFault
			case txn == at && at%2 == 0:
				return LoseResponse
			}
			return LoseRequest
		}
		err := s.Commit(etcdtest.Context(t), 2, st.Flush())
		m.Faults = nil
		if err == nil {
			break
		}
		next := m.Open(Options{MaxTxnOps: 16})
		got := load(t, next)
		switch specs := got.SpecCount(); {
		case specs == 60 && got.Connection(core.Mesos).FrameworkID == "after" && got.DeploymentCount() == 1 &&
			next.Seq() == 2:
			sameState(t, &got.View, &st.View)
			all++
		case specs == 0 && got.Connection(core.Mesos).FrameworkID == "before" && got.DeploymentCount() == 0 &&
			next.Seq() == 1:
			none++
		default:
			t.Fatalf("crash at transaction %d: %d specs, framework %q, %d deployments, batch %d",
				at, specs, got.Connection(core.Mesos).FrameworkID, got.DeploymentCount(), next.Seq())
		}
		for k := range m.Keys() {
			if len(k) >= 17 && k[:17] == "/marathon/v1/redo" {
				t.Errorf("crash at transaction %d left %s", at, k)
			}
		}
		if q := next.Quarantined(); len(q) > 0 {
			t.Errorf("crash at transaction %d: quarantined %v", at, q)
		}
	}
	if all == 0 || none == 0 {
		t.Errorf("%d crashes kept the batch, %d dropped it: both must occur", all, none)
	}
}

// A batch stays atomic if the recovery from a crash also crashes (F1).
func TestCrashDuringRecovery(t *testing.T) {
	m := NewMemory()
	s := m.Open(Options{MaxTxnOps: 16})
	st := load(t, s)
	addLargeGroup(st, 60)
	txn := 0
	m.Faults = func() Fault {
		if txn++; txn > 4 {
			return LoseRequest
		}
		return NoFault
	}
	if err := s.Commit(etcdtest.Context(t), 1, st.Flush()); err == nil {
		t.Fatal("the commit was not interrupted")
	}
	for tries := 0; ; tries++ {
		txn = 0
		next := m.Open(Options{MaxTxnOps: 16})
		got, err := next.Load(etcdtest.Context(t))
		if err == nil {
			sameState(t, &got.View, &st.View)
			break
		}
		if !errors.Is(err, ErrUnavailable) || tries > 20 {
			t.Fatalf("error = %v, want success after at most 20 ErrUnavailable errors", err)
		}
		m.Faults = func() Fault {
			if txn++; txn > 4+tries {
				return LoseRequest
			}
			return NoFault
		}
	}
}

// The store detects and adapts to an etcd whose limits are below the defaults.
func TestSmallerServerLimits(t *testing.T) {
	c := etcdtest.Start(t, func(cfg *embed.Config) { cfg.MaxTxnOps, cfg.MaxRequestBytes = 20, 400<<10 }).Client(t)
	s := New(c, createLeaderKey(t, c), Options{})
	st := load(t, s)
	addLargeGroup(st, 100)
	commit(t, s, 1, st)
	sameState(t, &load(t, New(c, createLeaderKey(t, c), Options{})).View, &st.View)
}

func TestCommitPointIsOneTransaction(t *testing.T) {
	s := NewMemory().Open(Options{MaxTxnOps: 4})
	for n := 2; n < 20; n++ {
		var ops []op
		for i := range n {
			ops = append(ops, op{opPut, fmt.Sprint(i), nil})
		}
		total, parts := 0, s.splitLogWrites(ops)
		for _, p := range parts {
			if len(p) == 0 || len(p) > 4 || p[0].key != fmt.Sprint(total) {
				t.Errorf("%d operations: part %v", n, p)
			}
			total += len(p)
		}
		if total != n || len(parts[len(parts)-1]) < 2 {
			t.Errorf("%d operations: %d in parts, %d in the last", n, total, len(parts[len(parts)-1]))
		}
	}
}
