package recovery

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	operator "github.com/mesos/mesos-go/api/v1/lib/master"

	"stadion/cmd/stadion/flags"
	"stadion/core"
	"stadion/core/state"
	"stadion/leader/secrets"
)

func TestRecoveryWarnsAboutSecretsOfAnotherKey(t *testing.T) {
	writeKey := func(character string) string {
		file := filepath.Join(t.TempDir(), "secrets.key")
		if err := os.WriteFile(file, []byte(strings.Repeat(character, 44)), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	oldKeyFile, newKeyFile := writeKey("a"), writeKey("b")
	oldKeys, err := secrets.ReadKeyring(oldKeyFile)
	if err != nil {
		t.Fatal(err)
	}

	lost := state.New()
	lost.PutSecret(oldKeys.Newest().Encrypt(state.Secret{Path: "shop/db"}, []byte("hunter2")))

	for keyFile, wantWarning := range map[string]bool{oldKeyFile: false, newKeyFile: true, "": false} {
		var out strings.Builder
		printUnreadableSecrets(&out, &lost.View, keyFile)
		if hasWarning := strings.Contains(out.String(), "cannot decrypt 1 of the secrets"); hasWarning != wantWarning {
			t.Errorf("the preview with the key %q is %q, want a warning: %t", keyFile, out.String(), wantWarning)
		}
	}
}

// startMaster starts a Mesos master that has the disconnected framework "f", and that waits for the given agents.
func startMaster(t *testing.T, awaited []mesos.AgentInfo) (address string) {
	response, err := (&operator.Response{
		GetTasks:  &operator.Response_GetTasks{},
		GetAgents: &operator.Response_GetAgents{RecoveredAgents: awaited},
		GetFrameworks: &operator.Response_GetFrameworks{Frameworks: []operator.Response_GetFrameworks_Framework{
			{FrameworkInfo: mesos.FrameworkInfo{ID: &mesos.FrameworkID{Value: "f"}}}}},
	}).Marshal()
	if err != nil {
		t.Fatal(err)
	}

	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = w.Write(response)
	}))
	t.Cleanup(master.Close)
	return master.Listener.Addr().String()
}

func TestRecoveryWaitsForTheAgentsOfARestartedMaster(t *testing.T) {
	restored := state.New()
	restored.SetFrameworkID(core.Mesos, "f")
	late := []mesos.AgentInfo{{Hostname: "late.example"}}

	for name, c := range map[string]struct {
		awaited              []mesos.AgentInfo
		isForced, isRejected bool
	}{"complete": {nil, false, false}, "incomplete": {late, false, true}, "forced": {late, true, false}} {
		f, err := flags.Server.Parse([]string{"--master", startMaster(t, c.awaited)}, nil)
		if err != nil {
			t.Fatal(err)
		}

		_, err = checkEngines(t.Context(), f, &restored.View, c.isForced, 0)
		if (err != nil) != c.isRejected || (c.isRejected && !strings.Contains(err.Error(), "late.example")) {
			t.Errorf("%s: checkEngines() = %v, want a rejection that names the agent: %t", name, err, c.isRejected)
		}
	}
}
