package kubernetes

// This file lets a reconciliation skip the Services that need no work. Otherwise, each change of one app would build the Services of
// all apps again.

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/offers/inspect"
	"stadion/offers/kubernetes/translate"
)

// settledApp is an app or pod whose only Service has the preferred name and matches the definition.
type settledApp struct {
	spec      core.RunSpec
	service   *corev1.Service
	fallback  string // the other name that is reserved for the app
	published inspect.Service
}

// isUnchanged reports whether the app is still settled. Definitions and cached Services are immutable, so it compares pointers.
func (a *settledApp) isUnchanged(spec core.RunSpec, existing map[string]*corev1.Service) bool {
	return a != nil && a.spec == spec && existing[a.service.Name] == a.service && existing[a.fallback] == nil
}

// listUnsettled returns the definitions whose Services must be planned, in the order of Config.Specs. It keeps the settled apps in
// c.settled, and removes their Services from existing.
func (c *serviceController) listUnsettled(existing map[string]*corev1.Service) []core.RunSpec {
	var specs []core.RunSpec
	settled := make(map[core.PathID]*settledApp, len(c.settled))
	isContested := make(map[string]bool) // the names that the unsettled apps may take

	for spec := range c.d.cfg.Specs() {
		spec = c.d.cfg.RouteDefinition(spec)
		switch app := c.settled[spec.SpecID()]; {
		case app.isUnchanged(spec, existing):
			settled[spec.SpecID()] = app
		case core.WantsService(spec) && len(translate.PortsOfService(spec)) > 0:
			preferred, fallback := PossibleServiceNames(spec)
			isContested[preferred], isContested[fallback] = true, true
		default:
			continue
		}
		specs = append(specs, spec)
	}

	// planServices assigns the names, so it must receive all apps that compete for a name.
	for id, app := range settled {
		if isContested[app.service.Name] || isContested[app.fallback] {
			delete(settled, id)
		} else {
			delete(existing, app.service.Name)
		}
	}

	c.settled = settled
	return slices.DeleteFunc(specs, func(spec core.RunSpec) bool { return settled[spec.SpecID()] != nil })
}

// settle adds each app whose Service needs no write to c.settled.
func (c *serviceController) settle(plans []servicePlan, existing map[string]*corev1.Service, writes []serviceWrite,
	published map[core.PathID]inspect.Service,
) {
	isWritten := make(map[string]bool, len(writes))
	for _, w := range writes {
		isWritten[w.name] = true
	}

	for _, p := range plans {
		s, fallback := existing[p.name], fallbackServiceName(p.spec.SpecID())
		if s == nil || existing[fallback] != nil || isWritten[p.name] || !c.canUpdate(s, p.spec) {
			continue
		}
		c.settled[p.spec.SpecID()] = &settledApp{spec: p.spec, service: s, fallback: fallback, published: published[p.spec.SpecID()]}
	}
}
