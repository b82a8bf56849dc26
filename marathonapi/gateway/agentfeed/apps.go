package agentfeed

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"reflect"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/state"
	"stadion/marathonapi/render"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

// catalog holds the apps and pods as the agents know them, sorted by ID. It is immutable.
type catalog []catalogEntry

type catalogEntry struct {
	app      *routing.AppState
	revision uint64
}

// advance returns the catalog for a later snapshot of the same term, and the changes that lead to it. It applies those
// changes to the digests.
func (c catalog) advance(snap *state.Snapshot, digests *Digests) (next catalog, changes []Change) {
	record := func(old *routing.AppState, change Change) {
		changes = append(changes, change)
		digests.applyChange(old, change)
	}

	next = make(catalog, 0, snap.SpecCount())
	for spec, revision := range snap.SpecRevisions(core.Root) {
		for len(c) > 0 && c[0].app.ID < spec.SpecID() {
			record(c[0].app, Change{Removed: c[0].app.ID})
			c = c[1:]
		}

		var entry catalogEntry
		if len(c) > 0 && c[0].app.ID == spec.SpecID() {
			entry, c = c[0], c[1:]
		}

		if entry.app == nil || entry.revision != revision {
			app := describe(snap, spec)
			if !reflect.DeepEqual(entry.app, app) {
				record(entry.app, diff(entry.app, app))
			}
			entry = catalogEntry{app, revision}
		}
		next = append(next, entry)
	}

	for _, entry := range c {
		record(entry.app, Change{Removed: entry.app.ID})
	}
	return next, changes
}

// hasVIP reports whether agents proxy connections to an app.
func (c catalog) hasVIP(id core.PathID) bool {
	n, exists := slices.BinarySearchFunc(c, id, func(e catalogEntry, id core.PathID) int {
		return strings.Compare(string(e.app.ID), string(id))
	})
	return exists && slices.ContainsFunc(c[n].app.Definition.Ports, func(p routing.PortDefinition) bool { return len(p.Labels) > 0 })
}

// diff returns the change from old, which may be nil, to app.
func diff(old, app *routing.AppState) Change {
	if old == nil {
		return Change{App: app}
	}

	change := Change{App: new(*app)}
	change.App.Tasks = nil
	for n := range app.Tasks {
		task := &app.Tasks[n]
		if at, exists := old.FindTask(task.ID); !exists || !reflect.DeepEqual(&old.Tasks[at], task) {
			change.App.Tasks = append(change.App.Tasks, *task)
		}
	}

	for _, task := range old.Tasks {
		if _, exists := app.FindTask(task.ID); !exists {
			change.RemovedTasks = append(change.RemovedTasks, task.ID)
		}
	}
	return change
}

// describe returns the part of an app's state that agents may know. It names each field, so that a new one stays private.
func describe(snap *state.Snapshot, spec core.RunSpec) *routing.AppState {
	full := RoutingState(snap, spec)
	app := &routing.AppState{
		ID:              full.ID,
		IsPod:           full.IsPod,
		Version:         full.Version,
		ConfigChangedAt: full.ConfigChangedAt,
		Instances:       full.Instances,
		Definition:      describePorts(full.Definition),
		OldDefinitions:  map[core.Timestamp]*routing.Definition{},
		Tasks:           full.Tasks,
		Canary:          full.Canary,
		HasVerdicts:     true,
		IsNew:           full.IsNew,
		Predecessor:     full.Predecessor,
	}

	for _, task := range app.Tasks {
		if _, isKnown := app.DefinitionAt(task.Version); isKnown {
			continue
		}
		if old, exists := snap.SpecAt(app.ID, task.Version); exists {
			app.OldDefinitions[task.Version] = describePorts(routing.StateWithoutTasks(old).Definition)
		}
	}
	return app
}

// RoutingState returns the state that a public gateway derives from the API.
func RoutingState(snap *state.Snapshot, spec core.RunSpec) *routing.AppState {
	if pod, isPod := spec.(*core.Pod); isPod {
		status := render.PodStatus(snap, pod)
		status.Serving = render.Serving(snap, pod)
		render.MarkStopping(snap, &status)
		return routing.NewPodState(&status, nil)
	}

	app := &types.App{App: *spec.(*core.App), Tasks: render.TaskAddresses(snap, spec.SpecID()), Serving: render.Serving(snap, spec)}
	return routing.NewAppState(app, nil)
}

// describePorts returns the ports of a definition without any labels other than VIPs.
func describePorts(full *routing.Definition) *routing.Definition {
	d := &routing.Definition{HasContainerNetwork: full.HasContainerNetwork, HasMembers: full.HasMembers}
	for _, p := range full.Ports {
		port := routing.PortDefinition{Name: p.Name, TCP: p.TCP, UDP: p.UDP, ContainerPort: p.ContainerPort, HasHostPort: p.HasHostPort}
		port.Labels = maps.Clone(p.Labels)
		maps.DeleteFunc(port.Labels, func(name, _ string) bool { return !strings.HasPrefix(name, discovery.VIPLabelPrefix) })

		// An agent only compares routes, in order to match the ports of two versions.
		if p.Route != "" {
			digest := sha256.Sum256([]byte(p.Route))
			port.Route = hex.EncodeToString(digest[:6])
		}
		d.Ports = append(d.Ports, port)
	}
	return d
}
