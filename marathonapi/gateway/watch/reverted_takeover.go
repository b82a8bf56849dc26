package watch

import (
	"cmp"
	"context"
	"maps"
	"net"
	"reflect"
	"slices"
	"strconv"
	"time"

	"stadion/core"
	"stadion/marathonapi/routing"
)

// After "stadion takeover revert", Marathon resumes with its state from before the takeover. It lists old definitions and
// tasks that have terminated, and it does not know the tasks that are serving. The gateway therefore holds each app in its
// last state from Stadion until Marathon has caught up on that app.

const (
	// maxHold ends the hold of an app whose tasks cannot be probed or are never killed.
	maxHold = time.Hour
	// maxDeletedHold is the time that the revert gets to delete the apps that only Marathon has.
	maxDeletedHold = time.Minute
)

// handBack is the progress of the change from Stadion to Marathon. It is immutable.
type handBack struct {
	since  time.Time            // when Marathon was first read; zero if the gateway has not come from Stadion
	held   map[core.PathID]bool // the apps for which Marathon's responses and events are ignored
	owners map[string]string    // the ID of Stadion's task at each address key
}

// hasLeftStadion reports whether Marathon has responded for an app whose known state comes from Stadion.
func (f *fetcher) hasLeftStadion() bool {
	return slices.ContainsFunc(f.apps, func(s *routing.AppState) bool {
		return !s.HasVerdicts && f.known[s.ID] != nil && f.known[s.ID].HasVerdicts
	})
}

// holdRoutes updates f.handBack after a listing.
func (f *fetcher) holdRoutes(ctx context.Context) {
	// Only Stadion sends event IDs and verdicts, and its state needs no hold.
	if f.eventID != "" || slices.ContainsFunc(f.apps, func(s *routing.AppState) bool { return s.HasVerdicts }) {
		f.handBack = handBack{}
		return
	}

	next := handBack{since: f.handBack.since, held: map[core.PathID]bool{}, owners: map[string]string{}}
	maps.Copy(next.owners, f.handBack.owners)
	var ids []core.PathID
	for id, state := range f.known {
		if state == nil || !state.HasVerdicts {
			continue
		}
		next.since = cmp.Or(next.since, time.Now())
		ids = append(ids, id)
		for n := range state.Tasks {
			for _, key := range addressKeys(state, &state.Tasks[n]) {
				next.owners[key] = state.Tasks[n].ID
			}
		}
	}

	listed := map[core.PathID]*routing.AppState{}
	for _, state := range f.apps {
		listed[state.ID] = state
		// An app that only Marathon lists was probably deleted under Stadion, and must not take its routes back.
		if f.known[state.ID] == nil && time.Since(next.since) < maxDeletedHold {
			ids = append(ids, state.ID)
		}
	}

	forEach(ids, concurrentProbes, func(id core.PathID) {
		isHeld := time.Since(next.since) < maxHold && next.mustHold(ctx, f.known[id], listed[id])
		// A canceled probe looks like a dead task, so it must not end a hold.
		if isHeld || ctx.Err() != nil {
			f.mu.Lock()
			defer f.mu.Unlock()
			next.held[id] = true
		}
	})
	f.handBack = next
}

// mustHold reports whether Stadion's last state of an app serves better than Marathon's. One of the states may be nil.
func (h *handBack) mustHold(ctx context.Context, last, listed *routing.AppState) bool {
	if last == nil {
		return h.countServing(ctx, listed) == 0
	}

	// If Marathon already agrees with Stadion, the switch changes nothing and needs no probes.
	isCurrent := listed != nil && (listed.Version >= last.Version || hasSameDefinition(listed, last))
	isSameLaunch := func(a, b routing.TaskState) bool { return a.ID == b.ID && a.Launch == b.Launch }
	if isCurrent && slices.EqualFunc(last.Tasks, listed.Tasks, isSameLaunch) {
		return false
	}

	// A hold protects only tasks that still serve. It ends when Marathon has the current definition and the switch costs no
	// capacity that the app needs.
	serving := h.countServing(ctx, last)
	if serving == 0 {
		return false
	}
	return !isCurrent || h.countServing(ctx, listed) < min(serving, listed.Instances)
}

// hasSameDefinition reports whether two states of an app agree in their instance count, labels and definition.
func hasSameDefinition(a, b *routing.AppState) bool {
	return a.Instances == b.Instances && maps.Equal(a.Labels, b.Labels) && reflect.DeepEqual(a.Definition, b.Definition)
}

// countServing returns the number of available tasks that accept connections. A terminated task does not count if another
// task has taken its port.
func (h *handBack) countServing(ctx context.Context, state *routing.AppState) (count int) {
	for _, t := range state.Tasks {
		isTaken := slices.ContainsFunc(addressKeys(state, &t), func(key string) bool { return cmp.Or(h.owners[key], t.ID) != t.ID })
		isAvailable := isTarget(state, &t) && state.AvailabilityOf(&t) != core.Unproven
		if isAvailable && !isTaken && isListening(ctx, state, &t) {
			count++
		}
	}
	return count
}

// isListening reports whether a task accepts a TCP connection, or has no TCP port that could be probed.
func isListening(ctx context.Context, state *routing.AppState, t *routing.TaskState) bool {
	definition, _ := state.DefinitionAt(t.Version)
	if !slices.ContainsFunc(definition.Ports, func(p routing.PortDefinition) bool { return p.TCP }) {
		return true
	}

	var addresses []string
	for _, port := range t.HostPorts {
		addresses = append(addresses, net.JoinHostPort(t.Host, strconv.Itoa(port)))
	}
	for _, port := range definition.Ports {
		if definition.HasContainerNetwork && len(t.IPs) > 0 {
			addresses = append(addresses, net.JoinHostPort(t.IPs[0].String(), strconv.Itoa(int(port.ContainerPort))))
		}
	}

	dialer := net.Dialer{Timeout: probeTimeout}
	for _, address := range addresses {
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err == nil {
			_ = conn.Close()
			return true
		}
	}
	return false
}
