package watch

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/dial"
	"stadion/marathonapi/routing"
)

const (
	concurrentProbes = 64
	probeTimeout     = time.Second
	// probeSpacing is the time that each retained task adds to the interval between two rounds of probes.
	probeSpacing = 2 * time.Millisecond
)

// retentionState tracks the apps and tasks that are kept although they were missing from a full listing.
type retentionState struct {
	unlistedApps map[core.PathID]bool
	probeAt      time.Time
	isProbing    bool
}

// isTarget reports whether a task can receive connections.
func isTarget(state *routing.AppState, t *routing.TaskState) bool {
	definition, _ := state.DefinitionAt(t.Version)
	isStopping := t.IsStopping || t.State == core.TaskKilling
	return t.IsRunning() && !isStopping && len(definition.Ports) > 0
}

// reconcileOmissions removes the apps that are missing from a full listing. However, if more than half of the known
// targets are missing, the gateway has probably lost permissions or reached the wrong cluster. In that case, it retains
// the missing apps and targets instead of removing them.
func (w *Watcher) reconcileOmissions(previous, listed []*routing.AppState) {
	isListed := make(map[core.PathID]bool, len(listed))
	for _, state := range listed {
		isListed[state.ID] = true
	}

	omitted := make(map[core.PathID][]routing.TaskState)
	known, omittedCount := 0, 0
	for _, old := range previous {
		for _, t := range old.Tasks {
			if !isTarget(old, &t) {
				continue
			}
			known++
			if _, found := w.builder.App(old.ID).FindTask(t.ID); !found || !isListed[old.ID] {
				omitted[old.ID] = append(omitted[old.ID], t)
				omittedCount++
			}
		}
	}

	isSuspicious := 2*omittedCount > known
	if isSuspicious && w.status.RetainedTargets == 0 {
		w.config.Log.Warn("the API omitted most targets; keeping them while they accept connections",
			zap.Int("omitted", omittedCount), zap.Int("known", known))
	}

	unlisted := make(map[core.PathID]bool)
	for _, old := range previous {
		// A target that is already retained stays, because the next list looks plausible as soon as enough others have died.
		tasks := slices.DeleteFunc(omitted[old.ID], func(t routing.TaskState) bool {
			return !isSuspicious && !t.IsRetained
		})
		switch {
		case !isListed[old.ID] && !isSuspicious && len(tasks) == 0:
			w.removeApp(old.ID)
		case !isListed[old.ID]:
			// Keep the app even if it has no targets, so that its routes do not fall through to other apps.
			unlisted[old.ID] = true
			state := *old
			state.Tasks = nil
			w.retainTasks(&state, old, tasks)
		case len(tasks) > 0:
			w.retainTasks(w.builder.App(old.ID), old, tasks)
		}
	}

	// Lists are frequent while tasks are retained, so only the first one starts a round of probes.
	if w.status.RetainedTargets == 0 {
		w.retention.probeAt = time.Time{}
	}
	w.retention.unlistedApps = unlisted
	w.removeSupersededTasks()
}

// retainTasks copies the given tasks from an app's old state to its new state, and marks them as retained.
func (w *Watcher) retainTasks(state, old *routing.AppState, tasks []routing.TaskState) {
	state = state.Clone()
	definitions := make(map[core.Timestamp]*routing.Definition)
	maps.Copy(definitions, state.OldDefinitions)

	for _, t := range tasks {
		t.IsRetained = true
		at, _ := state.FindTask(t.ID)
		state.Tasks = slices.Insert(state.Tasks, at, t)
		definitions[t.Version], _ = old.DefinitionAt(t.Version)
	}
	state.OldDefinitions = definitions
	w.setApp(state)
}

// addressKeys returns the addresses on which a task listens: "host:port" for each host port, and the IP addresses of
// the container if it is on a container network.
func addressKeys(state *routing.AppState, t *routing.TaskState) []string {
	var keys []string
	for _, port := range t.HostPorts {
		keys = append(keys, t.Host+":"+strconv.Itoa(port))
	}
	if definition, _ := state.DefinitionAt(t.Version); definition.HasContainerNetwork {
		for _, ip := range t.IPs {
			keys = append(keys, ip.String())
		}
	}
	return keys
}

// removeSupersededTasks removes retained and unreachable tasks whose address has been reused by another task. If no
// retained task is left, it also removes the apps that were missing from the last listing.
func (w *Watcher) removeSupersededTasks() {
	var withUnreachable []*routing.AppState
	for state := range w.builder.UnsettledApps() {
		if slices.ContainsFunc(state.Tasks, func(t routing.TaskState) bool { return t.IsUnreachable() }) {
			withUnreachable = append(withUnreachable, state)
		}
	}

	w.status.RetainedTargets = 0
	if len(withUnreachable) > 0 {
		// A probe cannot tell who listens on a reused address, so one app's requests would reach another app.
		taken := w.takenAddresses(withUnreachable)
		for _, state := range withUnreachable {
			w.removeTasks(state, func(t routing.TaskState) bool {
				return t.IsUnreachable() &&
					slices.ContainsFunc(addressKeys(state, &t), func(key string) bool { return taken[key] })
			})
			for _, t := range w.builder.App(state.ID).Tasks {
				if t.IsRetained {
					w.status.RetainedTargets++
				}
			}
		}
	}

	if w.status.RetainedTargets == 0 {
		for id := range w.retention.unlistedApps {
			w.removeApp(id)
		}
		w.retention.unlistedApps = nil
	}
}

// takenAddresses returns the address keys of the tasks that are known to exist. It may omit the tasks that cannot have the address
// of an unreachable task of the given apps.
func (w *Watcher) takenAddresses(apps []*routing.AppState) map[string]bool {
	hosts, ips := make(map[string]bool), make(map[netip.Addr]bool)
	for _, state := range apps {
		for n := range state.Tasks {
			if t := &state.Tasks[n]; t.IsUnreachable() {
				hosts[t.Host] = true
				for _, ip := range t.IPs {
					ips[ip] = true
				}
			}
		}
	}

	// This runs for every table while an agent is unreachable, and building the keys of all tasks would cost more than the table.
	mayCollide := func(t *routing.TaskState) bool {
		return hosts[t.Host] || slices.ContainsFunc(t.IPs, func(ip netip.Addr) bool { return ips[ip] })
	}

	taken := make(map[string]bool)
	for state := range w.builder.Apps() {
		for n := range state.Tasks {
			if t := &state.Tasks[n]; mayCollide(t) && !t.IsUnreachable() && stateOrder[t.State] != 0 {
				for _, key := range addressKeys(state, t) {
					taken[key] = true
				}
			}
		}
	}
	return taken
}

// startProbes probes all retained tasks in the background, and removes the tasks that do not accept connections.
func (w *Watcher) startProbes(ctx context.Context, now time.Time) {
	r := &w.retention
	if w.status.RetainedTargets == 0 || w.table == nil {
		return
	}
	interval := max(w.intervals.probe, time.Duration(w.status.RetainedTargets)*probeSpacing)
	if r.isProbing || !isDue(&r.probeAt, now, interval) {
		return
	}

	var tasks []routing.Task
	for _, app := range w.table.Apps {
		state := w.builder.App(app.ID)
		for _, task := range app.Tasks {
			if at, found := cmp.Or(state, &routing.AppState{}).FindTask(task.ID); found && state.Tasks[at].IsRetained {
				tasks = append(tasks, task)
			}
		}
	}

	r.isProbing = true
	w.workers.Go(func() {
		var dead sync.Map
		forEach(tasks, concurrentProbes, func(task routing.Task) {
			if !acceptsConnections(ctx, &task) && ctx.Err() == nil {
				dead.Store(task.ID, true)
			}
		})

		w.post(ctx, func() {
			r.isProbing = false
			for state := range w.builder.UnsettledApps() {
				w.removeTasks(state, func(t routing.TaskState) bool {
					_, isDead := dead.Load(t.ID)
					// The server may have confirmed the task during the probe, and its word takes precedence.
					return t.IsRetained && isDead
				})
			}
		})
	})
}

// acceptsConnections reports whether one of a task's TCP ports accepts a connection. It assumes so if it cannot try.
func acceptsConnections(ctx context.Context, task *routing.Task) bool {
	dialer := net.Dialer{Timeout: probeTimeout}
	for _, port := range task.Ports {
		if !port.TCP || port.Port == 0 || len(task.Addrs) == 0 {
			continue
		}
		address := netip.AddrPortFrom(task.Addrs[0], port.Port).String()
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err == nil {
			_ = conn.Close()
		}
		if err == nil || dial.IsLocalError(err) {
			return true
		}
	}
	return false
}
