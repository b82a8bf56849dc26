package takeover

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/compat"
	"stadion/marathonapi/definitions"
	"stadion/offers"
)

const maxFetchURILength = 1024 // Marathon's limit since 1.5

// addRejections lists the parts of a changed definition that Marathon would reject or ignore. Marathon cannot be asked,
// because it forwards all requests to Stadion.
func (p *revertPlan) addRejections(it item, r *record) {
	spec := p.wanted[it]
	reject := func(reason string) { p.rejected = append(p.rejected, it.String()+": "+reason) }

	for _, field := range compat.Unsupported(spec, r.Version, r.role()) {
		// compat.Definition leaves out unknown fields, but no definition works without its networks and volumes.
		if field == "networks" || strings.Contains(field, "volumes") {
			reject(field)
		} else {
			p.droppedFields = append(p.droppedFields, string(it.id)+": "+field)
		}
	}

	if pod, isPod := spec.(*core.Pod); isPod && len(pod.Networks) == 0 && r.Version == core.Compat1_4 {
		reject(`Marathon 1.4 requires networks; set them to [{"mode":"host"}]`)
	}

	constraints := slices.Clone(spec.PlacementConstraints())
	for _, v := range core.PersistentVolumes(spec) {
		constraints = append(constraints, v.Constraints...)
	}
	for _, c := range constraints {
		if r.Version.Before(core.Compat1_6) && (c.Operator == "IS" || strings.HasPrefix(c.Field, "@")) {
			reject("the constraint " + c.Field + " " + c.Operator + " requires Marathon 1.6")
		}
	}

	for _, feature := range requiredFeatures(spec) {
		if r.Identity.Features != nil && !slices.Contains(r.Identity.Features, feature) {
			reject("Marathon ran without --enable_features " + feature)
		}
	}

	before := p.before[it]
	involvesVolumes := before != nil && (before.IsResident() || spec.IsResident())
	if involvesVolumes && !reflect.DeepEqual(reservationOf(before), reservationOf(spec)) {
		reject("the persistent volumes, disk, GPUs, host ports or role differ from those at the takeover")
	}
	if involvesVolumes && !slices.Equal(listSizes(before), listSizes(spec)) {
		reject("Marathon cannot resize a reservation; deploy the size from the takeover: " + strings.Join(listSizes(before), ", "))
	}

	if app, isApp := spec.(*core.App); isApp && r.Version.AtLeast(core.Compat1_5) {
		for _, artifact := range app.Fetch {
			if artifact.URI == "" || len(artifact.URI) > maxFetchURILength {
				reject("a URI in fetch is empty or longer than 1,024 characters")
			}
		}
	}
}

// requiredFeatures returns the values of Marathon's --enable_features that a definition depends on.
func requiredFeatures(spec core.RunSpec) (features []string) {
	add := func(feature string, isUsed bool) {
		if isUsed {
			features = append(features, feature)
		}
	}
	switch s := spec.(type) {
	case *core.App:
		add(definitions.FeatureSecrets, len(s.Secrets) > 0)
		add(definitions.FeatureExternalVolumes, len(s.ExternalVolumes()) > 0)
		add(definitions.FeatureGPUs, s.GPUs > 0)
	case *core.Pod:
		add(definitions.FeatureSecrets, len(s.Secrets) > 0)
	}
	return features
}

// reservationOf returns the values that Marathon does not let an app or pod with persistent volumes change, apart from
// those of listSizes.
func reservationOf(spec core.RunSpec) []any {
	spec = core.Canonical(spec)
	values := []any{spec.SpecRole(), core.PersistentVolumes(spec), slices.Compact(slices.Sorted(slices.Values(core.HostPorts(spec))))}
	switch s := spec.(type) {
	case *core.App:
		values = append(values, s.Disk, s.GPUs, s.RequirePorts)
	case *core.Pod:
		for _, container := range s.Containers {
			values = append(values, container.Resources.Disk, container.Resources.GPUs)
		}
	}
	return values
}

// listSizes describes the CPUs and memory of an app, or of a pod's containers and executor. Only Stadion can change them if
// the app or pod has persistent volumes.
func listSizes(spec core.RunSpec) (sizes []string) {
	describe := func(r core.Resources) string {
		return fmt.Sprintf("cpus=%s mem=%s", offers.FormatScalar(r.CPUs), offers.FormatScalar(r.Mem))
	}

	workload := core.WorkloadOf(spec)
	for _, task := range workload.Tasks {
		sizes = append(sizes, describe(task))
	}
	if spec.IsPod() {
		sizes = append(sizes, describe(workload.Executor)+" for the executor")
	}
	return sizes
}

// addShrunkReservations lists the reservations that have shrunk since the takeover. Marathon would never launch a task on
// them. Restoring the definition is not enough, because a reservation grows only if its instance should run and its agent has room.
func (p *revertPlan) addShrunkReservations(v *state.View, it item) {
	before := p.before[it]
	if before == nil || !before.IsResident() {
		return
	}

	needed := new(offers.Config).SizeOf(before)
	for i := range v.InstancesOf(it.id) {
		isKept := i.HoldsData() && !i.IsOrphaned() && i.Goal != core.GoalDecommissioned
		if isKept && i.Reservation.Size != nil && !i.Reservation.Size.Covers(needed) {
			p.shrunk = append(p.shrunk, fmt.Sprintf("%s: the reservation of %s on %s", it, i.ID, i.Agent.Host))
		}
	}
}
