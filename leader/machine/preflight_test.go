package machine

import (
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// newPreflightRig returns a rig whose engine has admission control, and which runs an app that stops before it starts.
func newPreflightRig(t *testing.T) *rig {
	r := newRig(t, func(c *Config) { c.Offers.Engines = []offers.Engine{{HasPreflight: true}} })
	r.put(`{"id":"/web",` + stopsFirst + "}")
	r.launchAndRun("/web", "a")
	return r
}

// upgradeWeb starts an upgrade of the rig's app.
func (r *rig) upgradeWeb() *Batch {
	_, b := r.put(`{"id":"/web","mem":33,` + stopsFirst + "}")
	return b
}

// respondToPreflight responds to the only preflight of a batch, which must not contain a kill.
func (r *rig) respondToPreflight(b *Batch, rejection string) *Batch {
	r.t.Helper()
	r.wantKills(len(kills(b)), 0)

	requests := calls[offers.Preflight](b)
	if len(requests) != 1 {
		r.t.Fatalf("%d preflights were requested, want 1", len(requests))
	}
	return r.do(EngineEvent{Event: offers.PreflightResult{Config: core.ConfigRefOf(requests[0].Spec), Rejection: rejection}})
}

// K-18: a release stops no instance until admission control has accepted its replacement.
func TestUpgradeWaitsForPreflight(t *testing.T) {
	const rejection = "unsigned image"
	r := newPreflightRig(t)

	b := r.respondToPreflight(r.upgradeWeb(), rejection)
	b.add(r.wait(45 * time.Second))
	if e := r.explain("/web"); e.Status != core.StatusBlocked || !strings.Contains(e.Diagnosis.Sentence, rejection) {
		t.Errorf("status = %s, diagnosis = %+v, want Blocked by the rejection", e.Status, e.Diagnosis)
	}

	b = r.respondToPreflight(b, "")
	r.wantKills(len(kills(b)), 1)
}

func TestPreflightWithoutResponseIsRepeated(t *testing.T) {
	r := newPreflightRig(t)
	r.wantKills(len(kills(r.upgradeWeb())), 0)

	b := r.respondToPreflight(r.wait(ms(preflightLifetimeMs+sweepIntervalMs+actionRecheckMs)), "")
	r.wantKills(len(kills(b)), 1)
}

func TestNewLeaderRepeatsPreflight(t *testing.T) {
	r := newPreflightRig(t)
	r.respondToPreflight(r.upgradeWeb(), "unsigned image")

	b := r.respondToPreflight(r.crash(), "")
	r.wantKills(len(kills(b)), 1)
}

func TestPreflightsAreLimited(t *testing.T) {
	r := newPreflightRig(t)
	for n := range maxPreflights {
		config := core.ConfigRef{Spec: "/other", ConfigChange: core.Timestamp(n)}
		r.m.State().SetPreflight(state.Preflight{Config: config, RequestedAt: r.now})
	}

	b := r.upgradeWeb()
	if len(calls[offers.Preflight](b)) != 0 || r.m.State().PreflightCount() != maxPreflights {
		t.Fatalf("%d preflights are recorded, want the limit of %d", r.m.State().PreflightCount(), maxPreflights)
	}

	b.add(r.wait(ms(preflightLifetimeMs + sweepIntervalMs + actionRecheckMs)))
	r.wantKills(len(kills(r.respondToPreflight(b, ""))), 1)
}
