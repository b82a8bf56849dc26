package explain

import (
	"fmt"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/observed"
	"stadion/offers"
)

const (
	maxListedGateways = 5
	workingGateway    = "a working gateway for the names of apps"
)

// keptForGateways describes the old instances that keep running because gateways with outdated routes depend on them.
func (s *situation) keptForGateways() string {
	kept := len(observed.KeptForGateways(s.view, s.Spec))
	if kept == 0 {
		return ""
	}

	if hosts := s.view.OutdatedCallers(s.Spec); len(hosts) > 0 {
		return fmt.Sprintf("%s %s kept running for callers whose agent has outdated routes: %s. Repair stadion-gateway there, or "+
			`run "stadion agent drain %s"`,
			format.Count(kept, "old instance"), format.IsAre(kept), format.List(hosts, maxListedGateways), hosts[0])
	}

	var ids []string
	for g := range s.view.Gateways() {
		if g.IsLate {
			ids = append(ids, g.ID)
		}
	}
	return fmt.Sprintf("%s %s kept running because the app's gateways have outdated routes: %s. Repair the gateways, whose problems "+
		`"stadion cluster" shows, or remove those that no longer exist, as in DELETE /v2/gateways/%s`,
		format.Count(kept, "old instance"), format.IsAre(kept), format.List(ids, maxListedGateways), ids[0])
}

// missingNames describes why the names that the first waiting instance uses work on no agent.
func (s *situation) missingNames() string {
	if s.firstWaiting == nil {
		return ""
	}
	return observed.AgentNames{Cluster: s.view, Config: &s.cfg}.Obstacle(s.launchSpec)
}

// lacksNames reports whether a spec may not start on the agent of an offer, because the names that it uses do not work there.
func lacksNames(o *offers.Offer, cfg *offers.Config, spec core.RunSpec) bool {
	// The definition is searched only for the few agents that have a problem.
	return cfg.Names != nil && !cfg.Names.Allows(o.Agent, offers.UsesVIPs) && !cfg.Names.Allows(o.Agent, cfg.Names.UseOf(spec))
}

// relaxNames matches the spec as if its names worked on the agent.
func (x *offerMatcher) relaxNames(o *offers.Offer, cfg *offers.Config, spec core.RunSpec, fits tryChangeFunc) bool {
	unchecked := *cfg
	unchecked.Names = nil
	return x.relaxAgentRule(o, &unchecked, spec, "lacks "+workingGateway, fits)
}
