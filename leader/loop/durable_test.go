package loop

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"stadion/core"
	"stadion/leader/election"
	"stadion/leader/machine"
	"stadion/leader/store"
	"stadion/leader/store/etcdtest"
)

// TestAcknowledgedChangesAreStored checks that every change that was acknowledged or visible is stored, despite failed transactions
// and leader changes (I1, R1, R8).
func TestAcknowledgedChangesAreStored(t *testing.T) {
	for seed := range uint64(30) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { checkAcknowledgedIsStored(t, seed) })
	}
}

func checkAcknowledgedIsStored(t *testing.T, seed uint64) {
	rnd := rand.New(rand.NewPCG(seed, 1))
	mem := store.NewMemory()
	db := mem.Open(store.Options{MaxTxnOps: 4 + rnd.IntN(10)})
	st, err := db.Load(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	txns, last := 0, 20+rnd.IntN(150)
	mem.Faults = func() store.Fault { // only the committing goroutine calls this
		if txns++; txns == last {
			mem.Fence()
		}
		if txns > last {
			return store.NoFault
		}
		return []store.Fault{store.NoFault, store.NoFault, store.LoseRequest, store.LoseResponse, store.OutOfSpace}[rnd.IntN(5)]
	}
	out := &outputRecorder{}
	l := New(Config{Machine: &fakeMachine{st: st, limit: 20}, Store: db, Publisher: out, Clock: &manualClock{now: 1},
		Seq: db.Seq(), Term: db.Term(), MaxRows: 20})
	ended := make(chan error, 1)
	go func() { ended <- l.Run(context.Background()) }()

	var mu sync.Mutex
	var answered []core.PathID
	var clients sync.WaitGroup
	for c := range 8 {
		clients.Go(func() {
			for n := 0; ; n++ {
				spec := core.PathID(fmt.Sprintf("/c%d/n%d", c, n))
				_, err := l.Submit(context.Background(), machine.ResetDelay{Spec: spec})
				if err != nil {
					// commands are rejected while the store is unavailable, so retry later
					time.Sleep(100 * time.Microsecond)
				} else {
					if _, shown := l.Snapshot().Failure(spec); !shown {
						t.Errorf("%s: own write is not shown", spec) // R11
					}
					mu.Lock()
					answered = append(answered, spec)
					mu.Unlock()
				}
				select {
				case <-l.stopped:
					return
				default:
				}
			}
		})
	}
	if err := <-ended; !errors.Is(err, store.ErrFenced) {
		t.Fatalf("Run() returned unexpected result %v", err)
	}
	clients.Wait()
	mem.Faults = nil
	after, err := mem.Open(store.Options{}).Load(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	if len(answered) == 0 {
		t.Error("no command received a reply")
	}
	for _, spec := range answered {
		if _, ok := after.Failure(spec); !ok {
			t.Errorf("%s was acknowledged but is not in the store", spec)
		}
	}
	for c := range 8 {
		for n := range 2000 {
			spec := core.PathID(fmt.Sprintf("/c%d/n%d", c, n))
			_, shown := l.Snapshot().Failure(spec)
			if _, stored := after.Failure(spec); shown && !stored {
				t.Errorf("%s was shown and is not stored", spec)
			}
		}
	}
}

// TestEtcdOutageAndRecovery_Timed checks F8 and R13 with a real etcd and a real election. While etcd is unreachable, reads succeed
// and writes are rejected. The loop then recovers without help, and its term ends when another leader takes over.
func TestEtcdOutageAndRecovery_Timed(t *testing.T) {
	srv := etcdtest.Start(t)
	proxy := etcdtest.NewProxy(t, srv.Endpoint)
	ctx := etcdtest.Context(t)
	client := srv.Client(t, proxy.Addr)
	term, err := election.New(client, election.Options{TTL: 30 * time.Second}).Campaign(ctx, "a:1")
	if err != nil {
		t.Fatal(err)
	}
	db := store.New(client, store.Fence{Key: term.Key, Rev: term.Rev}, store.Options{Timeout: 300 * time.Millisecond})
	st, err := db.Load(ctx)
	if err != nil {
		t.Fatal(err)
	}
	l := New(Config{Machine: &fakeMachine{st: st}, Store: db, Seq: db.Seq(), Term: db.Term(), MaxRows: 100})
	ended := make(chan error, 1)
	go func() { ended <- l.Run(ctx) }()
	put := func(spec core.PathID) error {
		_, err := l.Submit(ctx, machine.ResetDelay{Spec: spec})
		return err
	}
	if err := put("/before"); err != nil {
		t.Fatal(err)
	}
	proxy.Disconnect()
	during := make(chan error, 1)
	go func() { during <- put("/during") }()
	await(t, "the loss of the store", func() bool { return l.StoreError() != nil })
	var e *core.Error
	if err := put("/refused"); !errors.As(err, &e) || e.Kind != core.Unavailable {
		t.Errorf("write without a store: %v", err)
	}
	if _, ok := l.Snapshot().Failure("/before"); !ok {
		t.Error("the snapshot no longer contains /before, want reads to continue")
	}
	proxy.Heal()
	if err := <-during; err != nil {
		t.Errorf("the write in flight: %v", err)
	}
	await(t, "the store", func() bool { return put("/after") == nil })

	if _, err := srv.Client(t).Delete(ctx, term.Key); err != nil { // simulates a takeover
		t.Fatal(err)
	}
	var open *core.Error
	if err := put("/late"); !errors.As(err, &open) || open.Kind != core.Unavailable {
		t.Errorf("write of a leader without a fence: %v", err)
	}
	if err := <-ended; !errors.Is(err, store.ErrFenced) {
		t.Errorf("Run() returned unexpected result %v", err)
	}
	select {
	case <-term.Lost():
	case <-ctx.Done():
		t.Error("timed out waiting for the term to expire")
	}
}

func TestAwaitChangeReturnsOnlyAfterTheCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := start(t, nil)
		seen := b.Snapshot()
		hasChanged := make(chan bool, 1)
		go func() { hasChanged <- b.AwaitChange(t.Context(), seen) }()

		b.submit("/a")
		commit := b.commit(t)
		synctest.Wait()
		if len(hasChanged) > 0 {
			t.Fatal("AwaitChange has returned before the commit")
		}

		commit.result <- nil
		if !<-hasChanged || !b.AwaitChange(t.Context(), seen) {
			t.Error("AwaitChange has missed the change")
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if b.AwaitChange(ctx, b.Snapshot()) {
			t.Error("AwaitChange reports a change in an idle loop")
		}
	})
}
