package main

import (
	"os"
	"slices"
	"strings"

	"go.uber.org/zap"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
	"stadion/leader/secrets"
	"stadion/offers"
)

// secretPolicy returns the rules for the secrets in definitions, or nil if no provider is configured. Every call returns
// the same policy. Without --secrets_provider, its default provider is empty until the server has chosen one.
func secretPolicy(f *flags.Values) (*offers.SecretPolicy, error) {
	p := &f.SecretPolicy
	p.Providers = nil
	if f.Secrets.Dir != "" {
		p.Providers = append(p.Providers, offers.ProviderFile)
	}
	if f.Vault.Path != "" {
		p.Providers = append(p.Providers, offers.ProviderVault)
	}
	if len(p.Providers) == 0 && p.Default == "" {
		return nil, nil
	}

	if f.Kubeconfig != "" {
		p.Providers = append(p.Providers, offers.ProviderKubernetes)
	}

	if p.Default != "" && !slices.Contains(p.Providers, p.Default) {
		return nil, exitWith(exitFlag, "invalid value %q of --secrets_provider: expected file (with --secrets_dir), "+
			"vault (with --vault_path) or kubernetes (with --kubeconfig)", p.Default)
	}
	return p, nil
}

// secretOptions returns the providers of secrets and the settings of their cache.
func secretOptions(f *flags.Values, log *zap.Logger) (server.Secrets, error) {
	o := f.Secrets
	if o.Dir != "" {
		if info, err := os.Stat(o.Dir); err != nil || !info.IsDir() {
			return o, exitWith(exitFlag, "invalid value %q of --secrets_dir: expected an existing directory", o.Dir)
		}
	}

	vault := f.Vault
	vault.Log = log
	logins := slices.DeleteFunc([]string{vault.TokenFile, vault.RoleIDFile}, func(value string) bool { return value == "" })
	switch {
	case (vault.RoleIDFile == "") != (vault.SecretIDFile == ""):
		return o, exitWith(exitFlag, "--vault_role_id_file and --vault_secret_id_file must be set together")
	case vault.Path == "" && len(logins) == 0:
		return o, nil
	case strings.Trim(vault.Path, "/") == "":
		return o, exitWith(exitFlag, "Vault requires --vault_path, such as secret/stadion")
	case len(logins) != 1:
		return o, exitWith(exitFlag, "--vault_path requires exactly one of --vault_token_file and --vault_role_id_file; "+
			"the variable VAULT_TOKEN is not used")
	}

	var err error
	o.Vault, err = secrets.NewVault(vault)
	if err != nil {
		return o, exitWith(exitFlag, "configure Vault: %w", err)
	}
	return o, nil
}
