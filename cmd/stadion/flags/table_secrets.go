package flags

var secretFlags = Group{Name: "Secrets", Flags: []Flag{
	String("secrets_dir", "", "Directory with one file per secret. It enables the provider file"),
	String("secrets_provider", "",
		"Provider for sources without a prefix: file, vault or kubernetes (default: kubernetes with --kubeconfig, "+
			"otherwise the only configured provider)"),
	Milliseconds("secrets_refresh", 300000, "Milliseconds after which a secret is read again"),
	Milliseconds("secrets_stale", 86400000,
		"Milliseconds for which launches use a cached value while its provider is unavailable"),
	Bool("secrets_in_process_arguments", false,
		"Allow secret variables for apps on Mesos, although every user on the agent can see them"),
	Bool("secrets_on_open_mesos", false,
		"Send secrets to Mesos even if a master or an agent responds without credentials and so shows them to anyone"),
	String("vault_path", "",
		"Path in a KV secrets engine that holds the secrets, such as secret/stadion. It enables the provider vault, "+
			"which connects to VAULT_ADDR"),
	String("vault_token_file", "", "File that contains a Vault token"),
	String("vault_role_id_file", "", "File that contains the role ID for Vault's AppRole authentication"),
	String("vault_secret_id_file", "", "File that contains the secret ID for Vault's AppRole authentication"),
	String("vault_kubernetes_role", "", "Role for Vault's Kubernetes authentication"),
	String("vault_kubernetes_token_file", "/var/run/secrets/kubernetes.io/serviceaccount/token",
		"File that contains the service account token for Vault's Kubernetes authentication"),
	String("vault_auth_path", "", "Mount path of Vault's authentication method (default: approle or kubernetes)"),
}}
