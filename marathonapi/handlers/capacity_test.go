package handlers

import (
	"net/http"
	"testing"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

// An operator can take over the capacity controller's drain, and the controller can end only its own drains.
func TestDrainsOfTheCapacityController(t *testing.T) {
	st, e := agentsWithApps(2, 0)
	st.PutDrain(&core.Drain{AgentID: "S0", Host: "node-0", Since: start, By: core.Author{User: core.CapacityUser}})
	st.PutDrain(&core.Drain{AgentID: "S1", Host: "node-1", Since: start, By: core.Author{User: "admin"}})
	s, loop := serverWith(st, e), &staticLoop{snap: st.Snapshot(1, 1, start)}
	s.loop = loop
	actor := auth.Controller(core.CapacityUser).Rules(nil, auth.Drain).ActorFor(core.CapacityUser)
	asController := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.Handler().ServeHTTP(w, r.WithContext(auth.NewContext(r.Context(), actor, &auth.AuditRecord{})))
	})
	for path, h := range map[string]http.Handler{"/v2/agents/S0/drain": guardedServer(t, s),
		"/v2/agents/S1/drain": asController} {
		if got := decodeResponse[types.DrainResult](t, h, "admin", "POST", path).Agent.Drain.By; got != "admin" {
			t.Errorf("POST %s reports a drain by %q, want admin", path, got)
		}
		decodeResponse[types.DrainResult](t, h, "admin", "DELETE", path)
		begin, end := loop.commands[0].(machine.BeginDrain), loop.commands[1].(machine.EndDrain)
		if isController := end.AgentID == "S1"; begin.Drain.IsAutomatic() != isController || end.OnlyAutomatic != isController {
			t.Errorf("commands for %s = %+v, want automatic ones only from the controller", path, loop.commands)
		}
		loop.commands = nil
	}
}
