package observed

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// SecretUse is the use of a secret by a definition.
type SecretUse struct {
	Source offers.SecretSource
	Spec   core.RunSpec // the app or pod, or the task of the job
	Owner  core.PathID  // the ID of the app or pod, or the path of the job
	IsJob  bool
}

// SecretUses returns the uses of the secrets whose values the server reads, in all apps, pods and jobs. It includes the
// versions to which running or halted releases can return. It omits a source that its definition is not allowed to use. The policy
// may be nil.
func SecretUses(st *state.View, policy *offers.SecretPolicy) (uses []SecretUse) {
	for spec := range st.SpecsBelow(core.Root) {
		uses = append(uses, SecretUsesOf(spec, policy)...)

		stable := FallbackVersion(st, spec)
		if stable.SpecVersion() != spec.SpecVersion() {
			uses = append(uses, SecretUsesOf(stable, policy)...)
		}
	}

	for job := range st.Jobs("") {
		uses = append(uses, SecretUsesOfJob(job.Job, policy)...)
	}
	return uses
}

// SecretUsesOfJob is like SecretUses for one job or workflow.
func SecretUsesOfJob(job *core.Job, policy *offers.SecretPolicy) (uses []SecretUse) {
	addTask := func(task *core.JobTask) {
		if task != nil && len(task.Secrets) > 0 {
			use := SecretUse{Spec: task.App(job.Key.RunPath("run")), Owner: job.Key.Path(), IsJob: true}
			uses = append(uses, usesInScope(use, policy, use.Owner, core.PathInGroup(use.Owner))...)
		}
	}

	addTask(job.Task)
	if job.Workflow != nil {
		for _, step := range job.Workflow.Steps {
			addTask(step.Task)
		}
	}
	return uses
}

// SecretUsesOf is like SecretUses for one version of an app or pod.
func SecretUsesOf(spec core.RunSpec, policy *offers.SecretPolicy) []SecretUse {
	return usesInScope(SecretUse{Spec: spec, Owner: spec.SpecID()}, policy, spec.SpecID())
}

// usesInScope returns a copy of use for each source in use.Spec that one of the IDs may use.
func usesInScope(use SecretUse, policy *offers.SecretPolicy, ids ...core.PathID) (uses []SecretUse) {
	declared := offers.SecretsOf(use.Spec)
	if len(declared) == 0 || len(declared) > offers.MaxSecrets {
		return nil
	}

	for _, source := range policy.ReadSources(declared) {
		if slices.ContainsFunc(ids, source.IsInScopeOf) {
			use.Source = source
			uses = append(uses, use)
		}
	}
	return uses
}

// FallbackVersion returns the version to which an app or pod returns if its running release fails, or with which it scales after
// a halt. Without such a version, it returns spec.
func FallbackVersion(st *state.View, spec core.RunSpec) core.RunSpec {
	if _, isDeploying := st.HolderOf(spec.SpecID()); isDeploying || st.HaltOf(spec.SpecID()) != nil {
		if stable, hasStable := st.StableSpec(spec.SpecID()); hasStable {
			return stable
		}
	}
	return core.PromotedVersion(st, spec)
}

// OwnerID returns the ID of the app, pod or job that uses the secret.
func (u SecretUse) OwnerID() core.PathID {
	if u.IsJob {
		return core.PathInGroup(u.Owner)
	}
	return u.Owner
}
