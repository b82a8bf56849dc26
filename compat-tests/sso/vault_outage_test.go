package sso

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/client"
)

// durableVault is a real Vault that keeps its data in files, and is therefore sealed after each start.
type durableVault struct {
	vault
	configFile, unsealKey string
	process               *harness.Process
}

// startDurableVault returns an unsealed Vault with the same root token and secrets engine as in development mode.
func startDurableVault(t *testing.T) *durableVault {
	requireVault(t)
	address := fmt.Sprint("127.0.0.1:", harness.NewPorts(t).Next(t))
	t.Setenv("VAULT_ADDR", "http://"+address)

	v := &durableVault{vault: vault{browser: plainBrowser(t, "http://"+address+"/v1")}}
	v.configFile = harness.TempFile(t, fmt.Sprintf(`{"disable_mlock": true, "storage": {"file": {"path": %q}},
		"listener": {"tcp": {"address": %q, "tls_disable": true}}}`, t.TempDir(), address))
	v.start()

	var created struct {
		Keys  []string
		Token string `json:"root_token"`
	}
	harness.NoError(t, json.Unmarshal([]byte(v.expect(200, "", `POST /sys/init {"secret_shares": 1, "secret_threshold": 1}`).text), &created))
	v.unsealKey = created.Keys[0]
	v.unseal()

	v.callAs("X-Vault-Token: "+created.Token, `POST /auth/token/create {"id": "root"}`)
	v.call(`POST /sys/mounts/secret {"type": "kv-v2"}`)
	v.await(200, "", `POST /secret/data/ready {"data": {}}`, asVaultRoot)
	return v
}

func (v *durableVault) start() {
	v.process = harness.StartBinary(v.t, "vault", nil, "server", "-config", v.configFile)
	v.awaitListening()
}

func (v *durableVault) unseal() {
	v.expect(200, `"sealed":false`, `POST /sys/unseal {"key": "`+v.unsealKey+`"}`)
}

// TestVaultIsSealedAndRestarted_Slow checks the manual's table of outages. The tokens are so brief that they expire during the test.
func TestVaultIsSealedAndRestarted_Slow(t *testing.T) {
	v := startDurableVault(t)
	v.call(`POST /secret/data/stadion/db {"data": {"value": "first"}}`)
	v.call(`POST /secret/data/stadion/other {"data": {"value": "other"}}`)

	flags := append(v.createAppRole("4s"), "--secrets_on_open_mesos", "--secrets_in_process_arguments")
	c := harness.StartCluster(t, harness.ClusterOptions{ServerFlags: flags})
	s := c.Nodes[0]
	s.Process().Ready()
	api := plainBrowser(t, s.URL)
	api.await(200, "", "GET /v2/apps")

	var task client.TaskRef
	awaitNextTask := func(value string) {
		t.Helper()
		previous := task
		harness.Await(t, timeout, "/web has a new task", func() (bool, string) {
			task = s.RunningTasks(t, "/web", 1)[0]
			return task != previous, task.ID
		})
		s.AwaitHashes(t, task, hash(value), hash(value))
	}
	s.Must("POST", "/v2/apps", harness.SecretApp("/web", "db", "db"))
	awaitNextTask("first")

	t.Log("while Vault is sealed, a crashed task gets the cached value, and a new secret waits")
	v.call("POST /sys/seal")
	s.Must("POST", "/v2/apps", harness.SecretApp("/new", "other", "other"))
	api.await(200, "Vault is sealed", "GET /v2/apps/new/explain")
	api.await(200, "vault operator unseal", "GET /v2/status/installation")
	harness.KillTask(t, c.Dir, task.ID)
	awaitNextTask("first")

	t.Log("the same holds while Vault is down")
	v.process.Kill()
	api.await(200, "cannot reach Vault", "GET /v2/apps/new/explain")
	harness.KillTask(t, c.Dir, task.ID)
	awaitNextTask("first")

	t.Log("the server logs in again by itself, and reads new values")
	v.start()
	v.unseal()
	s.AwaitHashes(t, s.RunningTasks(t, "/new", 1)[0], hash("other"), hash("other"))
	v.call(`POST /secret/data/stadion/db {"data": {"value": "second"}}`)
	s.Must("POST", "/v2/apps/web/restart", nil)
	awaitNextTask("second")

	t.Log("a leader that starts during an outage keeps the tasks, and replaces a crashed one afterward")
	survivor := s.RunningTasks(t, "/new", 1)[0]
	v.call("POST /sys/seal")
	s.Process().Kill()
	s.Start().Ready()
	harness.KillTask(t, c.Dir, task.ID)
	api.await(200, `"waitingFor":"secret"`, "GET /v2/apps/web/explain")
	v.unseal()
	awaitNextTask("second")

	if got := s.RunningTasks(t, "/new", 1)[0]; got != survivor {
		t.Errorf("the task of /new = %s, want %s", got.ID, survivor.ID)
	}
	harness.Await(t, timeout, "the cluster reports no problem with Vault", func() (bool, string) {
		status := api.expect(http.StatusOK, "", "GET /v2/status/installation").text
		return !strings.Contains(status, "Vault"), status
	})
}
