package server

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/installation"
	"stadion/leader/machine"
)

// removedGatewayInterval is the time between the checks for gateways on removed machines, and the timeout of each check.
const removedGatewayInterval = 2 * time.Second

// watchRemovedGateways deregisters the gateways of the machines that "stadion setup remove" has removed, until ctx is
// canceled. That command has no credentials for the API, and the gateway cannot deregister once its user is gone.
func (t *term) watchRemovedGateways(ctx context.Context) {
	ticker := time.NewTicker(removedGatewayInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}

		if err := t.deregisterRemovedGateways(ctx); err != nil {
			t.log.Debug("cannot deregister the gateways of removed machines", zap.Error(err))
		}
		if err := t.forgetAgents(ctx); err != nil {
			t.log.Debug("cannot forget removed or departed agents", zap.Error(err))
		}
	}
}

// forgetAgents deregisters the agents that an operator has removed, and deletes the records of those that Mesos has removed.
func (t *term) forgetAgents(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, removedGatewayInterval)
	defer cancel()

	snap := t.loop.Snapshot()
	for g := range snap.AgentGateways() {
		if !t.access.agents.IsRemoved(g.ID) {
			continue
		}
		if _, err := t.loop.Submit(ctx, machine.RemoveGateway{ID: g.ID}); err != nil {
			return fmt.Errorf("deregister %s: %w", g.ID, err)
		}
		t.log.Info("deregistered the gateway of a removed agent", zap.String("agent", g.ID))
	}

	return t.access.agents.ForgetDeparted(ctx, t.client, func(host string) bool {
		_, isRegistered := snap.AgentGateway(host)
		return isRegistered
	})
}

// deregisterRemovedGateways deregisters each gateway that has lost both its permissions and the record of its machine. A
// gateway that has lost only its permissions stays registered, so that its alert fires.
func (t *term) deregisterRemovedGateways(ctx context.Context) error {
	rules := t.access.permissions.get()
	if rules == nil {
		return nil
	}

	users := map[string]string{} // by gateway ID
	for g := range t.loop.Snapshot().Gateways() {
		if !rules.ActorFor(g.User).IsGateway() {
			users[g.ID] = g.User
		}
	}
	if len(users) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, removedGatewayInterval)
	defer cancel()
	records, err := (&installation.Cluster{Etcd: t.client}).Records(ctx)
	if err != nil {
		return err
	}

	for id, user := range users {
		if !installation.IsUserOfRemovedGateway(user, records) {
			continue
		}
		if _, err := t.loop.Submit(ctx, machine.RemoveGateway{ID: id}); err != nil {
			return fmt.Errorf("deregister %s: %w", id, err)
		}
		t.log.Info("deregistered the gateway of a removed machine", zap.String("gateway", id))
	}
	return nil
}
