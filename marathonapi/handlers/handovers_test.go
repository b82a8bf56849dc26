package handlers

import (
	"strings"
	"testing"

	"stadion/core"
	"stadion/offers/inspect"
)

// fixedHandovers is an engine with a fixed list of handovers.
type fixedHandovers struct {
	inspect.Engine
	list []inspect.Handover
}

func (e fixedHandovers) Handovers() ([]inspect.Handover, error) { return e.list, nil }

func TestNoRouteBringsBackHandedOverDefinition(t *testing.T) {
	r := newIsolationRig(t)
	const app = `{"id":"/team/web","cmd":"true"}`
	job := func(id string) string { return `{"id":"` + id + `","run":{"cmd":"true","cpus":1,"mem":32,"disk":0}}` }
	version := r.expect(201, "admin", "POST /v2/apps", app).Get("version").Str
	r.dropDeployments()
	r.expect(201, "admin", "POST /v1/jobs", job("team.restored"))
	// The new app finds no agent, so the deployment that deletes /team/web keeps running.
	deletion := r.expect(200, "admin", "PUT /v2/groups/team", `{"apps":[{"id":"/team/new","cmd":"true"}]}`).Get("deploymentId").Str

	var engine fixedHandovers
	for _, record := range []inspect.HandoverRecord{{ID: "/team/web"}, {ID: "/jobs/team/report", Job: "metronome/team.report"},
		{ID: "/jobs/team/restored", Job: "metronome/team.restored"}} {
		engine.list = append(engine.list, inspect.Handover{HandoverRecord: record, IsComplete: true})
	}
	r.Server.inspectors = func() map[core.Engine]inspect.Engine { return map[core.Engine]inspect.Engine{"kubernetes": engine} }
	for _, c := range [][2]string{
		{"POST /v2/apps", app},
		{"PUT /v2/groups/team?force=true", `{"version":"` + version + `"}`},
		{"POST /v2/changes", `{"verb":"rollback","ids":["/team/web"]}`},
		{"DELETE /v2/deployments/" + deletion, ""},
		{"POST /v1/jobs", job("team.report")},
	} {
		got := r.expect(422, "admin", c[0], c[1]).Raw
		if !strings.Contains(got, "was handed over") {
			t.Errorf("%s: body = %s, want the handover as the reason", c[0], got)
		}
	}
	r.expect(201, "admin", "POST /v1/jobs", job("team.web"))

	warnings := r.handoverWarnings(&r.loop.Snapshot().View)
	if len(warnings) != 1 || !strings.Contains(warnings[0], "such as /jobs/team/restored.") {
		t.Errorf("handoverWarnings() = %q, want a warning that names only the existing job", warnings)
	}
}
