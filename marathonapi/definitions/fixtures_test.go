package definitions

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/handlers/fixture"
)

// needServer lists the fixtures for reads, locks and limits. The server's tests run them.
var needServer = map[string]string{
	"app-313": "DELETE", "app-314": "GET", "app-315": "restart", "app-316": "tasks", "app-317": "tasks",
	"app-318": "GET",
	"app-319": "routing", "app-320": "deployments", "app-321": "queue", "app-330": "lock", "app-331": "limit",
	"group-019": "GET", "pod-042": "GET", "pod-045": "HEAD", "pod-048": "GET",
}

func TestFixtures(t *testing.T) {
	all, err := fixture.Load("../testdata")
	if err != nil {
		t.Fatal(err)
	}
	for name, f := range all {
		server := f.Server
		for id := range needServer {
			server = server || strings.HasPrefix(name, id)
		}
		if !server {
			t.Run(name, func(t *testing.T) { runFixture(t, f) })
		}
	}
}

func runFixture(t *testing.T, f *fixture.Fixture) {
	srv := &fakeServer{conf: fixtureConfig(f.Config), tree: newTree()}
	for _, s := range f.Setup {
		if status, body := srv.call(s.Method, s.Path, s.Request); status >= 300 {
			t.Fatalf("setup %s %s: %d %s", s.Method, s.Path, status, body)
		}
	}
	if text := f.Expect.Check(srv.call(f.Method, f.Path, []byte(f.Body()))); text != "" {
		t.Fatalf("response differs from the fixture: %v", text)
	}
	if f.Then != nil {
		if text := f.Then.Expect.Check(srv.call(f.Then.Method, f.Then.Path, f.Then.Request)); text != "" {
			t.Errorf("follow-up response differs from the fixture: %v", text)
		}
	}
}

func fixtureConfig(m map[string]string) *Config {
	c := &Config{MesosRole: m["mesos_role"], DefaultNetworkName: m["default_network_name"], Features: map[string]bool{},
		NewGroupEnforceRole: m["new_group_enforce_role"] == "top"}
	for _, f := range strings.Split(m["enable_features"], ",") {
		c.Features[f] = true
	}
	return c
}

// errorResponse converts an error to the API's status and response body.
func errorResponse(err error) (int, []byte) {
	var e *core.Error
	if !errors.As(err, &e) {
		return 500, []byte(`{"message":"` + err.Error() + `"}`)
	}
	body := map[string]any{"message": e.Message}
	if e.DetailText != "" {
		body["details"] = e.DetailText
	} else if e.Details != nil {
		body["details"] = e.Details
	}
	text, _ := json.Marshal(body)
	return map[core.ErrorKind]int{core.BadRequest: 400, core.Invalid: 422, core.NotFound: 404,
		core.Conflict: 409}[e.Kind], text
}
