package server

import (
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
)

func TestSharedNamesAreLogged(t *testing.T) {
	file := filepath.Join(t.TempDir(), "permissions")
	if err := os.WriteFile(file, []byte("alice * /shop\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	rules, err := auth.ReadRules(file)
	if err != nil {
		t.Fatal(err)
	}
	st := state.New()
	for _, id := range []core.PathID{"/bank/web", "/shop/web"} {
		st.PutSpec(&core.App{ID: id, Version: 1, PortDefinitions: []core.PortDefinition{{Port: 10000, Protocol: "tcp"}}})
	}
	logs, seen := observer.New(zap.WarnLevel)
	logSharedNames(&st.View, nil, zap.New(logs))
	logSharedNames(&st.View, rules, zap.New(logs))
	if entries := seen.All(); len(entries) != 2 || entries[0].ContextMap()["name"] != "the service port 10000" {
		t.Errorf("logged %v, want the service port for both apps", entries)
	}
}
