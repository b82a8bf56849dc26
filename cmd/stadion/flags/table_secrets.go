package flags

import "stadion/offers"

func secretFlags(s *Settings) Group {
	return Group{Name: "Secrets", Flags: []Flag{
		StringVar(&s.Secrets.KeyFile, "secrets_key_file", "",
			`File with at least 32 random characters that encrypt the values of "stadion secret set". All servers need the `+
				"same key. Setup and stadion dev create one"),
		StringVar(&s.Secrets.Dir, "secrets_dir", "", "Directory with one file per secret. It enables the provider file"),
		StringVar(&s.SecretPolicy.Default, "secrets_provider", "",
			"Provider for sources without a prefix: stadion, file, vault or kubernetes (default: the one that the cluster has "+
				"used so far)").OneOf(offers.ProviderStadion, offers.ProviderFile, offers.ProviderVault, offers.ProviderKubernetes),
		DurationVar(&s.Secrets.Refresh, "secrets_refresh", "5m",
			"Time after which a secret is read again").atLeastOneSecond(),
		BoolVar(&s.SecretPolicy.AllowsProcessArguments, "secrets_in_process_arguments", false,
			"Pass secret variables to Mesos as Marathon does, also outside DOCKER containers. Every user on the agent can see them"),
		BoolVar(&s.SecretPolicy.AllowsOpenMesos, "secrets_on_open_mesos", false,
			"Send secrets to Mesos even if a master or an agent responds without credentials and so shows them to anyone, "+
				"and let agents download secret files without TLS"),

		StringVar(&s.Vault.Path, "vault_path", "",
			"Path in a KV secrets engine that holds the secrets, such as secret/stadion. It enables the provider "+
				"vault, which connects to VAULT_ADDR"),
		StringVar(&s.Vault.TokenFile, "vault_token_file", "", "File that contains a Vault token"),
		StringVar(&s.Vault.RoleIDFile, "vault_role_id_file", "",
			"File that contains the role ID for Vault's AppRole authentication"),
		StringVar(&s.Vault.SecretIDFile, "vault_secret_id_file", "",
			"File that contains the secret ID for Vault's AppRole authentication"),
		StringVar(&s.Vault.AuthPath, "vault_auth_path", "",
			"Mount path of Vault's AppRole authentication (default: approle)"),
	}}
}
