package server

import (
	"context"

	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/limits"
)

// newTokenService returns the service that manages this server's API tokens and sessions.
func (f *frontend) newTokenService(o Access, a *accessControl) *auth.TokenService {
	return &auth.TokenService{Store: f.current, Users: a.users.get, MaxDays: o.TokenMaxDays, AllowsExternal: a.provider != nil,
		OnLogin: func() { f.metrics.Count("stadion.auth.logins.counter", 1) }}
}

// countRejected counts a failed login or a request with invalid credentials.
func (f *frontend) countRejected() { f.metrics.Count("stadion.auth.rejected.counter", 1) }

// ChangeTokens applies a change of the token table and waits until it is durable.
func (c *currentTerm) ChangeTokens(ctx context.Context, change state.TokenChange) error {
	defer limits.Pause(ctx)()
	_, err := c.Submit(ctx, machine.ChangeTokens{Change: change})
	return err
}
