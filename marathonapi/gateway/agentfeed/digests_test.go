package agentfeed

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"stadion/core"
	"stadion/core/state"
)

func TestReconnectedAgentReceivesOnlyChangedBuckets(t *testing.T) {
	l := startLeader(t)
	l.PutSpec(&core.App{ID: "/removed", Version: 1000})
	l.commit(1)

	known := &Digests{}
	receive := func(conn *Conn) (*Update, []Change) {
		update, changes := l.receive(conn)
		known.Record(update)
		return update, changes
	}
	conn := l.dial("a", known)
	receive(conn)
	l.putTask(2)
	l.commit(1)
	receive(conn)

	l.RemoveSpec("/removed")
	l.PutSpec(&core.App{ID: "/new", Version: 1000})
	l.commit(2)
	l.expectClosed(conn)

	update, changes := receive(l.dial("a", known))
	if len(changes) != 1 || changes[0].App.ID != "/new" {
		t.Errorf("changes = %+v, want only /new", changes)
	}
	for id, want := range map[core.PathID]bool{"/db": true, "/removed": false, "/new": false} {
		if got := update.Keeps(id); got != want {
			t.Errorf("Keeps(%s) = %t, want %t", id, got, want)
		}
	}
}

func TestDigestsDependOnlyOnTheCurrentApps(t *testing.T) {
	l := &testLeader{State: state.New()}
	random := rand.New(rand.NewPCG(1, 2))
	l.PutSpec(&core.App{ID: "/db", Version: 1000, PortDefinitions: []core.PortDefinition{{}}})

	var apps catalog
	var digests Digests
	for step := range 300 {
		other := core.PathID(fmt.Sprint("/app", random.IntN(3)))
		switch random.IntN(5) {
		case 0:
			l.PutSpec(&core.App{ID: other, Version: 1000, Instances: step})
		case 1:
			l.RemoveSpec(other)
		case 2:
			l.RemoveInstance(l.putTask(1 + random.IntN(4)))
		default:
			instance, _ := l.Instance(l.putTask(1 + random.IntN(4)))
			moved := *instance
			moved.Agent = &core.AgentInfo{Host: fmt.Sprint("h", step)}
			l.PutInstance(&moved)
		}
		l.commit(1)

		before := digests
		var changes []Change
		apps, changes = apps.advance(l.Snapshot(), &digests)

		var want Digests
		catalog(nil).advance(l.Snapshot(), &want)
		if digests != want {
			t.Fatalf("step %d: the digests differ from those of a new leader after %+v", step, changes)
		}
		if hasChanged := digests != before; hasChanged != (len(changes) > 0) {
			t.Fatalf("step %d: the digests have changed: %t; the changes are %+v", step, hasChanged, changes)
		}
	}
}

func TestResumedUpdatesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &broadcast{ctx: t.Context(), fullUpdates: map[Digests]encodedUpdate{}}
		e := &edition{number: 1, changed: 1}
		b.latest.Store(e)
		isResumed := func(known Digests) bool {
			message, _ := b.fullUpdate(e, known)
			update, _ := decodeUpdate(message)
			return update.IsResumed
		}

		for n := range uint64(2 * maxFullUpdates) {
			if got, want := isResumed(Digests{n + 1}), n < maxFullUpdates; got != want {
				t.Errorf("agent %d resumes: %t, want %t", n, got, want)
			}
		}
		if !isResumed(Digests{1}) {
			t.Error("an agent with the digests of an earlier one does not resume")
		}

		time.Sleep(2 * fullUpdateInterval)
		if !isResumed(Digests{99}) || len(b.fullUpdates) != 2 {
			t.Errorf("%d updates are kept after a pause, want the one with all apps and the latest", len(b.fullUpdates))
		}
	})
}

func TestMalformedDigestsAreIgnored(t *testing.T) {
	valid := (&Digests{1}).header().Get(digestsHeader)
	for _, value := range []string{"", "!", valid[4:], "AAAA" + valid} {
		if got := parseDigests(http.Header{digestsHeader: {value}}); got != (Digests{}) {
			t.Errorf("parseDigests(%q) = %v, want none", value, got)
		}
	}
}
