package handlers

import (
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
)

func TestVIPOfAnotherTopLevelGroupNeedsAConfirmation(t *testing.T) {
	st := state.New()
	for _, id := range []core.PathID{"/production/db", "/old/db"} {
		db := testApp(id, 0)
		db.PortDefinitions = []core.PortDefinition{{Protocol: "tcp", Labels: map[string]string{"VIP_0": "/db:5432"}}}
		st.PutGroup(&core.Group{ID: id.Parent(), Version: start})
		st.PutSpec(db)
	}
	s, _ := staticServer(st)
	h := guardedServer(t, s)

	const app = `{"cmd": "run", "portDefinitions": [{"port": 15432, "labels": {"VIP_0": "DB:5432"}}]}`
	const pod = `{"id": "/staging/db", "containers": [{"name": "db", "resources": {"cpus": 1, "mem": 32}, "exec": {"command":
		{"shell": "run"}}, "endpoints": [{"name": "sql", "hostPort": 0, "labels": {"VIP_0": "/db:5432"}}]}]}`
	for _, c := range []struct{ method, path, body, want, unwanted string }{
		{"PUT", "/v2/apps/staging/db", app, `"affectsAccess":true`, "/staging/db has too"},
		{"POST", "/v2/pods", pod, "the VIP /db:5432, which /old/db has too", "/staging/db has too"},
		{"PUT", "/v2/apps/old/replica", app, "/production/db has too", "/old/db has too"},
		{"PUT", "/v2/apps/old/db", app, `"steps"`, "shared-vip"},
		{"PUT", "/v2/apps/staging/db", strings.Replace(app, "DB", "staging-db", 1), `"steps"`, "shared-vip"},
	} {
		got := requestAs(h, "admin", c.method, c.path+"?dryRun=true", c.body).Body.String()
		if !strings.Contains(got, c.want) || strings.Contains(got, c.unwanted) {
			t.Errorf("the dry run of %s = %s, want %q without %q", c.path, got, c.want, c.unwanted)
		}
	}
}
