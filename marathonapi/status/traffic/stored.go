package traffic

// This file converts between the degradations in memory and the stored ones, from which a new leader continues.

import (
	"math"
	"reflect"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// symptomNames holds the values of core.RequestSymptom.Name.
var symptomNames = [...]string{Failing: "failing", Hanging: "hanging", Rejecting: "rejecting", Slow: "slow"}

// updateRecord follows the beginning of an app's problem, and returns the row that must be stored, or nil if the stored one is current.
// A row without symptoms ends the stored degradation.
func (a *app) updateRecord(view *state.View, spec core.RunSpec, now core.Timestamp) *core.Degradation {
	id := spec.SpecID()
	stored := view.Degradation(id)

	d := a.describeDegradation(view, spec, now)
	if d == nil {
		a.earliest, a.since = 0, 0
		if stored == nil {
			return nil
		}
		return &core.Degradation{Spec: id}
	}

	a.earliest, a.since = d.Earliest, d.Since
	record := &core.Degradation{Spec: id, Earliest: d.Earliest, Since: d.Since}
	if a.hasCurrentDegradation(view, spec, now) {
		record.BeganWith, record.SeenWith = a.degradationVersion, a.seenWith
		record.Symptoms = append(record.Symptoms, a.degradation.record(""))
	}
	for _, o := range d.Outliers[:min(len(d.Outliers), core.MaxDegradedInstances)] {
		record.Symptoms = append(record.Symptoms, o.degradation.record(o.Instance.ID))
	}

	if reflect.DeepEqual(record, stored) {
		return nil
	}
	return record
}

// record returns the stored form of a degradation. Its values rarely change, so that a lasting degradation causes few writes.
func (t *degradation) record(id core.InstanceID) core.RequestSymptom {
	s := core.RequestSymptom{
		Instance:    id,
		Name:        symptomNames[t.symptom],
		Since:       t.firstAt,
		Share:       math.Exp2(math.Floor(math.Log2(t.shareAtLast))),
		PauseMs:     min(t.longestPause, maxRecoveryTime).Milliseconds(),
		IsConfirmed: t.isConfirmed(),
		Before:      t.before,
	}
	if t.shareAtLast >= maxDegradationShare {
		s.Share = maxDegradationShare
	}
	if t.symptom == Slow {
		s.SlowerThanMs = types.SlowBounds[t.bound].Milliseconds()
	}
	return s
}

// inherit continues the stored degradation of an app, if it has one. The function admit returns the evidence about an instance, or nil.
func (a *app) inherit(view *state.View, spec core.RunSpec, admit func(core.InstanceID) *instance, now core.Timestamp) {
	stored := view.Degradation(spec.SpecID())
	if stored == nil {
		return
	}

	a.earliest, a.since = stored.Earliest, stored.Since
	a.degradationVersion, a.seenWith = stored.BeganWith, stored.SeenWith
	for _, s := range stored.Symptoms {
		t := inheritDegradation(s, now)
		if t == nil {
			continue
		}

		if s.Instance == "" {
			a.degradation = t
		} else if i := admit(s.Instance); i != nil {
			i.degradation, i.isOutlier = t, true
		}
	}
}

// inheritDegradation is the inverse of degradation.record. It returns nil for a symptom that this release does not know.
func inheritDegradation(s core.RequestSymptom, now core.Timestamp) *degradation {
	n := slices.Index(symptomNames[:], s.Name)
	if n < 0 {
		return nil
	}

	m := measure{symptom: Symptom(n)}
	if m.symptom == Slow {
		if m.bound = slices.Index(types.SlowBounds[:], time.Duration(s.SlowerThanMs)*time.Millisecond); m.bound < 1 {
			return nil
		}
	}

	return &degradation{
		measure:      m,
		since:        startOfPeriod(s.Since),
		earliestAt:   s.Since.Add(-maxSampleDelay),
		firstAt:      s.Since,
		lastAt:       s.Since,
		countedFrom:  startOfPeriod(now),
		shareAtLast:  s.Share,
		longestPause: time.Duration(s.PauseMs) * time.Millisecond,
		before:       s.Before,
		wasConfirmed: s.IsConfirmed,
		isInherited:  true,
	}
}

// previewStored returns the evidence that an app has before a source has reported, or nil if it has no stored degradation.
func previewStored(view *state.View, spec core.RunSpec, now core.Timestamp) *app {
	if view.Degradation(spec.SpecID()) == nil {
		return nil
	}

	a := &app{instances: map[core.InstanceID]*instance{}}
	a.inherit(view, spec, func(id core.InstanceID) *instance {
		a.instances[id] = &instance{}
		return a.instances[id]
	}, now)
	return a
}
