package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/client"
)

// On Mesos, the values reach the tasks and appear nowhere else.
func TestSecretsDoNotLeak(t *testing.T) {
	store := harness.NewSecretStore(t)
	harness.CheckSecretsDoNotLeak(t, harness.Dev(t, append(store.Flags(), "--logging_level", "debug")...), store)
}

// awaitResponse waits until the response to a GET request matches a regular expression.
func awaitResponse(t *testing.T, s *harness.Server, path, pattern string) {
	t.Helper()
	harness.Await(t, 2*time.Minute, path+" matches "+pattern, func() (bool, string) {
		body := s.Must("GET", path, nil).Body
		return regexp.MustCompile(pattern).Match(body), string(body)
	})
}

// awaitReplacement waits until the only task of an app has been replaced, and returns the new task.
func awaitReplacement(t *testing.T, s *harness.Server, app string, old client.TaskRef) (task client.TaskRef) {
	t.Helper()
	harness.Await(t, 2*time.Minute, "the task of "+app+" is replaced", func() (bool, string) {
		task = s.RunningTasks(t, app, 1)[0]
		return task != old, task.ID
	})
	return task
}

// While Vault is sealed, tasks keep running and failed tasks are replaced. Only an app with an uncached secret waits.
func TestVaultOutage(t *testing.T) {
	store := harness.NewSecretStore(t)
	s := harness.Dev(t, store.Flags()...)
	db, other := store.Put("db"), store.Put("other")
	s.Must("POST", "/v2/apps", harness.SecretApp("/web", "db", "db"))
	first := s.RunningTasks(t, "/web", 1)[0]
	store.SetSealed(true)
	awaitResponse(t, s, "/metrics", `secrets.stale.gauge":\{"value":1\b`)
	awaitResponse(t, s, "/metrics", `secrets.reads.counter":\{"count":[1-9]`)
	awaitResponse(t, s, "/metrics", `secrets.failures.counter":\{"count":[1-9]`)
	s.Must("POST", "/v2/apps", harness.SecretApp("/new", "other", "other"))
	awaitResponse(t, s, "/v2/apps/new/explain", `"waitingFor":"secret".*"error":"[^"]*Vault is sealed`)
	if got := s.RunningTasks(t, "/web", 1)[0]; got != first {
		t.Errorf("task of /web during the outage = %s, want %s", got.ID, first.ID)
	}
	harness.KillTask(t, s.Dir, first.ID)
	s.AwaitHashes(t, awaitReplacement(t, s, "/web", first), db, db)
	store.SetSealed(false)
	s.AwaitHashes(t, s.RunningTasks(t, "/new", 1)[0], other, other)
}

// A changed secret restarts only the apps with the label, through an audited request.
func TestSecretRotation(t *testing.T) {
	store := harness.NewSecretStore(t)
	s := harness.Dev(t, store.Flags()...)
	old := store.Put("db")
	s.Must("POST", "/v2/apps", harness.SecretApp("/web", "db", "db"))
	s.Must("POST", "/v2/apps", harness.SecretApp("/unlabeled", "db", "db"))
	first, unlabeled := s.RunningTasks(t, "/web", 1)[0], s.RunningTasks(t, "/unlabeled", 1)[0]
	s.AwaitHashes(t, first, old, old)
	awaitResponse(t, s, "/v2/deployments", `^\[\]`)
	s.Must("PATCH", "/v2/apps/web", `{"labels":{"STADION_SECRETS_CHANGED":"restart"}}`)
	changed := store.Put("db")
	s.AwaitHashes(t, awaitReplacement(t, s, "/web", first), changed, changed)
	if got := s.RunningTasks(t, "/unlabeled", 1)[0]; got != unlabeled {
		t.Errorf("task of the app without the label = %s, want %s", got.ID, unlabeled.ID)
	}
	wantAudited(t, s,
		`"user":"stadion:secrets".*"path":"/v2/changes","status":200,"reason":"the secret .* has changed"`)
}

func wantAudited(t *testing.T, s *harness.Server, pattern string) {
	t.Helper()
	harness.Await(t, time.Minute, "the audit log matches "+pattern, func() (bool, string) {
		log, err := os.ReadFile(filepath.Join(s.Dir, "data", "audit.log"))
		return regexp.MustCompile(pattern).Match(log), fmt.Sprint(string(log), err)
	})
}

// The API rejects and audits forbidden uses of secrets, even without a permissions file.
func TestForbiddenSecretsAreRejected(t *testing.T) {
	s := harness.Dev(t, "--enable_features", "secrets", "--secrets_dir", t.TempDir(), "--disable_secrets_in_process_arguments")
	const bank, own = `"secrets":{"s":{"source":"bank/db"}}`, `"secrets":{"s":{"source":"db"}}`
	const containers = `"containers":[{"name":"c","resources":{"cpus":1,"mem":32},"exec":{"command":{"shell":"true"}}}]`
	for _, c := range []struct{ path, body, want string }{
		{"/v2/apps", `{"id":"/shop/web","cmd":"true",` + bank + `}`, "/secrets/s/source"},
		{"/v2/groups", `{"id":"/shop","apps":[{"id":"a","cmd":"true"},{"id":"b","cmd":"true",` + bank + `}]}`,
			"/shop/b/secrets/s/source"},
		{"/v2/pods", `{"id":"/shop/pod",` + containers + `,` + bank + `}`, "in the directory /bank"},
		{"/v1/jobs", `{"id":"shop.report","run":{"cmd":"true","cpus":1,"mem":32,"disk":0,` + bank +
			`,"volumes":[{"containerPath":"f","secret":"s"}]}}`, "/shop/report can use only"},
		{"/v2/apps", `{"id":"/web","cmd":"true","secrets":{"s":{"source":"vault:db"}}}`, "is not configured"},
		{"/v2/apps", `{"id":"/web","cmd":"true",` + own + `,"env":{"A":{"secret":"s"}}}`, "use a secret volume, a DOCKER container or a pod"},
		{"/v2/apps", `{"id":"/web","cmd":"true","labels":{"STADION_SECRETS_CHANGED":"yes"}}`, "/labels/STADION_SECRETS_CHANGED"},
		{"/v2/pods", `{"id":"/pod",` + containers + `,"labels":{"STADION_SECRETS_CHANGED":"restart"}}`, "only for apps"},
	} {
		if got := s.Do("POST", c.path, c.body); got.Status != 422 || !strings.Contains(string(got.Body), c.want) {
			t.Errorf("POST %s %s = %d %s, want 422 with %q", c.path, c.body, got.Status, got.Body, c.want)
		}
	}
	wantAudited(t, s, `"path":"/v2/apps","status":422`)
}
