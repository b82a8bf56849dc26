package simulation

import (
	"slices"
	"strings"

	"stadion/core"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/offers"
)

// This file simulates the controllers that run beside the scheduler. The real controllers are clients of the HTTP API,
// so the simulation sends the commands that their requests cause.

// hugeCount is an instance count that exceeds every team's share of the state budget.
const hugeCount = 5000

// sharedSecret is the only secret. It lies outside any directory, so every app may use it.
var sharedSecret = offers.SecretSource{Provider: offers.ProviderFile, Path: "password"}

// addControllerLabels randomly puts an app under the control of the autoscaler and of secret rotation.
func (c *client) addControllerLabels(a *core.App) {
	if c.w.opt.Autoscaling && c.w.rnd.IntN(2) == 0 {
		a.Labels[core.LabelAutoscale] = "1-5000 cpu=50%"
	}
	if c.w.opt.Secrets && c.w.rnd.IntN(2) == 0 {
		a.Secrets = map[string]core.Secret{"password": {Source: sharedSecret.String()}}
		a.Env = map[string]core.EnvValue{"PASSWORD": {Secret: "password"}}
		a.Labels[deployments.LabelSecretsChanged] = deployments.RestartOnChange
	}
}

// autoscale changes the instance count of a random autoscaled app. Unlike the real autoscaler, it does not wait for
// deployments, because a deployment may begin at any time between a measurement and the request.
func (c *client) autoscale() {
	l := c.w.leader
	if !l.isServing() {
		return
	}

	app := c.pickSpec(l, func(s core.RunSpec) bool { return core.IsAutoscaled(s) && s.InstanceCount() > 0 })
	if app == nil {
		return
	}

	count := 1 + c.w.rnd.IntN(6)
	if isLimitedToTwo(app) {
		count = min(count, 2)
	}
	if c.w.teamOf(app.SpecID()) != nil && c.w.rnd.IntN(8) == 0 {
		count = hugeCount
	}

	c.change(l, core.Change{Put: []core.RunSpec{app.WithInstances(count)}, GroupID: core.Root,
		By: core.Author{User: core.AutoscaleUser}}, nil)
}

// fetchSecret reports a secret to the machine as soon as its provider is available.
func (l *server) fetchSecret(source offers.SecretSource) {
	l.after(1+l.w.rnd.Int64N(200), func() {
		if l.w.chance(true, 4) {
			l.step(machine.SecretReport{Source: source, Error: "the provider is unavailable"})
			l.after(l.w.rnd.Int64N(20_000), func() { l.fetchSecret(source) })
			return
		}
		l.step(machine.SecretReport{Source: source, Version: l.w.secretVersion})
	})
}

// rotateSecret changes the secret and restarts the apps that have requested this.
func (c *client) rotateSecret() {
	c.w.secretVersion++
	l := c.w.leader
	if !l.isServing() {
		return
	}

	l.run(func() {
		l.step(machine.SecretReport{Source: sharedSecret, Version: c.w.secretVersion, Change: machine.SecretChanged})
	})

	policy, _ := deployments.ParseRollbackPolicy("default")
	for _, s := range slices.Collect(l.snap.SpecsBelow(core.Root)) {
		if deployments.RestartsForSecrets(s) {
			c.change(l, core.Change{Restart: []core.PathID{s.SpecID()}, GroupID: s.SpecID().Parent(),
				By: core.Author{User: core.SecretsUser}, RollbackPolicy: &policy}, nil)
		}
	}
}

func isController(by core.Author) bool { return strings.HasPrefix(by.User, "stadion:") }
