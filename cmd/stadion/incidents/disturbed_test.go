package incidents

// This file plays an incident with its disturbances, and records what the visitors and the operators see.

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

const (
	// observationInterval is not in step with the reports of the gateways or with a periodic fault.
	observationInterval = 7 * time.Second
	// disturbanceTime is how long a cluster stays full and a gateway silent. It is too short for an alert about missing instances.
	disturbanceTime = 3 * time.Minute
	// quietTime is the time for which a new leader sends no messages.
	quietTime = 2 * time.Minute
	// maxPause is the time without a harmed visit after which a problem of the requests ends.
	maxPause = 5 * time.Minute
	// maxAlertLag is the longest time from the last harmed visit to the start of an alert.
	maxAlertLag = 2 * time.Minute
)

// disturbedPlay is a generated incident in progress.
type disturbedPlay struct {
	*play
	in  incident
	sim *simulation

	pending      []disturbance
	disturbedAt  time.Time // when a disturbance last replaced or destroyed evidence
	observations []observation
}

// observation is the status of the first app at one moment.
type observation struct {
	Status      core.Status
	Problems    []types.Problem
	Degradation *struct{ Since core.Timestamp }
	Diagnosis   struct{ Onset core.Onset }

	at          time.Time
	disturbedAt time.Time
	fault       Behavior
	messages    int // the number of messages so far
}

func (o observation) has(kinds ...types.ProblemKind) bool {
	return slices.ContainsFunc(o.Problems, func(p types.Problem) bool { return slices.Contains(kinds, p.Kind) })
}

// isHarmFirst reports whether the first problem is one that harms users.
func (o observation) isHarmFirst() bool { return len(o.Problems) > 0 && o.Problems[0].HarmsUsers }

func (o observation) String() string {
	text := fmt.Sprintf("%s %s, %d messages", o.at.UTC().Format(time.TimeOnly), o.Status, o.messages)
	if o.Degradation != nil {
		text += fmt.Sprintf(", since %s", o.Degradation.Since)
	}
	for _, p := range o.Problems {
		text += fmt.Sprintf(" [%s: %s]", p.Kind, p.Message)
	}
	return text
}

func playDisturbed(t *testing.T, in incident) *disturbedPlay {
	sim := newSimulation(t, &in.row)
	sim.gateways.prepare(rand.New(rand.NewPCG(in.seed, 0)), in.has(reload))

	options := Options{Site: in.site, Seed: in.seed, LogsTranscript: *transcript}
	p := &disturbedPlay{play: newPlay(t, sim, &in.row, options), in: in, sim: sim, pending: in.disturbances}
	defer p.open()()
	p.awaitStart()

	p.startedAt = time.Now().Add(-earliestDisturbance)
	p.disturbUntil(p.startedAt)
	p.begin()
	p.startCommand()

	// The last disturbance may have destroyed the evidence, so the incident gets its whole time once more.
	var last time.Duration
	for _, d := range in.disturbances {
		last = max(last, d.at)
	}
	p.observeUntil(p.startedAt.Add(last + max(min(p.Limit(p.Site), 2*minute), minute)))
	p.judgeAgreement()
	p.observeUntil(p.startedAt.Add(last + p.Limit(p.Site) + alertDelay + quietTime))
	p.judgeAgreement()

	p.judgeObservations()
	p.judgeAlertTimes()
	p.judgeClaims(p.disturbedClaims(), columnAlerts, describeMessages(p.world.Messages(p.group)))
	return p
}

// startCommand runs the row's command without waiting. The table judges what it prints while it waits.
func (p *disturbedPlay) startCommand() {
	if p.Command == "" {
		return
	}

	time.Sleep(p.CommandDelay)
	command, _, _ := strings.Cut(string(p.Command), " --timeout")
	stdin, args := p.expand(Command(command))
	if args[0] != "secret" {
		args = append(args, "--wait=false", "--force")
	}
	p.mustRun(stdin, args...)
}

func (p *disturbedPlay) observeUntil(end time.Time) {
	for time.Now().Before(end) {
		p.disturbUntil(time.Now().Add(observationInterval))

		o := p.observe()
		p.observations = append(p.observations, o)
		if p.LogsTranscript {
			p.t.Log(o)
		}
	}
}

func (p *disturbedPlay) observe() observation {
	o := observation{at: time.Now(), disturbedAt: p.disturbedAt, fault: p.script.Fault, messages: len(p.world.Messages(p.group))}
	if body := p.world.Get("/v2/status/apps" + p.apps[0]); json.Unmarshal([]byte(body), &o) != nil {
		p.t.Fatalf("cannot read the status: %s", body)
	}
	return o
}

// disturbUntil lets the given time come, and causes the disturbances that are due meanwhile.
func (p *disturbedPlay) disturbUntil(end time.Time) {
	for len(p.pending) > 0 && p.startedAt.Add(p.pending[0].at).Before(end) {
		time.Sleep(time.Until(p.startedAt.Add(p.pending[0].at)))
		p.disturb(p.pending[0].change)
		if !slices.Contains([]change{waitingScaleUp, drain, kill}, p.pending[0].change) {
			p.disturbedAt = time.Now()
		}
		p.pending = p.pending[1:]
	}
	time.Sleep(time.Until(end))
}

func (p *disturbedPlay) disturb(c change) {
	if p.LogsTranscript {
		p.t.Log(c)
	}

	switch c {
	case failover:
		p.world.Cause(LeaderFails, "")
	case departure:
		p.haveLeft.Store(true)
	case reload:
		p.sim.gateways.reload()
	case silentGateway:
		p.sim.gateways.silenceOne(disturbanceTime)
	case release:
		p.try("deploy - --force --wait=false")
	case canary:
		p.try("deploy - --force --wait=false --canary 1")
	case waitingScaleUp:
		p.sim.mesos.withholdOffers(disturbanceTime)
		p.try("scale APP +1 --yes --force --wait=false")
	case drain, kill:
		p.disturbTask(c)
	default:
		// A fault that is over does not return.
		if p.script.Fault != (Behavior{}) {
			p.script.Fault = symptoms[c]
			p.world.SetScript(p.group, p.script)
		}
	}
}

func (p *disturbedPlay) disturbTask(c change) {
	tasks := p.tasks()
	if len(tasks) == 0 {
		return
	}

	victim := tasks[p.in.seed%uint64(len(tasks))]
	if c == drain {
		p.try(Command("agent drain " + victim.Host + " --yes --wait=false"))
	} else {
		p.try(Command("task kill " + victim.ID + " --yes --force --wait=false"))
	}
}

// try runs a command that the state of the app may not allow, such as a canary of an app that has no stable version.
func (p *disturbedPlay) try(c Command) {
	stdin, args := p.expand(c)
	r := p.run(stdin, args...)
	if slices.ContainsFunc([]string{"unknown flag", "unknown command"}, func(text string) bool {
		return strings.Contains(strings.ToLower(r.output), text)
	}) {
		p.t.Fatalf("cannot stage the disturbance: %v", r)
	}
}
