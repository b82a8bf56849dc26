package dryrun

import (
	"fmt"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/checks"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

// hostIndex finds the apps and pods that request the same host and path, or the same VIP, after a change.
type hostIndex struct {
	request access.Request
	stored  *SpecIndex // by DeclaredNames
	target  core.Tree
	written []core.RunSpec
	// writers holds the IDs in written by route. It is nil until a change adds a route.
	writers map[string][]core.PathID
}

// DeclaredRoutes returns the hosts and paths in the labels of a spec.
func DeclaredRoutes(spec core.RunSpec) []string {
	if !discovery.HasRoutingLabel(spec.SpecLabels()) {
		return nil
	}
	return routing.DeclaredHosts(spec)
}

// DeclaredNames returns the routes and the VIPs of a spec.
func DeclaredNames(spec core.RunSpec) []string {
	return append(DeclaredRoutes(spec), declaredVIPs(spec)...)
}

// declaredVIPs returns phrases such as "the VIP /db:5432", which cannot be mistaken for a route.
func declaredVIPs(spec core.RunSpec) (vips []string) {
	for _, vip := range discovery.VIPsOf(spec) {
		host := "/" + vip.Name
		if vip.Name == "" {
			host = vip.Addr.String()
		}
		vips = append(vips, fmt.Sprintf("the VIP %s:%d", host, vip.Port))
	}
	return vips
}

// vipWarnings returns a warning if a new version of a spec joins a VIP in another top-level group. The apps of one such group may
// share a VIP on purpose, as the two halves of a blue/green deployment do. The stored version may be nil.
func (x *hostIndex) vipWarnings(stored, spec core.RunSpec) []types.Warning {
	known := declaredVIPs(stored)
	for _, vip := range declaredVIPs(spec) {
		if slices.Contains(known, vip) {
			continue
		}

		for _, id := range x.possibleUsersOf(vip) {
			other, remains := x.target.Spec(id)
			isSameGroup := id.Parent().TopLevel() == spec.SpecID().Parent().TopLevel()
			if !remains || isSameGroup || !x.request.MayView(id) || !slices.Contains(declaredVIPs(other), vip) {
				continue
			}

			w := types.Warning{ID: spec.SpecID(), Kind: "shared-vip", Field: checks.PortsField(spec), AffectsAccess: true,
				Remedy: "choose another VIP"}
			problem := "requests " + vip + ", which " + string(id) + " has too, so both would receive its connections"
			return []types.Warning{w.WithMessage(string(w.ID), problem)}
		}
	}
	return nil
}

// warnings returns a warning if a new version of a spec requests a route of another spec. The stored version may be nil.
func (x *hostIndex) warnings(stored, spec core.RunSpec) []types.Warning {
	if stored != nil && maps.Equal(stored.SpecLabels(), spec.SpecLabels()) {
		return nil
	}

	var known []string
	if stored != nil {
		known = routing.DeclaredHosts(stored)
	}

	for _, route := range routing.DeclaredHosts(spec) {
		if slices.Contains(known, route) {
			continue
		}

		// The members of a deployment group are meant to share their routes.
		for _, id := range x.possibleUsersOf(route) {
			other, remains := x.target.Spec(id)
			if !remains || routing.MarathonLBName(other) == routing.MarathonLBName(spec) || !x.request.MayView(id) {
				continue
			}
			if !slices.Contains(DeclaredRoutes(other), route) { // The change removes its route.
				continue
			}

			w := types.Warning{ID: spec.SpecID(), Kind: "shared-host", Field: "labels", AffectsAccess: true,
				Remedy: "choose another host or path"}
			problem := "requests the route " + route + ", which " + string(other.SpecID()) +
				" has too, and only one of them gets its traffic"
			return []types.Warning{w.WithMessage(string(w.ID), problem)}
		}
	}
	return nil
}

// abandonedRouteNotes returns a note if a new version of a spec replaces all its routes, and nothing else serves one of the former ones.
// A typo in a host looks like a planned move, and the app would be Running while its visitors get errors.
func (x *hostIndex) abandonedRouteNotes(stored, spec core.RunSpec) []types.Warning {
	if maps.Equal(stored.SpecLabels(), spec.SpecLabels()) {
		return nil
	}

	former, routes := DeclaredRoutes(stored), DeclaredRoutes(spec)
	if len(routes) == 0 || slices.ContainsFunc(former, func(route string) bool { return slices.Contains(routes, route) }) {
		return nil
	}

	for _, route := range former {
		isServed := slices.ContainsFunc(x.possibleUsersOf(route), func(id core.PathID) bool {
			other, remains := x.target.Spec(id)
			return remains && x.request.MayView(id) && slices.Contains(DeclaredRoutes(other), route)
		})
		if !isServed {
			w := types.Warning{ID: spec.SpecID(), Kind: "abandoned-route", Field: "labels", IsNote: true,
				Remedy: "check the spelling, or keep both routes until the visitors have moved"}
			return []types.Warning{w.WithMessage(string(w.ID), "has visitors, but replaces its route "+route+" with "+routes[0])}
		}
	}
	return nil
}

// possibleUsersOf returns the sorted IDs of the apps and pods that request a route or VIP before the change or in it.
func (x *hostIndex) possibleUsersOf(route string) []core.PathID {
	if x.writers == nil {
		x.writers = map[string][]core.PathID{}
		for _, written := range x.written {
			spec, exists := x.target.Spec(written.SpecID())
			if !exists {
				continue
			}
			for _, declared := range DeclaredNames(spec) {
				x.writers[declared] = append(x.writers[declared], spec.SpecID())
			}
		}
	}

	ids := append(x.stored.Find(&x.request.Snap.View, route), x.writers[route]...)
	slices.Sort(ids)
	return ids
}

// SharedIDWarnings returns a warning if a new app, pod or job would get an ID that something else has. The key is empty unless the
// new definition is a job.
func SharedIDWarnings(r access.Request, id core.PathID, name string, key core.JobKey) []types.Warning {
	other := ""
	if _, exists := r.Snap.Spec(id); exists && key != "" && r.MayView(id) {
		other = "an app or pod"
	}
	for job := range r.Snap.JobsAt(core.JobsRoot + id) {
		if job.Key != key && r.MayViewJobKey(job.Key) {
			other = "the job " + string(job.Key)
		}
	}
	if other == "" {
		return nil
	}

	w := types.Warning{ID: id, Kind: "shared-id", Field: "id", Remedy: "choose another name", IsNote: true}
	return []types.Warning{w.WithMessage(name, "has the same ID as "+other+", so that ID is ambiguous in commands")}
}
