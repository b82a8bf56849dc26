package store

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
)

// fullInstance returns an instance that sets every field of the binary encoding.
func fullInstance(spec core.PathID, n int) *core.Instance {
	i := &core.Instance{}
	fillAll(reflect.ValueOf(i).Elem())
	i.ID, i.Spec, i.Reservation, i.BoundTo = instance(spec, n).ID, spec, nil, ""
	i.IsInherited = false
	i.Tasks = append(i.Tasks, i.Tasks[0])
	i.Tasks[0].ID, i.Tasks[0].Status = i.ID.TaskID("text", 7), new(*i.Tasks[0].Status)
	i.Tasks[0].Status.Check, i.Tasks[1].Status = nil, nil
	return i
}

func packOne(t *testing.T, i *core.Instance) (key string, raw []byte) {
	t.Helper()
	w := state.Write{Table: state.TableInstance, Key: string(i.ID), Value: i}
	raw, err := encodeRow(w, nil)
	if err != nil {
		t.Fatal(err)
	}
	keys, err := appendKeys(nil, w)
	if err != nil {
		t.Fatal(err)
	}
	return keys[0], raw
}

// TestPackedInstances checks that instances survive the binary encoding, and that it is not used for instances that it
// cannot represent (I13). The test fails if a new field of core.Instance is missing from the encoding.
func TestPackedInstances(t *testing.T) {
	odd := func(edit func(i *core.Instance)) *core.Instance {
		i := instance("/team/service", 3)
		edit(i)
		return i
	}
	some := &decodeCache{}
	for name, c := range map[string]struct {
		i      *core.Instance
		packed bool
	}{
		"all fields": {fullInstance("/team/service", 1), true},
		"usual":      {instance("/team/service", 2), true},
		"no tasks": {odd(func(i *core.Instance) {
			i.Tasks, i.Agent, i.Goal, i.Condition = nil, nil, core.GoalStopped, core.Scheduled
		}), true},
		"old ids": {odd(func(i *core.Instance) {
			i.ID = "team_service.marathon-11111111-2222-3333-4444-000000000009"
			i.Tasks[0].ID = "team_service.11111111-2222-3333-4444-000000000009"
		}), true},
		"texts": {odd(func(i *core.Instance) {
			i.Role, i.KillReason = "TASK_RUNNING", "AAAAAAAA-bbbb-cccc-dddd-eeeeeeeeeeee"
			i.Agent = &core.AgentInfo{Host: "010.0.0.7", ID: "11111111-2222-3333-4444-000000000009", Region: "::1",
				HasPrivatePorts: true,
				Zone:            "1",
				Attributes: []core.Attribute{{Name: "10.1.2.3", Value: ""},
					{Name: "11111111-2222-3333-4444-00000000000é", Value: strings.Repeat("x", 300)}}}
		}), true},
		"negative": {odd(func(i *core.Instance) {
			i.Since, i.ActiveSince, i.Incarnation, i.Tasks[0].HostPorts = -5, stamp*2, -1, []int{0, -3}
		}), true},
		"reserved":  {odd(func(i *core.Instance) { i.Reservation = &core.Reservation{ID: "r"} }), false},
		"inherited": {odd(func(i *core.Instance) { i.IsInherited = true }), false},
		"bound":     {odd(func(i *core.Instance) { i.BoundTo = "server.instance-1._app.1" }), false},
		"checked": {odd(func(i *core.Instance) {
			i.Tasks[0].Status.Check = &core.CheckResult{ExitCode: new(3)}
		}), false},
	} {
		// on the second use of the cache, the agent is already interned
		for _, sh := range []*decodeCache{nil, some, some} {
			key, raw := packOne(t, c.i)
			if (raw[0] == packInstance) != c.packed {
				t.Errorf("%s: packed %v", name, raw[0] == packInstance)
			}
			got, ex, err := decodeRow(key, raw, sh)
			if err != nil || ex != nil || got.Key != string(c.i.ID) || !reflect.DeepEqual(got.Value, c.i) {
				t.Errorf("%s: %v\n got %+v\nwant %+v", name, err, got.Value, c.i)
			}
		}
	}
	if len(some.agents) == 0 {
		t.Error("no agent is shared")
	}
}

// A damaged row yields an error, never a panic or a partial instance. Truncated rows and rows with trailing bytes are
// always rejected (F14).
func TestDamagedPackedRows(t *testing.T) {
	for _, i := range []*core.Instance{fullInstance("/a", 1), instance("/a", 2)} {
		key, raw := packOne(t, i)
		for n := 1; n < len(raw); n++ {
			if _, _, err := decodeRow(key, raw[:n], nil); err == nil {
				t.Errorf("the first %d of %d bytes are read", n, len(raw))
			}
		}
		if _, _, err := decodeRow(key, append(slices.Clone(raw), 0), nil); err == nil {
			t.Error("a byte too many is not noticed")
		}
		rng, sh := rand.New(rand.NewPCG(1, 2)), &decodeCache{}
		for range 20000 {
			bad := slices.Clone(raw)
			for range 1 + rng.IntN(3) {
				bad[1+rng.IntN(len(bad)-1)] = byte(rng.Uint32())
			}
			if w, _, err := decodeRow(key, bad, sh); (w.Value == nil) != (err != nil) {
				t.Fatalf("%x: value %v, error %v", bad, w.Value, err)
			}
		}
	}
	c := &coder{buf: []byte{255, 255}, decoding: true}
	m := c.mask(1)
	if m.end(); c.err == nil || errors.Is(c.err, errTruncated) {
		t.Errorf("fields of a later version: %v", c.err)
	}
}

// The indexes of the words are stored in rows, so they must never change.
func TestWordIndexesAreStable(t *testing.T) {
	for n, w := range map[int]string{0: "", 1: "*", 6: "Running", 18: "Decommissioned", 21: "TASK_RUNNING",
		32: "TASK_UNKNOWN", 33: "IPv4", 35: "RECONCILIATION", 43: "MASTER_DISCONNECTED"} {
		if dictionary[n] != w {
			t.Errorf("word %d is %q, was %q", n, dictionary[n], w)
		}
	}
	if len(dictionaryIndex) != len(dictionary) {
		t.Error("the dictionary contains a duplicate word")
	}
}

func BenchmarkUnpackInstance(b *testing.B) {
	i := instance("/team/service", 1)
	raw, sh := packRow(i), &decodeCache{}
	key := dirInstances + instanceName(string(i.ID))
	b.ReportMetric(float64(len(raw)), "B/row")
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := decodeRow(key, raw, sh); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkPackInstance(b *testing.B) {
	i := instance("/team/service", 1)
	b.ReportAllocs()
	for b.Loop() {
		packRow(i)
	}
}

// TestUUIDLikeStringsRoundTrip checks that strings that resemble a UUID or an IP address survive a round trip unchanged.
func TestUUIDLikeStringsRoundTrip(t *testing.T) {
	const uuid = "0123abcd-0123-4567-89ab-0123456789ab"
	texts := []string{"", "1.2.3.4", "01.2.3.4", "1.2.3.04", "1.2.3.4%x", "1::1.2.3.4", "0::ffff:1.2.3.4", "1.2.3"}
	for first := range uuid {
		for second := range uuid {
			for _, other := range []byte("-A0") {
				b := []byte(uuid)
				b[first], b[second] = '-', other
				texts = append(texts, string(b), string(b)+"0")
			}
		}
	}
	for _, s := range texts {
		var c coder
		c.writeString(s)
		if got := (&coder{buf: c.buf, decoding: true}).readString(); got != s {
			t.Errorf("%q was decoded as %q", s, got)
		}
	}
}
