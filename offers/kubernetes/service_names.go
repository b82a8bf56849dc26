package kubernetes

import (
	"cmp"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/offers/kubernetes/translate"
)

// defaultServiceName returns the DNS label of an app, such as web-shop-prod for /prod/shop/web. This name is not always
// usable. Several apps can have the same label, and a label that starts with a digit is not a valid Service name.
func defaultServiceName(app core.PathID) string { return discovery.ToDNSLabel(app.Hostname()) }

// fallbackServiceName returns a Service name that is valid and unique to an app.
func fallbackServiceName(app core.PathID) string { return translate.ObjectName(app, string(app)) }

// servicePlan lists the Services that an app must have.
type servicePlan struct {
	spec core.RunSpec
	name string // name of the app's Service
	// formerName is the name of an additional Service that the app still has. It is set if the app now uses its default
	// name, but its Service with the fallback name still exists. That Service is kept up to date, because clients may
	// still use it. Once it is deleted, it is not created again.
	formerName string
	note       string // if the app had to use the fallback name, explains why
}

// planServices chooses the Service names of the given specs. The existing argument holds all Services of the namespace
// by name. Names are assigned by these rules, in order of precedence:
//
//   - An app's fallback name is always reserved for that app.
//   - An app keeps a name if its Service already has that name.
//   - A free name goes to an app that requests it with a label.
//   - A name that is still free goes to an app that has it as its default name.
//
// If a rule applies to several apps, the app that comes first in specs gets the name.
func (d *Driver) planServices(specs []core.RunSpec, existing map[string]*corev1.Service) []servicePlan {
	plans := make([]servicePlan, len(specs))
	holders := make(map[string]core.PathID) // the app to which each name is assigned
	assign := func(isEntitled func(p *servicePlan) bool) {
		for n := range plans {
			if p := &plans[n]; holders[p.name] == "" && isEntitled(p) {
				holders[p.name] = p.spec.SpecID()
			}
		}
	}

	hasService := func(app core.PathID, name string) bool {
		return existing[name] != nil && d.ownsForApp(existing[name], app)
	}
	isForeign := func(name string) bool { return existing[name] != nil && !d.owns(existing[name]) }

	for n, spec := range specs {
		preferred, fallback := PossibleServiceNames(spec)
		plans[n] = servicePlan{spec: spec, name: preferred}
		holders[fallback] = spec.SpecID()
	}

	assign(func(p *servicePlan) bool { return hasService(p.spec.SpecID(), p.name) })
	assign(func(p *servicePlan) bool { return !isForeign(p.name) && core.RequestedServiceName(p.spec) != "" })
	assign(func(p *servicePlan) bool { return !isForeign(p.name) && core.IsServiceName(p.name) })

	for n := range plans {
		p := &plans[n]
		app := p.spec.SpecID()
		reason := "belongs to another app"
		fallback := fallbackServiceName(app)
		switch {
		case holders[p.name] == app:
			if core.RequestedServiceName(p.spec) == "" && hasService(app, fallback) {
				p.formerName = fallback
			}
			continue
		case !core.IsServiceName(p.name):
			reason = "does not start with a letter"
		case isForeign(p.name):
			reason = "belongs to a Service that Stadion did not create"
		}

		p.note = fmt.Sprintf("The name has a hash suffix because %q %s. To choose a name, set the label %s.",
			p.name, reason, core.LabelService)
		p.name = fallback
	}
	return plans
}

// PossibleServiceNames returns the name that the Service of an app or pod should have, and the name that it gets otherwise.
func PossibleServiceNames(spec core.RunSpec) (preferred, fallback string) {
	return cmp.Or(core.RequestedServiceName(spec), defaultServiceName(spec.SpecID())), fallbackServiceName(spec.SpecID())
}

// ServiceNames returns the name that the Service of each spec would get in an empty namespace.
func ServiceNames(specs []core.RunSpec) []string {
	var names []string
	for _, plan := range new(Driver).planServices(specs, nil) {
		names = append(names, plan.name)
	}
	return names
}
