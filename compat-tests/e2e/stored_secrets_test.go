package e2e

import (
	"strings"
	"testing"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/client"
)

// A stored secret replaces a file, restarts an app like a changed file, and keeps its value in a restore.
func TestStoredSecretRotation(t *testing.T) {
	store := harness.NewSecretStore(t)
	s := harness.Dev(t, append(store.Flags(), "--secrets_refresh", "1h")...)
	fromFile := store.Put("shop/db")
	app := harness.SecretApp("/shop/web", "file:shop/db", "stadion:shop/key")
	app["labels"] = map[string]string{"STADION_SECRETS_CHANGED": "restart"}

	plan := s.Must("POST", "/v2/apps?dryRun=true&embed=plan&embed=warnings", app)
	if !strings.Contains(string(plan.Body), "stadion secret set shop/key") {
		t.Errorf("the plan is %s, want a warning about the missing secret", plan.Body)
	}
	plan = s.Must("POST", "/v1/jobs?dryRun=true&embed=plan", `{"id":"shop.report","run":{"cmd":"true","cpus":1,"mem":32,"disk":0,
		"secrets":{"s":{"source":"stadion:shop/key"}},"volumes":[{"containerPath":"f","secret":"s"}]}}`)
	if !strings.Contains(string(plan.Body), "stadion secret set shop/key") {
		t.Errorf("the plan of the job is %s, want a warning about the missing secret", plan.Body)
	}

	s.Must("POST", "/v2/apps", app)
	awaitResponse(t, s, "/v2/status", "No new task of /shop/web can start, because the secret stadion:shop/key")

	key := store.Set(s.API, "shop/key")
	first := s.RunningTasks(t, "/shop/web", 1)[0]
	s.AwaitHashes(t, first, fromFile, key)
	awaitResponse(t, s, "/v2/deployments", `^\[\]`)
	stored := store.Set(s.API, "shop/db")
	second := awaitReplacement(t, s, "/shop/web", first)
	s.AwaitHashes(t, second, stored, key)
	awaitResponse(t, s, "/v2/deployments", `^\[\]`)

	store.Set(s.API, "shop/unused")
	backup := s.Must("POST", "/v2/backup", nil).Body

	// The backup's secrets must stay usable after a rotation of the key.
	s.Must("POST", "/v2/secret-keys", nil, 409)
	store.AddKey()
	awaitResponse(t, s, "/v2/secret-keys", `^\{"count":2\}`)

	rotated := store.Set(s.API, "shop/db")
	store.Set(s.API, "shop/newer")
	s.Must("DELETE", "/v2/secrets/shop/unused", nil)
	s.Must("DELETE", "/v2/secrets/shop/key?force=true", nil)
	awaitResponse(t, s, "/v2/status", "stadion:shop/key is unavailable")
	wantAudited(t, s, `"change":"update-secret","secret":"shop/db"(?s:.*)"change":"remove-secret","secret":"shop/key"`)

	api, err := client.New([]string{s.URL}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := api.Restore(t.Context(), backup, client.RestoreOptions{}); err != nil {
		t.Fatal(err)
	}
	awaitResponse(t, s, "/v2/secrets", `^\{"secrets":\[\{"path":"shop/db"[^{]*\{"path":"shop/key"[^{]*\{"path":"shop/newer"[^{]*$`)
	s.Must("DELETE", "/v2/apps/shop/web/tasks", nil)
	s.AwaitHashes(t, awaitReplacement(t, s, "/shop/web", second), rotated, key)
}

// stadion dev predicts the rejection by a production cluster, and the deletion of a group names the secrets that it leaves.
func TestWarningsAboutSecrets(t *testing.T) {
	s := harness.Dev(t, "--agents", "1")
	if _, err := s.Client().SetSecret(t.Context(), "shop/db", []byte("hunter2")); err != nil {
		t.Fatal(err)
	}

	const settings = `"cmd":"true","cpus":1,"mem":32,"disk":0,"secrets":{"s":{"source":"shop/db"}},"env":{"A":{"secret":"s"}}`
	const rejection = "secret variables would be rejected"
	s.Must("PUT", "/v2/apps/shop/web", `{"instances":0,`+settings+`}`)

	for _, c := range []struct{ method, path, body, want string }{
		{"PUT", "/v2/apps/shop/api", `{` + settings + `}`, rejection},
		{"POST", "/v1/jobs", `{"id":"shop.report","run":{` + settings + `}}`, rejection},
		{"DELETE", "/v2/groups/shop", "", "these secrets remain"},
	} {
		plan := s.Must(c.method, c.path+"?force=true&dryRun=true&embed=plan&embed=warnings", c.body)
		if !strings.Contains(string(plan.Body), c.want) {
			t.Errorf("plan of %s %s = %s, want a warning with %q", c.method, c.path, plan.Body, c.want)
		}
	}
}
