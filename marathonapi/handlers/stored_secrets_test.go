package handlers

import (
	"context"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/offers"
)

// plainSecrets implements Secrets without encryption. Its --secrets_dir has the file team/file.
type plainSecrets struct{ noSecrets }

func (plainSecrets) KeyIDs() ([]string, error)                   { return []string{""}, nil }
func (plainSecrets) HasFile(_ context.Context, path string) bool { return path == "team/file" }

func (plainSecrets) Encrypt(_ context.Context, _ *state.View, secret state.Secret, value []byte) (*state.Secret, error) {
	secret.Ciphertext = value
	return &secret, nil
}

func TestSecretPermissions(t *testing.T) {
	withAllCredentials(t, testSecretPermissions)
}

func testSecretPermissions(t *testing.T, kind credentials) {
	r := newRig(t, Config{}, func(c *machine.Config) {
		c.Offers.Secrets = &offers.SecretPolicy{Providers: []string{offers.ProviderStadion}, Default: offers.ProviderStadion}
	})
	r.secrets = plainSecrets{}
	h := kind.guard(t, r.Server)

	web := testApp("/team/web", 0)
	web.Secrets = map[string]core.Secret{"a": {Source: "team/db"}, "b": {Source: "shared"}}
	r.store(web)
	agent := testApp("/team/agent", 0)
	agent.Secrets = map[string]core.Secret{"a": {Source: "team@script"}}
	agent.Container = &core.Container{Type: "DOCKER", Docker: &core.Docker{Image: "agent", Privileged: true}}
	r.store(agent)

	for _, c := range []struct {
		user, method, path, body string
		status                   int
		want                     string
	}{
		{"owner", "PUT", "/team/db", "v", 200, `"usedBy":["/team/web"]`},
		{"rival", "PUT", "/team/db", "v", 403, "update"},
		{"viewer", "PUT", "/team/db", "v", 403, "update"},
		{"operator", "PUT", "/team/db", "v", 200, `"updatedBy":"operator"`},
		{"operator", "PUT", "/team/new", "v", 403, "create"},
		{"operator", "PUT", "/team/file", "v", 200, `"hasFile":true`},

		// A secret outside any directory reaches the apps of all teams.
		{"owner", "PUT", "/team", "v", 403, "on /"},
		{"admin", "PUT", "/shared", "v", 200, ""},
		{"owner", "PUT", "/team/../other/db", "v", 422, "not valid"},
		{"owner", "PUT", "/team-b/db", "v", 403, "/team-b"},

		{"owner", "PUT", "/team/script", "v", 403, "privileged"},
		{"admin", "PUT", "/team/script", "v", 200, ""},
		{"mate", "DELETE", "/team/script?force=true", "", 403, "privileged"},

		{"owner", "PUT", "/team/db", "", 422, "empty"},
		{"owner", "PUT", "/team/large", strings.Repeat("v", offers.MaxSecretBytes), 200, ""},
		{"owner", "PUT", "/team/large", strings.Repeat("v", offers.MaxSecretBytes+1), 413, "256 KiB"},
		{"owner", "PUT", "/team/" + strings.Repeat("p", maxSecretPathBytes), "v", 422, "not valid"},

		{"rival", "GET", "", "", 200, `{"secrets":[]}`},
		{"owner", "GET", "", "", 200, `{"secrets":[{"path":"team/db"`},
		{"viewer", "GET", "", "", 200, `{"secrets":[{"path":"shared"`},

		{"rival", "DELETE", "/team/missing", "", 403, "delete"},
		{"owner", "DELETE", "/team/large", "", 200, ""},
		{"owner", "DELETE", "/team/db", "", 409, "used by /team/web"},
		{"owner", "DELETE", "/team/db?force=true", "", 403, "force"},
		{"mate", "DELETE", "/team/db?force=true", "", 200, ""},
		{"mate", "DELETE", "/team/db", "", 404, ""},
	} {
		got := requestAs(h, c.user, c.method, "/v2/secrets"+c.path, c.body)
		if got.Code != c.status || !strings.Contains(got.Body.String(), c.want) {
			t.Errorf("%s %s by %s = %d %s, want %d with %s", c.method, c.path, c.user, got.Code, got.Body, c.status, c.want)
		}
		checkOpenAPI(t, c.method, "/v2/secrets"+c.path, "", reply{got.Result(), got.Body.String()})
	}
}
