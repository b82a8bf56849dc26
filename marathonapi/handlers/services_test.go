package handlers

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/inspect"
)

// servicesEngine is an engine with a fixed list of Services. A nil list has not been read yet.
type servicesEngine struct {
	namespaceEngine
	services map[core.PathID]inspect.Service
}

func (e *servicesEngine) Services() (map[core.PathID]inspect.Service, error) {
	if e.services == nil {
		return nil, errors.New("not listed")
	}
	return e.services, nil
}

// T-63.
func TestServices(t *testing.T) {
	s, _ := staticServer(twoTeams())
	h, engine := guardedServer(t, s), &servicesEngine{}
	check := func(user, path string, status int, want string) {
		t.Helper()
		if got := requestAs(h, user, "GET", path, ""); got.Code != status || !strings.Contains(got.Body.String(), want) {
			t.Errorf("GET %s as %s = %d %s, want %d with %s", path, user, got.Code, got.Body, status, want)
		}
	}
	check("viewer", "/v2/services", http.StatusOK, `{"services":[]}`)

	s.cfg.Offers.Engines = []offers.Engine{{Name: core.Mesos}, {Name: "kubernetes"}}
	s.inspectors = func() map[core.Engine]inspect.Engine { return map[core.Engine]inspect.Engine{"kubernetes": engine} }
	check("viewer", "/v2/services", http.StatusServiceUnavailable, "Retry later")
	check("owner", "/v2/apps/team/web/explain", http.StatusOK, `"id":"/team/web"`)

	engine.services = map[core.PathID]inspect.Service{
		"/team/web": {Name: "team-web-abc", ClusterIPs: []string{"10.96.3.4"}, Note: "The name is taken."},
		"/team/new": {}, "/other/db": {Name: "db-other"}}
	const team = `{"id":"/team/web","name":"team-web-abc","clusterIPs":["10.96.3.4"]}`
	check("viewer", "/v2/services", http.StatusOK,
		`{"services":[{"id":"/other/db","name":"db-other","clusterIPs":[]},`+team+`]}`)
	check("owner", "/v2/services", http.StatusOK, `{"services":[`+team+`]}`)
	check("none", "/v2/services", http.StatusOK, `{"services":[]}`)
	check("owner", "/v2/apps/team/web/explain", http.StatusOK, `"service":"team-web-abc","serviceNote":"The name is taken."`)
	check("owner", "/v2/status/apps/team/web", http.StatusOK, `team-web-abc. The name is taken.`)
}
