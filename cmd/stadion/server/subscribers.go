package server

import (
	"context"

	"stadion/leader/machine"
)

// watchSubscribers reports to the scheduler whether any event stream has asked to be notified before tasks are killed.
// It runs until ctx is canceled. The scheduler delays kills only while such a stream is open.
func (t *term) watchSubscribers(ctx context.Context) {
	reported := false
	for {
		arePresent, changed := t.front.api.StoppingSubscribers()
		if arePresent != reported && t.loop.Post(machine.StoppingSubscribers{ArePresent: arePresent}) {
			reported = arePresent
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
