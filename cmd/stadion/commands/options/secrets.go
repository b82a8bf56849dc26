package options

import (
	"os"
	"slices"
	"strings"

	"go.uber.org/zap"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/server"
	"stadion/leader/secrets"
	"stadion/offers"
)

// secretPolicy returns the rules for the secrets in definitions, or nil if no provider is configured. Every call returns
// the same policy. Without --secrets_provider, its default provider is empty until the server has chosen one.
func secretPolicy(f *flags.Values) (*offers.SecretPolicy, error) {
	p := &f.SecretPolicy
	p.DefaultExecutor = f.Machine.Offers.DefaultExecutor
	p.Providers = nil
	if SecretsKeyFile(f) != "" {
		p.Providers = append(p.Providers, offers.ProviderStadion)
	}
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
		return nil, server.Errorf(server.ExitFlag, "invalid value %q of --secrets_provider: expected stadion (with --secrets_key_file), "+
			"file (with --secrets_dir), vault (with --vault_path) or kubernetes (with --kubeconfig)", p.Default)
	}
	return p, nil
}

// SecretsKeyFile returns the file with the key of the stored secrets, or "" if the server has none. A server from "stadion setup"
// needs no setting, so that it also has a key after an upgrade. Its file may appear only after the server has started.
func SecretsKeyFile(f *flags.Values) string {
	isFromSetup := f.Given()["etcd_endpoints"] == "file://"+installation.EndpointsFile
	if isFromSetup && !f.IsSet("secrets_key_file") {
		return installation.SecretsKeyFile
	}
	return f.Secrets.KeyFile
}

// Secrets returns the providers of secrets and the settings of their cache.
func Secrets(f *flags.Values, log *zap.Logger) (server.Secrets, error) {
	o := f.Secrets
	if o.KeyFile != "" {
		if _, err := o.KeyIDs(); err != nil {
			return o, server.Errorf(server.ExitFlag, "invalid value %q of --secrets_key_file: %w", o.KeyFile, err)
		}
	}
	o.KeyFile = SecretsKeyFile(f)

	if o.Dir != "" {
		if info, err := os.Stat(o.Dir); err != nil || !info.IsDir() {
			return o, server.Errorf(server.ExitFlag, "invalid value %q of --secrets_dir: expected an existing directory", o.Dir)
		}
	}

	vault := f.Vault
	vault.Log = log
	logins := slices.DeleteFunc([]string{vault.TokenFile, vault.RoleIDFile}, func(value string) bool { return value == "" })
	switch {
	case (vault.RoleIDFile == "") != (vault.SecretIDFile == ""):
		return o, server.Errorf(server.ExitFlag, "--vault_role_id_file and --vault_secret_id_file must be set together")
	case vault.Path == "" && len(logins) == 0:
		return o, nil
	case strings.Trim(vault.Path, "/") == "":
		return o, server.Errorf(server.ExitFlag, "Vault requires --vault_path, such as secret/stadion")
	case len(logins) != 1:
		return o, server.Errorf(server.ExitFlag, "--vault_path requires exactly one of --vault_token_file and --vault_role_id_file; "+
			"the variable VAULT_TOKEN is not used")
	}

	var err error
	o.Vault, err = secrets.NewVault(vault)
	if err != nil {
		return o, server.Errorf(server.ExitFlag, "configure Vault: %w", err)
	}
	return o, nil
}
