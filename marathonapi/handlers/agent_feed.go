package handlers

import (
	"cmp"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/gateway/agentfeed"
	"stadion/marathonapi/status/gateways"
)

func (s *Server) newAgentFeed() *agentfeed.Hub {
	framework, _ := s.flagValue("framework_name").(string)
	return agentfeed.NewHub(agentfeed.Config{
		Loop:            s.loop,
		Releasing:       gateways.ReleasingSpecs,
		CheckLeadership: s.checkLeadership,
		Cluster: func(snap *state.Snapshot) agentfeed.Cluster {
			return agentfeed.Cluster{
				Framework: framework,
				LeaderURL: s.cfg.Scheme + "://" + s.cfg.HostPort,
				MasterURL: snap.Connection(core.Mesos).MasterURL,
			}
		},
	})
}

// checkLeadership returns an error if gateways should look for another leader.
func (s *Server) checkLeadership() error {
	if s.etcd().UnresponsiveSeconds > 0 {
		return core.Errorf(core.Unavailable, "This server cannot reach etcd, so it may no longer be the leader.")
	}
	return nil
}

// serveAgentFeed handles GET /v2/agent-feed.
func (s *Server) serveAgentFeed(r *request) error {
	isUser := r.actor.AgentName() == ""
	id := cmp.Or(r.actor.AgentName(), r.QueryParam("id"))
	switch {
	case isUser && !r.actor.IsGateway():
		return auth.Denied(auth.Gateway, `the server, and "view" on /`)
	case !auth.IsWebSocket(r.Request()):
		return badRequest("This endpoint requires a WebSocket. Make sure that proxies forward the Upgrade header.")
	case isUser && !gatewayIDPattern.MatchString(id):
		return badRequest("The parameter id must have 1 to 300 letters, digits, periods, colons, hyphens or underscores.")
	}

	// A user chooses the ID, so only the audit log shows who has reported.
	auth.AuditRecordFrom(r.Request().Context()).SetRoutine(!isUser)

	// Each connection would otherwise keep another snapshot in memory.
	r.snap, r.definitions = nil, nil
	if r.translator != nil {
		r.translator.View = nil
	}

	subscription := agentfeed.Subscription{ID: id, OnlyReports: r.boolParam("onlyReports")}
	if !isUser {
		subscription.Addresses = r.actor.Identity.Addresses
	}
	return s.agentFeed.Serve(r.Response(), r.Request(), subscription, isUser)
}
