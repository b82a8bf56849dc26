package render

import (
	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/offers"
)

// StallExplainer returns the explanation for a stalled deployment.
type StallExplainer func(state.Stall) StallCause

// StallCause holds the parts of an app's explanation that the list of deployments shows.
type StallCause struct {
	WaitingFor string
	Text       string
	Diagnosis  *core.Diagnosis // may be nil
}

// Deployment encodes a running or failed deployment. Fields that extend Marathon's format are included only on request, because
// some clients fail on unknown keys. The "failure" and "stall" fields are included only if explainStall is non-nil, and
// the "weights" field only if withWeights is set.
func (e *Encoder) Deployment(snap *state.Snapshot, d *core.Deployment, explainStall StallExplainer, withWeights bool) {
	e.StrField(`{"id":`, d.ID)
	e.Raw(`,"version":`)
	e.Timestamp(d.Version)

	affected := d.AffectedSpecs()
	e.Raw(`,"affectedApps":`)
	e.affectedIDs(affected, false)
	e.Raw(`,"affectedPods":`)
	e.affectedIDs(affected, true)

	e.Raw(`,"steps":`)
	e.steps(d.Steps)
	e.Raw(`,"currentActions":[`)
	first := true
	for _, a := range d.CurrentActions() {
		e.Comma(&first)
		e.action(a)
		e.Raw(`,"readinessCheckResults":`)
		e.readiness(snap, a.Spec)
		e.Raw("}")
	}
	e.IntField(`],"currentStep":`, d.CurrentStep)
	e.IntField(`,"totalSteps":`, len(d.Steps))

	if explainStall != nil && d.Failure != "" {
		e.StrField(`,"failure":`, d.Failure)
	}
	if stall, ok := snap.Stall(d.ID); explainStall != nil && ok {
		e.Raw(`,"stall":`)
		e.stall(snap, &stall, explainStall(stall))
	}
	if withWeights {
		if weights := observed.CanaryWeights(&snap.View, d); len(weights) > 0 {
			e.Raw(`,"weights":`)
			e.JSON(weights)
		}
	}
	e.Raw("}")
}

// steps encodes the steps of a deployment. The output is the same as the JSON encoding of core.WireSteps(list). The
// encoding is hand-written for speed, because steps make up most of a long deployment list.
func (e *Encoder) steps(list []core.Step) {
	e.Raw("[")
	for n, s := range list {
		if n > 0 {
			e.Raw(",")
		}
		e.Raw(`{"actions":[`)
		first := true
		for _, a := range s.Actions {
			e.Comma(&first)
			e.action(a)
			e.Raw("}")
		}
		e.Raw("]}")
	}
	e.Raw("]")
}

// action writes the kind and the target of an action. The caller must close the JSON object.
func (e *Encoder) action(a core.Action) {
	e.StrField(`{"action":`, a.WireName())
	if a.Pod {
		e.StrField(`,"pod":`, string(a.Spec))
	} else {
		e.StrField(`,"app":`, string(a.Spec))
	}
}

func (e *Encoder) affectedIDs(list []core.Action, pods bool) {
	e.Raw("[")
	first := true
	for _, a := range list {
		if a.Pod == pods {
			e.Comma(&first)
			e.Str(string(a.Spec))
		}
	}
	e.Raw("]")
}

// stall encodes the reason that a deployment is stalled. It includes the spec's last task failure and the most frequent
// reason for which offers were rejected.
func (e *Encoder) stall(snap *state.Snapshot, stall *state.Stall, explanation StallCause) {
	e.Raw(`{"since":`)
	e.Timestamp(stall.Since)
	e.StrField(`,"spec":`, string(stall.Spec))
	e.StrField(`,"waitingFor":`, explanation.WaitingFor)
	e.StrField(`,"text":`, explanation.Text)
	if explanation.Diagnosis != nil {
		e.StrField(`,"sentence":`, explanation.Diagnosis.Sentence)
	}
	e.IntField(`,"missing":`, stall.Missing)

	if f, ok := snap.Failure(stall.Spec); ok {
		e.Raw(`,"lastTaskFailure":`)
		e.JSON(f)
	}
	if stats := snap.Stats(stall.Spec); stats != nil {
		funnel := offers.Funnel(stats.Funnel)
		if reason, found := funnel.Top(); found {
			e.StrField(`,"topRejectReason":`, reason.String())
		}
	}
	e.Raw("}")
}
