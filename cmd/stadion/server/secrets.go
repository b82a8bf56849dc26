package server

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/loop"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/leader/secrets"
	"stadion/leader/taskfiles"
	"stadion/offers"
)

// maxLaunchSecretBytes limits the total size of the secret variables and volumes of one instance. A launch on Mesos
// contains a separate copy of a secret's value for each variable or volume that uses it. Without the limit, a small
// definition could exhaust the leader's memory.
const maxLaunchSecretBytes = 2 << 20

// maxVariableBytes is Linux's limit for one environment variable, including its name, the equals sign and a null byte.
const maxVariableBytes = 128 << 10

// Secrets holds the settings for reading secrets. Machine.Offers.Secrets decides which secrets a definition may use.
type Secrets struct {
	KeyFile string         // holds the key of the stored secrets; empty if there is none
	Dir     string         // directory of the file provider; empty disables it
	Vault   *secrets.Vault // nil disables it
	Refresh time.Duration  // see secrets.Config
	Stale   time.Duration
}

// Providers returns the providers whose values the server reads, by name. The function lookup returns a stored secret.
func (o Secrets) Providers(lookup func(path string) (*state.Secret, bool)) map[string]secrets.Provider {
	providers := map[string]secrets.Provider{
		offers.ProviderStadion: secrets.Stored{KeyFile: o.KeyFile, Lookup: lookup},
		offers.ProviderFile:    secrets.Stored{KeyFile: o.KeyFile, Lookup: lookup, Files: secrets.Files(o.Dir)},
	}
	if o.Vault != nil {
		providers[offers.ProviderVault] = o.Vault
	}
	return providers
}

// KeyIDs implements overview.Secrets.
func (o Secrets) KeyIDs() ([]string, error) {
	keys, err := secrets.ReadKeyring(o.KeyFile)
	return keys.IDs(), err
}

// CheckStored implements overview.Secrets.
func (o Secrets) CheckStored(ctx context.Context, v *state.View, source offers.SecretSource) error {
	_, err := o.Providers(v.Secret)[source.Provider].Read(ctx, source.Path, source.Key)
	return err
}

// HasFile implements overview.Secrets.
func (o Secrets) HasFile(ctx context.Context, path string) bool {
	if o.Dir == "" {
		return false
	}
	_, err := secrets.Files(o.Dir).Read(ctx, path, "")
	return err == nil
}

// newSecretCache returns the term's cache of secret values, or nil if no provider is configured.
func (t *term) newSecretCache() *secrets.Cache {
	o := t.opts.Secrets
	policy := t.opts.Machine.Offers.Secrets
	if policy == nil {
		return nil
	}

	return secrets.NewCache(secrets.Config{
		Providers: o.Providers(func(path string) (*state.Secret, bool) { return t.loop.Snapshot().Secret(path) }),
		Refresh:   o.Refresh,
		Stale:     o.Stale,
		Log:       t.log,
		InUse:     func() iter.Seq[offers.SecretSource] { return slices.Values(sourcesInUse(t.loop.Snapshot(), policy)) },
		Report:    func(r machine.SecretReport) { t.loop.Post(r) },
		CountRead: func(hasFailed bool) {
			t.front.metrics.Count("stadion.secrets.reads.counter", 1)
			if hasFailed {
				t.front.metrics.Count("stadion.secrets.failures.counter", 1)
			}
		},
	})
}

// startSecrets starts the term's secret cache and the controllers that react to a changed secret and to a new key.
func (t *term) startSecrets() {
	cache := t.secrets
	if cache == nil {
		return
	}

	t.front.metrics.SetGauge("stadion.secrets.stale.gauge", func() float64 { return float64(cache.StaleCount()) })
	t.scope.start(cache.Run)
	t.scope.start(t.newRotation().run)
	t.scope.start(t.maintainEncryption)
}

// sourcesInUse returns the sources of the secrets that the stored definitions may use.
func sourcesInUse(snap *state.Snapshot, policy *offers.SecretPolicy) (all []offers.SecretSource) {
	for _, use := range observed.SecretUses(&snap.View, policy) {
		all = append(all, use.Source)
	}
	return all
}

// withSecrets wraps an engine's loop.Caller so that the values of secrets are added to launches.
func (t *term) withSecrets(engine core.Engine, next loop.Caller) loop.Caller {
	if t.secrets == nil {
		return next
	}
	return secretCaller{
		engine: engine,
		policy: t.opts.Machine.Offers.Secrets,
		value:  t.secrets.Value,
		next:   next,
		report: func(u offers.StatusUpdate) { t.loop.Post(machine.EngineEvent{Engine: engine, Event: u}) },
	}
}

// secretCaller is a loop.Caller that adds the values of secrets to launches. It drops a launch if a value is
// unavailable or invalid.
type secretCaller struct {
	engine core.Engine
	policy *offers.SecretPolicy
	value  func(offers.SecretSource) ([]byte, bool)
	report func(offers.StatusUpdate) // receives the status of each dropped task; may block
	next   loop.Caller
}

// Send adds the values of secrets to a copy of the calls and passes the copy to the next caller. The original calls
// stay unchanged, so that other readers of the batch cannot see the values.
func (c secretCaller) Send(calls []offers.Call) {
	calls = slices.Clone(calls)
	var dropped []offers.StatusUpdate
	for n, call := range calls {
		accept, isAccept := call.(offers.Accept)
		if !isAccept {
			continue
		}

		operations := make([]offers.Operation, 0, len(accept.Operations))
		for _, op := range accept.Operations {
			failure := c.addValues(&op)
			if failure == nil {
				operations = append(operations, op)
				continue
			}

			failure.AgentID = accept.AgentID
			failure.Source = "MASTER"
			failure.Timestamp = core.NewTimestamp(time.Now())
			for _, task := range op.Tasks() {
				failure.TaskID = core.TaskID(task.TaskID)
				dropped = append(dropped, *failure)
			}
		}
		accept.Operations = operations
		calls[n] = accept
	}

	c.next.Send(calls)
	if len(dropped) > 0 {
		go func() { // the loop calls Send, so Send must not wait for the loop's inbox
			for _, u := range dropped {
				c.report(u)
			}
		}()
	}
}

// addValues stores the values of the launch's secrets in op.Secrets and returns nil. If the launch must be dropped, it
// returns a status update with the state, reason and message to report for the launch's tasks.
func (c secretCaller) addValues(op *offers.Operation) *offers.StatusUpdate {
	declared := offers.SecretsOf(op.Spec)
	if len(declared) == 0 {
		return nil
	}

	op.Secrets = make(offers.SecretValues, len(declared))
	for name, source := range c.policy.ReadSources(declared) {
		value, ok := c.value(source)
		if !ok {
			return &offers.StatusUpdate{
				State:   core.TaskDropped,
				Reason:  offers.ReasonSecretUnavailable,
				Message: fmt.Sprintf("The secret %s became unavailable before the launch", name),
			}
		}
		op.Secrets[name] = value
	}

	problem := checkSecretValues(op.Spec, op.Secrets)
	if problem == "" && c.engine == core.Mesos {
		problem = taskfiles.CheckVariables(c.policy.FetchedVariables(op.Spec), op.Secrets)
	}
	if problem != "" {
		return &offers.StatusUpdate{State: core.TaskError, Reason: "TASK_INVALID", Message: problem}
	}
	return nil
}

// checkSecretValues returns an error message if the values of a launch's secrets are too large in total, or if a
// variable would be too large or contain a null byte. Otherwise, it returns "".
func checkSecretValues(spec core.RunSpec, values offers.SecretValues) (problem string) {
	size := 0
	for _, container := range offers.SecretsByContainer(spec) {
		for _, m := range container.Mounts {
			size += len(values[m.Secret])
		}

		for variable, name := range container.Variables {
			size += len(values[name])
			if size > maxLaunchSecretBytes {
				break
			}
			if len(variable)+len(values[name])+len("=\x00") > maxVariableBytes {
				return fmt.Sprintf("The secret %s is too large for the variable %s, which Linux limits to %d KiB; use a secret volume",
					name, variable, maxVariableBytes>>10)
			}
			// Reject null bytes here. A container runtime would also reject them, but its error message might reveal
			// the secret.
			if bytes.IndexByte(values[name], 0) >= 0 {
				return fmt.Sprintf("The secret %s contains a null byte, which a variable cannot hold; use a secret volume", name)
			}
		}

		if size > maxLaunchSecretBytes {
			return fmt.Sprintf("The secret variables and volumes exceed %d MiB in total; use fewer or smaller secrets",
				maxLaunchSecretBytes>>20)
		}
	}
	return ""
}
