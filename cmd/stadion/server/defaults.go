package server

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/leader/store"
	"stadion/offers"
)

// inheritDefaults gives the server the cluster's default engine and provider of secrets, unless its flags set them.
// If these followed from the other flags, adding an engine or a provider would change the meaning of stored definitions.
func (o *Options) inheritDefaults(ctx context.Context, s *store.Store) error {
	// The first leader records the defaults before any state, so this order cannot see a state without its record.
	isNew, err := s.IsEmpty(ctx)
	if err != nil {
		return Errorf(ExitStoreUnreachable, "%w", err)
	}
	recorded, err := s.Defaults(ctx)
	if err != nil {
		return Errorf(ExitStoreUnreachable, "%w", err)
	}
	o.recordedDefaults = recorded
	return o.chooseDefaults(recorded, isNew)
}

// recordDefaults stores this server's defaults. It returns ErrRestart instead if a recovery or another leader has stored
// different ones since this server has chosen its own.
func (t *term) recordDefaults(ctx context.Context) error {
	recorded, err := t.store.Defaults(ctx)
	if err == nil && recorded == t.opts.defaults {
		return nil
	}
	if err == nil && recorded != t.opts.recordedDefaults {
		return Errorf(ExitLeadershipLost, "%w, because the cluster's default engine or provider of secrets has changed", ErrRestart)
	}

	if err := t.store.PutDefaults(ctx, t.opts.defaults); err != nil {
		// The record only guards later changes of flags, and the next term writes it again. A full etcd must not keep
		// the server from leading.
		t.log.Warn("cannot record the default engine and provider of secrets", zap.Error(err))
	}
	return nil
}

// chooseDefaults sets the defaults in the options. isNew means that the cluster has no state yet.
func (o *Options) chooseDefaults(recorded store.Defaults, isNew bool) error {
	cfg := &o.Machine.Offers
	if !o.IsDefaultEngineSet && !isNew && cfg.HasEngine(recorded.Engine) {
		cfg.DefaultEngine = recorded.Engine
		o.API.Offers.DefaultEngine = recorded.Engine
	}
	o.defaults = store.Defaults{Engine: cfg.DefaultEngine, SecretsProvider: recorded.SecretsProvider}

	policy := cfg.Secrets
	if policy == nil {
		// Without a provider, every source on Kubernetes names a Kubernetes Secret.
		hasKubernetes := slices.ContainsFunc(cfg.Engines, func(e offers.Engine) bool { return e.Name != core.Mesos })
		if hasKubernetes && recorded.SecretsProvider == "" {
			o.defaults.SecretsProvider = offers.ProviderKubernetes
		}
		return nil
	}

	if policy.Default != "" {
		o.defaults.SecretsProvider = policy.Default
		return nil
	}

	if !policy.HasExternalProvider() {
		policy.Default = defaultWithoutExternalProvider(cfg, recorded.SecretsProvider, isNew)
		o.defaults.SecretsProvider = cmp.Or(recorded.SecretsProvider, policy.Default)
		return nil
	}

	// A key for stored secrets is present on most servers, so it does not make the choice ambiguous.
	others := slices.DeleteFunc(slices.Clone(policy.Providers), func(name string) bool { return name == offers.ProviderStadion })
	switch {
	case recorded.SecretsProvider == offers.ProviderStadion && slices.Contains(others, offers.ProviderFile):
		policy.Default = offers.ProviderFile // It also provides the stored secrets, so no source changes its value.
	case slices.Contains(policy.Providers, recorded.SecretsProvider):
		policy.Default = recorded.SecretsProvider
	case recorded.SecretsProvider != "":
		return Errorf(ExitFlag, "secrets without a prefix have come from the provider %s so far, but this server does not have it; "+
			"configure it again, or set --secrets_provider to %s", recorded.SecretsProvider, strings.Join(policy.Providers, " or "))
	case len(others) == 1:
		policy.Default = others[0]
	case isNew && cfg.DefaultEngine != core.Mesos && !slices.Contains(policy.Providers, offers.ProviderStadion):
		policy.Default = offers.ProviderKubernetes
	case isNew && len(others) == 2 && others[1] == offers.ProviderKubernetes:
		policy.Default = others[0] // It works on both engines, unlike Kubernetes Secrets.
	default:
		return Errorf(ExitFlag, "--secrets_provider is required with several providers; set it to %s, whichever holds the "+
			"secrets without a prefix", strings.Join(policy.Providers, " or "))
	}

	o.defaults.SecretsProvider = policy.Default
	return nil
}

// defaultWithoutExternalProvider chooses between stored secrets and Kubernetes Secrets. It never fails, because a server can
// get its key without any change of its flags.
func defaultWithoutExternalProvider(cfg *offers.Config, recorded string, isNew bool) string {
	if !slices.Contains(cfg.Secrets.Providers, offers.ProviderKubernetes) {
		return offers.ProviderStadion
	}

	// A source must mean the same on both engines, but stored definitions may already refer to Kubernetes Secrets.
	if recorded == offers.ProviderStadion || (recorded == "" && isNew) {
		return offers.ProviderStadion
	}
	return offers.ProviderKubernetes
}
