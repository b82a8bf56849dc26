package offers

import (
	"slices"

	"stadion/core"
)

// scalarReasons holds the reasons that disappear when other tasks release enough resources.
const scalarReasons reasonSet = 1<<InsufficientCpus | 1<<InsufficientMemory | 1<<InsufficientDisk | 1<<InsufficientGpus

// Claim returns the part of an offer's remaining resources to keep free for up to count instances of a Need, given
// the resources that other tasks on the agent are expected to release. The result is empty if no instance would fit even
// then. fitsNow is true if an instance fits already. The role of the offer is ignored, because the engine may offer the
// same resources to the instance's role next. need.Compiled must be set. As in TryMatch, a panic counts as a misfit.
func Claim(cfg *Config, now core.Timestamp, offer *Offer, remaining []Resource, need *Need, expected core.Resources,
	count int) (claimed []Resource, fitsNow bool) {
	defer func() { _ = recover() }() // TryMatch reports the same panic.

	t := attempt{cfg: cfg, now: now, offer: offer, remaining: remaining, need: need, c: need.Compiled, inst: need.Instance}
	t.prepare()
	f := t.filter()
	reasons := t.rejectReasons(&f, true)

	// Keeping room on an agent that is unsuitable for another reason than its free amounts would only block jobs.
	if reasons&^scalarReasons != 0 || !t.portsFit(&f) {
		return nil, false
	}

	// Several instances may not fit on one agent if they count each other, need volumes or have a fixed port.
	isFixedPort := func(port int32) bool { return port > 0 }
	if t.c.dependsOnPlacement || len(t.c.volumes) > 0 || slices.ContainsFunc(t.c.ports, isFixedPort) {
		count = 1
	}

	free, _, _ := t.sumAccepted(&f)
	room := free.plus(scalarsOf(expected))
	each := t.requiredWithOverhead()
	t.required = scalars{}
	for ; count > 0 && room.covers(t.required.plus(each)); count-- {
		t.required = t.required.plus(each)
	}

	// The offer may hold less than the instances need. All that it holds is then claimed, so that released resources add up.
	taken := t.takeScalars(&f)
	if len(t.c.volumes) > 0 {
		if _, allFit := t.takeVolumes(&f, &taken); !allFit {
			return nil, false
		}
	}
	return taken.concat(nil, nil), reasons == 0
}

// covers reports whether s has at least as much of every resource as o.
func (s scalars) covers(o scalars) bool { return insufficientScalars(o, s) == 0 }
