package translate

import (
	"math"
	"slices"
	"sync"

	"stadion/core"
	"stadion/offers"
)

// Unsupported lists the features of a definition that Kubernetes cannot provide, each with a remedy. It finds them by
// translating a sample launch, so there is no second list of rules to maintain.
func (c *Options) Unsupported(spec core.RunSpec) offers.Limitations {
	unsupported, _ := c.Limitations(spec)
	return unsupported
}

// Warnings lists the settings of a definition that Kubernetes drops or changes without preventing a launch.
// The list is sorted, and it does not depend on whether other settings are unsupported.
func (c *Options) Warnings(spec core.RunSpec) offers.Limitations {
	_, warnings := c.Limitations(spec)
	return warnings
}

// Limitations returns the results of Unsupported and Warnings from a single translation.
func (c *Options) Limitations(spec core.RunSpec) (unsupported, warnings offers.Limitations) {
	op := c.SampleLaunch(spec)
	if op == nil {
		return nil, nil // the spec fits no node on any engine, which is reported elsewhere
	}

	t := c.translate(SampleName, SampleName, op)
	return sortedSet(t.problems), sortedSet(t.warnings)
}

// maxCachedChecks is the maximum number of results that Checker caches.
const maxCachedChecks = 10000

// Checker returns a function that caches the messages of Unsupported and is safe for concurrent use. It relies on definitions
// being immutable once they are shared.
func (c Options) Checker() func(core.RunSpec) []string {
	var mu sync.Mutex
	type key struct {
		spec    core.RunSpec
		patches *PatchSet
	}
	cached := make(map[key][]string)

	return func(spec core.RunSpec) []string {
		k := key{spec, c.Patches.Current()}
		mu.Lock()
		list, ok := cached[k]
		mu.Unlock()
		if ok {
			return list
		}

		list = c.Unsupported(spec).Strings()
		mu.Lock()
		defer mu.Unlock()
		if len(cached) >= maxCachedChecks {
			clear(cached)
		}
		cached[k] = list
		return list
	}
}

// The placeholders of a sample launch.
const (
	SampleName = "sample"                               // placeholder for all names in a sample launch
	SampleUUID = "00000000-0000-0000-0000-000000000000" // the UUID of its instance
)

// SampleLaunch builds a launch of the definition on an imaginary node with unlimited resources. It returns nil if the
// definition does not fit even that node.
func (c *Options) SampleLaunch(spec core.RunSpec) *offers.Operation {
	cfg := &offers.Config{
		FrameworkID:          SampleName,
		Principal:            SampleName,
		AcceptedRolesDefault: "any",
		GPUBehavior:          "unrestricted",
		EnvPrefix:            c.EnvPrefix,
	}
	spec = withoutPlacement(spec)
	inst := &core.Instance{ID: core.NewInstanceID(spec.SpecID(), SampleUUID), Spec: spec.SpecID(), Role: spec.SpecRole()}
	offer := &offers.Offer{
		Agent:     &core.AgentInfo{ID: SampleName, Host: SampleName, HasPrivatePorts: c.HasPrivatePorts()},
		Role:      spec.SpecRole(),
		Resources: c.unlimitedResources(spec.SpecRole()),
	}

	m := offers.TryMatch(cfg, 0, nil, offer, offer.Resources, &offers.Need{Spec: spec, Instance: inst})
	if m.Reservation != nil {
		// The first match of a resident spec only reserves resources. A second match launches on those resources.
		inst.Reservation = m.Reservation
		offer.Resources = nil
		for _, op := range m.Operations {
			offer.Resources = slices.Concat(offer.Resources, op.Reserve, op.Create)
		}
		m = offers.TryMatch(cfg, 0, nil, offer, offer.Resources, &offers.Need{Spec: spec, Instance: inst})
	}

	if len(m.Operations) == 0 {
		return nil
	}
	return &m.Operations[0]
}

// unlimitedResources returns more resources than any definition can request. Dynamic ports are taken from Options.HostPorts.
func (c *Options) unlimitedResources(role string) (all []offers.Resource) {
	for _, name := range []string{"cpus", "mem", "disk", "gpus"} {
		all = append(all, offers.Resource{Name: name, Value: math.MaxInt32, AllocationRole: role})
	}

	// The ports outside HostPorts are offered too, because a definition may require any fixed port.
	below := offers.Range{Begin: 1, End: c.HostPorts.Begin - 1}
	above := offers.Range{Begin: c.HostPorts.End + 1, End: math.MaxUint16}
	ports := []offers.Range{c.HostPorts, below, above}
	return append(all, offers.Resource{Name: "ports", Type: offers.Ranges, AllocationRole: role, Ranges: ports})
}

// withoutPlacement returns the definition without its placement restrictions: constraints, accepted roles, and the disk
// requirements of its persistent volumes other than their size.
func withoutPlacement(spec core.RunSpec) core.RunSpec {
	return core.WithWorkload(spec, func(w *core.Workload) {
		w.Constraints, w.AcceptedRoles = nil, nil
		for n, v := range w.Volumes {
			w.Volumes[n].PersistentVolume = &core.PersistentVolume{Type: "root", Size: v.Size}
		}
	})
}
