package takeover

import (
	"reflect"
	"slices"
	"strings"

	"stadion/core"
	"stadion/marathonapi/compat"
	"stadion/marathonapi/definitions"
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
		reject("the persistent volumes, resources, host ports or role differ from those at the takeover")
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

// reservationOf returns the values that Marathon does not let an app or pod with persistent volumes change.
func reservationOf(spec core.RunSpec) []any {
	spec = core.Canonical(spec)
	values := []any{spec.SpecRole(), core.PersistentVolumes(spec), slices.Compact(slices.Sorted(slices.Values(core.HostPorts(spec))))}
	switch s := spec.(type) {
	case *core.App:
		values = append(values, s.CPUs, s.Mem, s.Disk, s.GPUs, s.RequirePorts)
	case *core.Pod:
		for _, container := range s.Containers {
			values = append(values, container.Resources)
		}
	}
	return values
}
