package auth

import (
	"errors"
	"fmt"
	"net/http"
	"path"
	"strings"

	"stadion/marathonapi/types"
)

var errNotForAgents = errors.New("an agent may use only " + types.AgentPath)

// AgentName returns the name of the Mesos agent's machine that has sent the request, or "" for any other sender.
func (a *Actor) AgentName() string {
	if a == nil || a.Identity.Method != MethodAgent {
		return ""
	}
	return a.Name
}

// isForAgents reports whether an agent may send a request. Having no permissions is not enough to confine an agent, because
// some routes are open to every user.
func isForAgents(r *http.Request) bool {
	return r.URL.RawPath == "" && path.Clean(r.URL.Path) == r.URL.Path && strings.HasPrefix(r.URL.Path, types.AgentPath)
}

func (g *Guard) rejectAgent(w http.ResponseWriter, r *http.Request, agent Identity) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusForbidden)
	_, _ = fmt.Fprintf(w, `{"message":"An agent may use only %s"}`, types.AgentPath)
	g.writeAudit(r, agent, http.StatusForbidden, "", &AuditRecord{rejection: errNotForAgents})
}
