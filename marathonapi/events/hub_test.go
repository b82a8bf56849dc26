package events

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"stadion/core"
)

const start = core.Timestamp(1_700_000_000_000)

func terminations(n int) []core.Event {
	out := make([]core.Event, n)
	for i := range out {
		id := core.PathID(fmt.Sprintf("/a%d", i))
		out[i] = core.Event{Type: "app_terminated_event", At: start, Body: core.AppTerminated{AppID: id}}
	}
	return out
}

// rig is a test hub with a small ring buffer.
type rig struct {
	*testing.T
	*Hub
}

func newRig(t *testing.T, size, backlog int) *rig {
	h := NewHub(Config{Backlog: backlog})
	h.ring = make([]event, size)
	return &rig{t, h}
}

func (r *rig) publish(term int64, seq uint64, events ...core.Event) {
	r.Helper()
	if err := r.Publish(term, seq, events); err != nil {
		r.Fatal(err)
	}
}

// open attaches a stream that has seen lastID.
func (r *rig) open(term int64, lastID string, types ...string) (s *stream, lost string) {
	r.Helper()
	s = newStream(nil, types)
	lost, err := r.attach(s, term, lastID, terminations(1)[0])
	if err != nil {
		r.Fatal(err)
	}
	return s, lost
}

// read returns the pending frames of a stream.
func (r *rig) read(s *stream) string {
	r.Helper()
	frames, _, reason := r.nextFrames(s, nil)
	if reason != "" {
		r.Fatalf("the stream was disconnected: %s", reason)
	}
	return string(frames)
}

// countingEvent counts how many times it is encoded.
type countingEvent struct{ times *int }

func (c countingEvent) MarshalJSON() ([]byte, error) {
	*c.times++
	return []byte(`{"appId":"/a"}`), nil
}

// An event is encoded once regardless of the number of streams, and not at all if none has subscribed to its type.
func TestEncodedOnce(t *testing.T) {
	r, times := newRig(t, 64, 0), 0
	event := core.Event{Type: "app_terminated_event", At: start, Body: countingEvent{&times}}
	r.open(1, "", "status_update_event")
	r.publish(1, 1, event)
	if times != 0 {
		t.Errorf("encoded the event %d times without a subscriber, want 0", times)
	}
	var all []*stream
	for n := range 50 {
		s, _ := r.open(1, "", []string{"app_terminated_event"}[n%2:]...)
		all = append(all, s)
	}
	r.publish(1, 2, event)
	for _, s := range all {
		if got := r.read(s); !strings.Contains(got, "id: 1-2.1\r\n") {
			t.Fatalf("a stream got %q", got)
		}
	}
	if times != 1 {
		t.Errorf("encoded %d times for %d streams", times, len(all))
	}
}

// Only a few waiting streams are woken at a time, longest waiting first, and none is starved.
func TestStreamsTakeTurns(t *testing.T) {
	const streams = 10 * wakeGroupSize
	r := newRig(t, 64, 0)
	var list []*stream
	for range streams {
		s, _ := r.open(1, "")
		list = append(list, s)
	}
	for _, s := range list {
		s.cursor = r.next
		if !r.enqueueWaiter(s) {
			t.Fatal("a stream that has seen all does not wait")
		}
	}
	r.mu.Lock()
	r.wakeAll()
	for n, s := range list {
		if woken := len(s.wake) > 0; woken != (n < wakeGroupSize) {
			t.Errorf("stream %d woken at once: %v", n, woken)
		}
	}
	r.mu.Unlock()
	for _, s := range list {
		<-s.wake
	}
}

// A stream waits after sending its pending events. It is woken if more have arrived in the meantime, and it does not
// wait if it is about to be disconnected (D-33).
func TestWait(t *testing.T) {
	const backlog = 5
	r := newRig(t, 64, backlog)
	s, _ := r.open(1, "")
	r.read(s)
	r.publish(1, 1, terminations(backlog+1)...)
	if r.enqueueWaiter(s) {
		t.Error("enqueueWaiter() = true for a stream beyond its backlog, want false")
	}
	s.nextAtLastWrite++
	if !r.enqueueWaiter(s) {
		t.Error("a stream within its backlog does not wait")
	}
	<-s.wake
	r.CloseStreams("leadership ended")
	if r.enqueueWaiter(s) {
		t.Error("enqueueWaiter() = true for a disconnected stream, want false")
	}
}

// Unfiltered streams share the same bytes, and a filtered stream receives an identical copy, regardless of chunk
// boundaries and of when the frames were encoded (D-33).
func TestSharedFrames(t *testing.T) {
	const events = 300
	r := newRig(t, 1024, 1000)
	tell := func(seq uint64) {
		for n := range events {
			body := struct{ Text string }{strings.Repeat("x", n*7)}
			r.publish(1, seq, core.Event{Type: "app_terminated_event", At: start, Body: body})
		}
	}
	tell(1) // no subscribers yet, so it is encoded later
	var read [3][]byte
	var all [3]*stream
	for k := range all {
		all[k], _ = r.open(1, "1-1.1", []string{"app_terminated_event"}[min(k, 1):]...)
	}
	tell(2)
	for more := true; more; {
		more = false
		var pieces [3][]byte
		for k, s := range all {
			piece, left, reason := r.nextFrames(s, nil)
			if reason != "" {
				t.Fatalf("take returned reason %v, want none", reason)
			}
			pieces[k], read[k], more = piece, append(read[k], piece...), more || left
		}
		if len(pieces[1]) > 0 && &pieces[1][0] != &pieces[2][0] {
			t.Fatal("two streams, two copies")
		}
	}
	if n := bytes.Count(read[0], []byte("\r\nevent: ")); n != 2*events-1+len(all) {
		t.Errorf("%d events", n)
	}
	for k := 1; k < len(read); k++ {
		if !bytes.Equal(read[0], read[k]) {
			t.Errorf("stream %d reads other bytes than a filtered one", k)
		}
	}
}

// TestReplayLimit checks that events evicted from the ring buffer are reported as lost.
func TestReplayLimit(t *testing.T) {
	for _, c := range []struct {
		id   string
		lost string // the ID just before the retained events, which include this stream's attach event
	}{{"1-0", "1-1.3"}, {"1-1.1", "1-1.3"}, {"1-1.2", "1-1.3"}, {"1-1.4", ""}, {"1-1.6", ""}} {
		r := newRig(t, 4, 0)
		r.publish(1, 1, terminations(6)...)
		if _, lost := r.open(1, c.id); lost != c.lost {
			t.Errorf("%s: lost %q, want %q", c.id, lost, c.lost)
		}
	}
}

// Event IDs never decrease, and events from an earlier term are not replayed with IDs of the current term (R10).
func TestIDsIncreaseAcrossTerms(t *testing.T) {
	r := newRig(t, 64, 0)
	seen := func(s *stream) (ids []string) {
		for line := range strings.Lines(r.read(s)) {
			if id, ok := strings.CutPrefix(strings.TrimSpace(line), "id: "); ok {
				ids = append(ids, id)
			}
		}
		return ids
	}
	s, _ := r.open(1, "")
	r.publish(1, 50, terminations(1)...)
	r.publish(1, 49, terminations(1)...)
	if got := seen(s); !slices.Equal(got, []string{"1-0.1", "1-50.1", "1-50.2"}) {
		t.Errorf("ids of one term %v", got)
	}
	r.publish(2, 2, terminations(1)...)
	s, lost := r.open(2, "2-1")
	if got := seen(s); lost != "" || !slices.Equal(got, []string{"2-2.1", "2-2.2"}) {
		t.Errorf("replayed in the next term: %v, lost %q", got, lost)
	}
}

// A stream is disconnected if more events than the backlog limit are published during one write. Filtered events do not
// count, and neither does a batch of any size published between writes (D-33, F27).
func TestSlowReader(t *testing.T) {
	r := newRig(t, 64, 10)
	cut := func(s *stream) bool {
		_, _, reason := r.nextFrames(s, nil)
		return reason != ""
	}
	s, _ := r.open(1, "")
	other, _ := r.open(1, "", "deployment_info")
	r.publish(1, 1, terminations(30)...)
	if got := r.read(s); strings.Count(got, "\r\n\r\n") != 32 {
		t.Fatalf("between writes: %q", got)
	}
	other.nextAtLastWrite = r.next // as if it had sent something
	r.publish(1, 2, terminations(11)...)
	if cut(other) {
		t.Error("a reader was cut for events that it does not want")
	}
	if !cut(s) {
		t.Error("a slow reader was not disconnected")
	}
	r.publish(1, 4, terminations(65)...)
	if s.nextAtLastWrite = 0; !cut(s) {
		t.Error("a reader that fell out of the ring was not disconnected")
	}
}
