package capacity

import (
	"cmp"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

// minBacklogWait is how long an instance must wait for an offer before it is added to the backlog.
const minBacklogWait = 30 * time.Second

// demandKey identifies waiting instances that have the same requirements.
type demandKey struct {
	owner   string // ID of an app or pod, or key of a job
	version core.Timestamp
	role    string
	task    *core.JobTask // nil for apps and pods
}

// demand is a group of instances with the same requirements that wait for capacity.
type demand struct {
	key       demandKey
	need      offers.Need
	instances []*core.Instance
	placed    int     // number of instances that the estimate has placed
	pools     []*pool // pools whose empty agents have room for an instance
	// newAgents counts, per pool, the new agents on which the estimate has placed these instances. The key is
	// "attribute:value".
	newAgents map[string]int
}

func (d *demand) isSatisfied() bool { return d.placed == len(d.instances) }

// findBacklog returns the groups of instances that have waited longer than minBacklogWait and need only a Mesos offer.
// The groups are in launch queue order.
func (c *Controller) findBacklog(cluster *cluster, cfg *offers.Config) (backlog []*demand) {
	blockedAt := make(map[demandKey]time.Time)
	now := core.NewTimestamp(cluster.now)
	for _, d := range groupWaitingInstances(cluster.view) {
		if !explain.Summarize(cluster.view, *cfg, d.need.Spec, now, nil).IsWaitingForCapacity() {
			blockedAt[d.key] = cluster.now
			continue
		}

		// The time during which the instances waited for something else, such as a launch delay, does not count.
		blockedAt[d.key] = c.blockedAt[d.key]
		if cluster.now.Sub(blockedAt[d.key]) <= minBacklogWait || cluster.now.Sub(c.connectedAt) <= minBacklogWait {
			continue
		}
		d.instances = slices.DeleteFunc(d.instances, func(i *core.Instance) bool {
			return now.Sub(i.QueuedAt) <= minBacklogWait
		})
		if len(d.instances) == 0 {
			continue
		}

		d.need.Compiled = offers.Compile(cfg, d.need.Spec)
		if d.need.Compiled.RunsOn(core.Mesos, d.instances[0]) {
			d.countPlaced(cluster.view)
			backlog = append(backlog, d)
		}
	}
	c.blockedAt = blockedAt
	return backlog
}

// groupWaitingInstances groups the waiting instances by their requirements. The groups of apps and pods come before the
// groups of job runs. It omits instances with a reservation, because they wait for one particular agent.
func groupWaitingInstances(view *state.View) []*demand {
	var specs, runs []*demand
	byKey := make(map[demandKey]*demand)
	for id, counts := range view.AllCounts() {
		if counts.Waiting == 0 {
			continue
		}
		for i := range view.WaitingOf(id) {
			spec, key := requirementsOf(view, i)
			if spec == nil || i.Reservation != nil {
				continue
			}

			d := byKey[key]
			if d == nil {
				d = &demand{key: key, need: offers.Need{Spec: spec}}
				byKey[key] = d
				if id.IsRun() {
					runs = append(runs, d)
				} else {
					specs = append(specs, d)
				}
			}
			d.instances = append(d.instances, i)
		}
	}

	slices.SortStableFunc(specs, func(a, b *demand) int { return cmp.Compare(a.key.owner, b.key.owner) })
	return append(specs, runs...)
}

// requirementsOf returns the definition that a waiting instance will run, and the key of the instance's group. The
// definition is nil if it is unknown.
func requirementsOf(view *state.View, i *core.Instance) (core.RunSpec, demandKey) {
	if run, isRun := view.LiveRun(i.Spec); isRun {
		return view.RequirementsOfRun(i), demandKey{string(run.Job), i.Version, i.Role, view.SharedTaskOf(run)}
	}
	spec, isDefined := view.Spec(i.Spec)
	if !isDefined {
		return nil, demandKey{}
	}

	if !spec.SpecVersionInfo().IsUpToDate(i.Version) {
		spec, _ = view.SpecOf(i)
	}
	return spec, demandKey{owner: string(i.Spec), version: spec.SpecVersionInfo().LastConfigChangeAt, role: i.Role}
}

// countPlaced records the spec's placed instances in d.need.Counts, which constraints such as UNIQUE and GROUP_BY use.
func (d *demand) countPlaced(view *state.View) {
	d.need.Counts = offers.NewCounts(d.need.Compiled, nil)
	current, isAppOrPod := view.Spec(d.need.Spec.SpecID())
	if !isAppOrPod || !d.need.Compiled.DependsOnPlacement() {
		return
	}

	d.need.TargetInstances = current.InstanceCount()
	for i := range view.InstancesOf(current.SpecID()) {
		if view.IsPlaced(i) {
			d.need.Counts.Add(offers.Placed{Instance: i.ID, Version: i.Version, Agent: i.Agent})
		}
	}
}

// maintenanceWindows returns the agents' maintenance windows by agent ID. It reads them from the offers that were
// rejected for the backlog, because the master's list of agents does not contain them.
func maintenanceWindows(view *state.View, backlog []*demand) map[string]*offers.Unavailability {
	windows := make(map[string]*offers.Unavailability)
	for _, d := range backlog {
		stats := view.Stats(d.instances[0].Spec)
		if stats == nil {
			continue
		}
		for id, last := range stats.LastRejected() {
			if o, ok := last.Offer.(*offers.Offer); ok && o.Unavailability != nil {
				windows[id] = o.Unavailability
			}
		}
	}
	return windows
}
