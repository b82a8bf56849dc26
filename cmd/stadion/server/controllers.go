package server

import (
	"net/http"

	"stadion/marathonapi/auth"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// maxControllerResponse is the maximum size in bytes of one API response that a controller reads.
const maxControllerResponse = 256 << 20

// startControllers starts the term's controllers.
func (t *term) startControllers() {
	t.scope.start(t.watchQuotas)
	t.scope.start(t.watchMesosAccess)
	t.scope.start(t.watchMesosAgents)
	t.scope.start(t.watchRemovedGateways)
	t.scope.start(t.front.api.StartEventCallbacks)
	t.scope.start(t.front.api.ReadMarathonLB)
	t.scope.start(t.front.api.RecordCharts)
	t.scope.start(t.front.api.RecordGatewayFaults)

	t.startCapacity()
	t.startSecrets()
	t.startAlerts()
	t.startAutoscaler()
}

// controllerClient returns an API client that acts as the given controller, with at most the given permissions. Its
// requests are authorized, validated and audited like those of any client.
func (t *term) controllerClient(user auth.Controller, permissions auth.Permission) *client.Client {
	guard := &auth.Guard{
		Authenticator: func() auth.Authenticator { return user },
		Rules:         func() *auth.Rules { return user.Rules(t.access.permissions.get(), permissions) },
		Audit:         t.access.audit,
		Mask:          t.opts.Access.AuditMask,
		IsLeader:      t.front.current.Leading,
		Next:          t.front.api.Handler(),
	}

	return client.NewInProcess(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Host = t.address
		r.RemoteAddr = t.address
		r.Header.Set(types.CompatVersionHeader, types.NewestCompatVersion)
		guard.ServeHTTP(w, r)
	}), maxControllerResponse)
}
