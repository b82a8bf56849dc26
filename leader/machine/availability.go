package machine

import "stadion/core"

// recordAvailability must follow every input that can change the availability of a running instance with checks. It
// publishes the change, and stores that the instance was available if it no longer is. The argument before is the
// availability before the input.
func (h *healthChecker) recordAvailability(id core.InstanceID, before core.Availability) {
	i, exists := h.state.Instance(id)
	if !exists || i.Condition != core.Running {
		return
	}

	after := h.availabilityOf(i)
	if after == before {
		return
	}

	// An instance that has served can never be unproven again, and the next leader must know that.
	if after == core.Unproven {
		after = core.Lapsed
		i = i.Clone()
		i.WasAvailable = true
		h.machine.putInstance(i)
	}

	h.publishAvailability(i, after)
}

func (h *healthChecker) publishAvailability(i *core.Instance, availability core.Availability) {
	h.publish(core.EventInstanceAvailability, i.Spec, core.AvailabilityChanged{
		AppID:        i.Spec,
		InstanceID:   i.ID,
		TaskID:       i.Tasks[0].ID,
		Availability: availability,
	})
}
