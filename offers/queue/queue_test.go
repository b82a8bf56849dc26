package queue

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/core/state"
	"stadion/offers"
)

// recorder is a planner for apps of one instance, for which no offer is large enough.
type recorder struct {
	Planner
	declined map[core.Engine][]string
}

func (*recorder) Now() core.Timestamp                     { return 1 }
func (*recorder) Revive(string)                           {}
func (*recorder) DropStatsAt(core.PathID, core.Timestamp) {}

func (*recorder) Reservations(*offers.Offer) ([]string, []offers.Operation) { return nil, nil }

func (*recorder) Spec(i *core.Instance) (core.RunSpec, bool) {
	a := &core.App{ID: i.Spec}
	a.CPUs = 1
	if i.Spec.Parent() == "/unique" {
		a.Constraints = []core.Constraint{{Field: "hostname", Operator: "UNIQUE"}}
	}
	return a, true
}

func (r *recorder) AddCall(e core.Engine, c offers.Call) {
	r.declined[e] = append(r.declined[e], strings.Join(c.(offers.Decline).OfferIDs, " "))
}

func newQueue(waiting ...core.PathID) (*Queue, *recorder) {
	st, r := state.New(), &recorder{declined: map[core.Engine][]string{}}
	q := New(Config{Offers: offers.Config{MaxInstancesPerOffer: 1}}, st, st.NewBatchLimit(10), rand.New(&rand.PCG{}), r)
	for _, id := range waiting {
		i := &core.Instance{ID: core.NewInstanceID(id, "1"), Spec: id, Role: "*", Goal: core.GoalRunning,
			Condition: core.Scheduled}
		q.UpdateInstance(st.PutInstance(i), i)
	}
	return q, r
}

func (q *Queue) offer(engine core.Engine, id string) {
	q.Hold(engine, &q.cfg.Offers, &offers.Offer{ID: id, Role: "*", Agent: &core.AgentInfo{ID: id}})
}

func TestRejectionCountsOncePerClass(t *testing.T) {
	q, _ := newQueue("/a", "/b")
	q.offer(core.Mesos, "1")
	q.Match()
	for _, d := range ordered.Values(&q.waiting) {
		if d.class.stats.Processed != 1 || d.stats.Processed != 0 || len(d.stats.LastOffers) != 0 {
			t.Errorf("%s: %+v, its class %+v", d.spec, d.stats, d.class.stats)
		}
	}
	if got := q.Size(); got != (Size{Ready: 2, Classes: 1}) {
		t.Errorf("Size = %+v, want 2 ready in 1 class", got)
	}
}

// A rejection without reasons counts as an unfulfilled constraint (D-11).
func TestRejectionWithoutReasons(t *testing.T) {
	if no := rejectionOf(nil); !slices.Equal(no.reasons, []uint8{uint8(offers.UnfulfilledConstraint)}) {
		t.Errorf("rejectionOf(nil) = %v, want UnfulfilledConstraint", no)
	}
}

func TestOffersAreDeclinedPerEngine(t *testing.T) {
	q, r := newQueue()
	for _, id := range []string{"1", "2", "3"} {
		for _, engine := range []core.Engine{"a", "b", "c"} {
			q.offer(engine, id)
		}
	}
	q.Rescind("a", "2")
	q.RescindAll("b")
	q.Match()
	if want := (map[core.Engine][]string{"a": {"1 3"}, "c": {"1 2 3"}}); !reflect.DeepEqual(r.declined, want) {
		t.Errorf("declined %v", r.declined)
	}
}

func TestOfferLimits(t *testing.T) {
	q, r := newQueue()
	for n := range maxHeldOffers {
		q.offer(core.Mesos, strconv.Itoa(n))
	}
	if q.offer(core.Mesos, "more"); !slices.Equal(r.declined[core.Mesos], []string{"more"}) {
		t.Errorf("declined %v", r.declined)
	}
	if q.Match(); q.Size().Held != maxHeldOffers-offersPerBatch || !q.batchLimit.Unfinished() {
		t.Errorf("%+v, unfinished: %v", q.Size(), q.batchLimit.Unfinished())
	}
}

// Specs with UNIQUE leave their class once they have an instance. If they also wait in two roles, they cannot be parked and reject
// each offer one by one, so a batch examines fewer offers. Every spec still sees every offer once.
func TestRejectionsLimitTheBatch(t *testing.T) {
	const specs, offerCount = 200, 100
	var waiting []core.PathID
	for n := range specs {
		waiting = append(waiting, core.PathID("/unique/app"+strconv.Itoa(n)))
	}
	q, _ := newQueue(waiting...)
	if q.Classify(); q.Size().Classes != 1 {
		t.Fatalf("Size = %+v before the first launches, want 1 class", q.Size())
	}

	for _, id := range waiting {
		i := &core.Instance{ID: core.NewInstanceID(id, "2"), Spec: id, Role: "*", Goal: core.GoalRunning, Condition: core.Running,
			Agent: &core.AgentInfo{ID: "0"}, Tasks: []core.Task{{Condition: core.Running}}}
		q.UpdateInstance(&core.Instance{Spec: id, Condition: core.Unreachable}, i)

		other := &core.Instance{ID: core.NewInstanceID(id, "3"), Spec: id, Role: "other", Goal: core.GoalRunning, Condition: core.Scheduled}
		q.UpdateInstance(q.state.PutInstance(other), other)
	}
	for n := range offerCount {
		q.offer(core.Mesos, strconv.Itoa(n))
	}

	batches := 0
	for ; q.Size().Held > 0 && batches < offerCount; batches++ {
		q.batchLimit.Reset()
		if q.Match(); q.Size().Held > 0 && !q.batchLimit.Unfinished() {
			t.Fatal("offers remain, but no further batch is requested")
		}
	}
	if want := specs * offerCount / rejectionsPerOffer / offersPerBatch; batches < want {
		t.Errorf("the offers took %d batches, want at least %d", batches, want)
	}
	for _, p := range ordered.Values(&q.waiting) {
		if p.stats.Processed != offerCount {
			t.Fatalf("%s has processed %d offers, want %d", p.spec, p.stats.Processed, offerCount)
		}
	}
}
