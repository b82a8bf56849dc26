package takeover

import (
	"context"
	"net/http"
	"slices"

	"stadion/core"
)

// startWipe makes Marathon forget the terminated instances of the released stateless apps whose definitions it has. Marathon
// responds only after it has removed them all, so the request runs in the background until wait is called.
//
// Since 1.8, Marathon relaunches a lost task in the version of its instance, even while a deployment is replacing that version.
// The new definition alone therefore does not keep the old code from running.
func (c *converger) startWipe(ctx context.Context, m *marathonState) (wait func() error) {
	var ids []string
	for _, it := range c.plan.changes {
		switch {
		case !c.needsWipe(it):
		case m.isPartial:
			ids = append(ids, c.terminatedOf[it.id]...)
		case m.specs[it] != nil:
			ids = append(ids, c.listTerminated(m.specs[it])...)
		}
	}
	if len(ids) == 0 {
		return func() error { return nil }
	}

	result := make(chan error, 1)
	go func() {
		result <- c.marathon.Do(ctx, http.MethodPost, "/v2/tasks/delete?wipe=true", map[string]any{"ids": ids}, nil)
	}()
	return func() error { return <-result }
}

// needsWipe reports whether the terminated instances of an item are wiped instead of killed. A wipe destroys volumes, so this
// never applies to an app that is or was resident.
func (c *converger) needsWipe(it item) bool {
	return c.plan.isStatelessRelease(it) && c.isSettled(it) && c.record.Version.AtLeast(core.Compat1_8)
}

// isStatelessRelease reports whether an item is an app that may run twice and has a new configuration.
func (p *revertPlan) isStatelessRelease(it item) bool {
	return it.kind == kindApp && p.isReconfigured(it) && !p.isUrgent(it)
}

// groupTerminatedTasks returns the sorted IDs of the terminated tasks of each app and pod.
func (p *revertPlan) groupTerminatedTasks() map[core.PathID][]string {
	tasks := map[core.PathID][]string{}
	for id := range p.terminatedTasks {
		if parts, err := core.ParseTaskID(id); err == nil {
			owner := parts.Instance.Spec()
			tasks[owner] = append(tasks[owner], string(id))
		}
	}

	for _, ids := range tasks {
		slices.Sort(ids)
	}
	return tasks
}
