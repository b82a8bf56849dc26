package options

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/marathonapi/checks/assess"
	"stadion/marathonapi/types"
)

func TestSecretFlags(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "token"), []byte("t"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("VAULT_ADDR", "http://127.0.0.1:1")
	t.Setenv("VAULT_TOKEN", "t")
	const on, vault = "--enable_features secrets ", "--vault_path kv --vault_token_file DIR/token "
	for args, want := range map[string]string{
		on:                                     "policy <nil>",
		on + "--secrets_dir DIR":               "policy &{[file]  false false //cmd false []}",
		on + vault:                             "policy &{[vault]  false false //cmd false []}",
		on + vault + "--kubeconfig x":          "policy &{[vault kubernetes]  false false //cmd false []}",
		on + vault + "--secrets_dir DIR":       "policy &{[file vault]  false false //cmd false []}",
		on + vault + "--secrets_provider file": `invalid value "file" of --secrets_provider`,
		"--secrets_dir DIR":                    "policy &{[file]  false false //cmd false []}",
		on + "--secrets_dir DIR/token":         "expected an existing directory",
		"--secrets_key_file DIR/token":         "fewer than 32 characters",
		"--etcd_endpoints file:///etc/stadion/etcd-endpoints":          "policy &{[stadion]  false false //cmd false []}",
		on + "--vault_path kv":                                         "VAULT_TOKEN is not used",
		on + "--vault_token_file DIR/token":                            "requires --vault_path",
		on + vault + "--vault_role_id_file r --vault_secret_id_file s": "exactly one of",
		on + "--vault_path kv --vault_role_id_file DIR/token":          "must be set together",
		on + "--vault_path kv --vault_token_file DIR/missing":          "read --vault_token_file: no such file",
	} {
		f := parseServerFlags(t, strings.Fields(strings.ReplaceAll(args, "DIR", dir)))
		_, optionsErr := Secrets(f, zap.NewNop())
		policy, policyErr := secretPolicy(f)
		got := fmt.Sprintf("policy %v", policy)
		if optionsErr != nil || policyErr != nil {
			got = fmt.Sprint(optionsErr, policyErr)
		}
		if !strings.Contains(got, want) {
			t.Errorf("stadion server %s: %s, want %s", args, got, want)
		}
	}
}

// The server writes the values of its providers to Kubernetes, so they do not keep an app from moving.
func TestProvidedSecretsDoNotBlockMove(t *testing.T) {
	for source, want := range map[string]types.Verdict{
		"file:shop/db": types.Moves, "shop/db": types.Moves, "kubernetes:db/password": types.NeedsAttention,
		"vault:shop/db": types.CannotMove,
	} {
		f := parseServerFlags(t, []string{"--enable_features", "secrets", "--secrets_dir", t.TempDir(), "--secrets_provider", "file",
			"--kubeconfig", "unused", "--kubernetes_default_image", "debian"})
		migration, err := moveConfig(f, nil)
		if err != nil {
			t.Fatal(err)
		}
		app := &core.App{ID: "/shop/web", Cmd: new("serve"), Role: "*", Instances: 1,
			Secrets: map[string]core.Secret{"s": {Source: source}}, Env: map[string]core.EnvValue{"P": {Secret: "s"}},
			Container: &core.Container{Type: "DOCKER", Docker: &core.Docker{Image: "shop"}}}
		item := assess.Assess([]assess.Definition{assess.FromSpec(app, nil)}, migration.Environment).Items[0]
		if item.Verdict != want {
			t.Errorf("the verdict for the source %s is %q, want %q; findings: %+v", source, item.Verdict, want, item.Findings)
		}
	}
}
