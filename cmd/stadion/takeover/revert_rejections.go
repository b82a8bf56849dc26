package takeover

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/marathonapi/compat"
	"stadion/marathonapi/definitions"
	"stadion/offers"
)

const maxFetchURILength = 1024 // Marathon's limit since 1.5

// addChangedSpec decides which definition Marathon gets for an app or pod that has changed in Stadion.
func (p *revertPlan) addChangedSpec(it item, r *record) {
	before, current := p.before[it], p.wanted[it]
	spec := withSizeOf(before, current)

	rejections, droppedFields := listRejections(before, spec, r)
	if len(rejections) > 0 {
		for _, reason := range rejections {
			p.rejected = append(p.rejected, it.String()+": "+reason)
		}
		p.withholdDefinition(it)
		return
	}

	for _, field := range droppedFields {
		p.droppedFields = append(p.droppedFields, string(it.id)+": "+field)
	}
	if sizes := listSizes(spec); !slices.Equal(sizes, listSizes(current)) {
		p.resized = append(p.resized, it.String()+": "+strings.Join(sizes, ", "))
	}

	p.wanted[it] = spec
	p.addChange(it)
}

// addNameServer writes the name server of a DOCKER app that has been reconfigured into its definition. Stadion adds it at each
// launch, and Marathon would start the app without it.
func (p *revertPlan) addNameServer(v *state.View, it item, r *record) {
	app, isApp := p.wanted[it].(*core.App)
	if !isApp || !offers.TakesNameServer(app) || (p.before[it] != nil && !p.isReconfigured(it)) {
		return
	}

	resolver := v.CommonNameSettings().Resolver
	if resolver == "" {
		return
	}

	secretHosts := ""
	for i := range v.InstancesOf(it.id) {
		secretHosts = cmp.Or(secretHosts, i.SecretHosts)
	}
	names := observed.AgentNames{Cluster: v, Config: &offers.Config{FrameworkName: *cmp.Or(r.Identity.FrameworkName, new(""))}}
	if !names.NeedsGateway(observed.UseOfCallees(names.Callees(app, secretHosts))) {
		return
	}

	changed, container, docker := *app, *app.Container, *app.Container.Docker
	docker.Parameters = append(slices.Clone(docker.Parameters), core.Parameter{Key: "dns", Value: resolver})
	container.Docker = &docker
	changed.Container = &container

	p.wanted[it] = &changed
	p.callers = append(p.callers, it.String())
}

// withholdDefinition leaves Marathon with its own definition of an app or pod, if it has one. Only the number of instances is
// sent, so an app that was suspended in Stadion does not return in an old version.
func (p *revertPlan) withholdDefinition(it item) {
	before, current := p.before[it], p.wanted[it]
	p.withheld = append(p.withheld, string(compat.Definition(current, core.CompatNewest)))
	if before == nil {
		delete(p.wanted, it)
		p.downgraded = append(p.downgraded, it.String()+": will not run, because it did not exist at the takeover")
		return
	}

	line := fmt.Sprintf("%s: will run the version from the takeover (%s) instead of %s",
		it, before.SpecVersion(), format.Version(current))
	if app, isApp := before.(*core.App); before.IsResident() || isApp && len(app.ExternalVolumes()) > 0 {
		line += ", on the current data of its volumes; back that up first"
	}
	p.downgraded = append(p.downgraded, line)

	p.wanted[it] = before.WithInstances(current.InstanceCount())
	if before.InstanceCount() != current.InstanceCount() {
		p.addChange(it)
	}
}

// withSizeOf gives an app or pod with persistent volumes the CPUs and memory that it had at the takeover, because Marathon rejects
// any other size. Marathon does launch a task on a larger reservation. The before argument is nil for a new app or pod.
func withSizeOf(before, spec core.RunSpec) core.RunSpec {
	if before == nil || !before.IsResident() || slices.Equal(listSizes(before), listSizes(spec)) {
		return spec
	}

	old := core.WorkloadOf(before)
	return core.WithWorkload(spec, func(w *core.Workload) {
		for n := range min(len(w.Tasks), len(old.Tasks)) {
			w.Tasks[n].CPUs = old.Tasks[n].CPUs
			w.Tasks[n].Mem = old.Tasks[n].Mem
		}
		w.Executor = old.Executor
	})
}

// listRejections returns a clause for each reason why Marathon would reject a changed definition, and the fields that it would
// ignore. Marathon cannot be asked, because it forwards all requests to Stadion. The before argument is nil for a new app or pod.
func listRejections(before, spec core.RunSpec, r *record) (rejections, droppedFields []string) {
	reject := func(reason string) { rejections = append(rejections, reason) }

	for _, field := range compat.Unsupported(spec, r.Version, r.role()) {
		// compat.Definition leaves out unknown fields, but no definition works without its networks and volumes.
		if field == "networks" || strings.Contains(field, "volumes") {
			reject("Marathon does not support its " + field)
		} else {
			droppedFields = append(droppedFields, field)
		}
	}

	if core.HasMembers(spec) {
		reject("it has members, and Marathon does not set " + core.MemberVariable)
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

	involvesVolumes := before != nil && (before.IsResident() || spec.IsResident())
	if involvesVolumes && !reflect.DeepEqual(reservationOf(before), reservationOf(spec)) {
		reject("the persistent volumes, disk, GPUs, host ports or role differ from those at the takeover")
	}

	if app, isApp := spec.(*core.App); isApp && r.Version.AtLeast(core.Compat1_5) {
		for _, artifact := range app.Fetch {
			if artifact.URI == "" || len(artifact.URI) > maxFetchURILength {
				reject("a URI in fetch is empty or longer than 1,024 characters")
			}
		}
	}
	return rejections, droppedFields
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
			p.shrunkCounts[it]++
			p.shrunk = append(p.shrunk, fmt.Sprintf("%s: the reservation of %s on %s", it, i.ID, i.Agent.Host))
		}
	}
}
