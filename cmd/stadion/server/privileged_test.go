package server

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
)

func TestPrivilegedDefinitionsAreLogged(t *testing.T) {
	file := filepath.Join(t.TempDir(), "permissions")
	if err := os.WriteFile(file, []byte("alice * /shop\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	rules, err := auth.ReadRules(file)
	if err != nil {
		t.Fatal(err)
	}
	privileged := &core.Container{Docker: &core.Docker{Privileged: true}}
	st := state.New()
	st.PutSpec(&core.App{ID: "/shop/agent", Version: 1, Container: privileged})
	st.PutSpec(&core.App{ID: "/shop/plain", Version: 1})
	st.PutSpec(&core.Pod{ID: "/shop/pod", Version: 1, Secrets: map[string]core.Secret{"s": {Source: "bank.db/key"}}})
	st.PutJob(&core.Job{Key: core.Metronome.Key("shop.backup"), Version: 1, Task: &core.JobTask{Container: privileged}})
	logs, seen := observer.New(zap.WarnLevel)
	view := &st.Snapshot(1, 1, 1).View
	logPrivilegedDefinitions(view, nil, zap.New(logs))
	logPrivilegedDefinitions(view, rules, zap.New(logs))
	var ids []string
	for _, entry := range seen.All() {
		ids = append(ids, entry.ContextMap()["id"].(string))
	}
	if want := []string{"/shop/agent", "/shop/pod", "/shop/backup"}; !slices.Equal(ids, want) {
		t.Errorf("logged %q, want %q", ids, want)
	}
}
