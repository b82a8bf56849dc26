package handlers

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// searchServer returns a server with two teams that share the host shop.example.
func searchServer(t *testing.T) http.Handler {
	s, _ := staticServer(searchState())
	return guardedServer(t, s)
}

func searchState() *state.State {
	st := twoTeams()
	st.PutGateway(&core.Gateway{ID: "edge:80"})
	site := func(id core.PathID, instances int, host, path string) *core.App {
		app := testApp(id, instances)
		app.HealthChecks = nil
		app.Labels = map[string]string{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": host}
		if path != "" {
			app.Labels["HAPROXY_0_PATH"] = path
		}
		return app
	}
	withImage := func(app *core.App, image string) *core.App {
		app.Container = &core.Container{Type: "DOCKER", Docker: &core.Docker{Image: image}}
		return app
	}

	front := withImage(site("/team/front", 1, "shop.example", ""), "node:18")
	front.Secrets = map[string]core.Secret{"s": {Source: "team/db-password"}}
	api := withImage(site("/other/api", 1, "shop.example", "/api"), "registry.example:5000/cart:2")
	api.Labels["owner"] = "rival"
	port := site("/team/port", 1, "port.test", "")
	port.Labels["HAPROXY_0_PORT"] = "12345"

	apps := []*core.App{front, api, port, site("/team/tenants", 1, "*.tenants.example", ""), site("/team/off", 0, "off.example", "")}
	for n, app := range apps {
		st.PutSpec(app)
		if app.Instances > 0 {
			instance := runningInstance(app, 20+n)
			instance.Agent.Host = fmt.Sprintf("agent%d.test", n)
			st.PutInstance(instance)
		}
	}
	return st
}

func searchAs(h http.Handler, user, text string) gjson.Result {
	return gjson.Parse(requestAs(h, user, "GET", "/v2/status/apps?q="+url.QueryEscape(text), "").Body.String())
}

func reportServices(h http.Handler, id, fields string) {
	requestAs(h, "admin", "POST", types.GatewaysPath, `{"id": "`+id+`", "services": {"groups": ["external"], "httpPort": 80,
		"tcpPorts": [{"first": 12000, "last": 13000}]`+fields+`}}`)
}

func TestSearchFindsSitesImagesAndSecrets(t *testing.T) {
	h := searchServer(t)
	reportServices(h, "edge:80", "")

	const (
		front = "/team/front: route shop.example on agent0.test"
		api   = "/other/api: route shop.example/api on agent1.test"
	)
	for _, c := range []struct{ user, text, want string }{
		{"admin", "shop.example", api + " | " + front},
		{"admin", "https://Shop.Example:8443/api/cart?next=http://a/%zz#top", api},
		{"admin", "shop.example/API", front},
		{"admin", "http://shop.example/", front},
		{"admin", "a.tenants.example", "/team/tenants: route *.tenants.example on agent3.test"},
		{"admin", "http://edge:12345/x", "/team/port: route port 12345 on agent2.test"},
		{"admin", "https://off.example/x", "/team/off: route off.example, which receives none of these requests"},
		{"admin", "https://unknown.example/", ""},
		{"admin", "shop front", "/team/front: route shop.example"},
		{"admin", "node:18", "/team/front: image node:18"},
		{"admin", "registry.example:5000/cart:2", "/other/api: image registry.example:5000/cart:2"},
		{"admin", "db-password", "/team/front: secret team/db-password"},
		{"admin", "secret:/team/db-password", "/team/front: secret team/db-password"},
		{"admin", "/team/db-password", ""},
		{"admin", "/team/ front", "/team/front: "},
		{"admin", "/team/front", "/team/front: "},
		{"admin", "/team/fro", ""},
		{"admin", "/front", ""},
		{"admin", "/cart", ""},
		{"admin", "secret:db", "/team/front: secret team/db-password"},
		{"admin", "label:missing=x", ""},
		{"admin", "owner:nobody", ""},

		// The other team's app still takes precedence, so the user's own app is not the result either.
		{"owner", "https://shop.example/api", ""},
		{"owner", "shop.example", front},
	} {
		result := searchAs(h, c.user, c.text)
		var rows []string
		for _, row := range result.Get("rows").Array() {
			rows = append(rows, row.Get("id").Str+": "+row.Get("match").Str)
			if got, want := row.Get("matchingRoute").Bool(), strings.Contains(row.Get("match").Str, "route "); got != want {
				t.Errorf("search for %q as %s: matchingRoute of %s = %t, want %t", c.text, c.user, row.Get("id"), got, want)
			}
		}
		if got := strings.Join(rows, " | "); got != c.want || !result.Get("rows").Exists() {
			t.Errorf("search for %q as %s = %q %s, want %q", c.text, c.user, got, result.Get("message"), c.want)
		}
		if got, want := result.Get("notes").Exists(), c.user == "owner"; got != want {
			t.Errorf("search for %q as %s has the notes %s; want any: %t", c.text, c.user, result.Get("notes"), want)
		}
		if got, want := result.Get("partial").Bool(), c.user == "owner"; got != want {
			t.Errorf("search for %q as %s: partial = %t, want %t", c.text, c.user, got, want)
		}
	}

	reportServices(h, "edge:80", `, "reservations": ["/team=shop.example"]`)
	if got := searchAs(h, "admin", "shop.example/api").Get("rows.#.id").Raw; got != `["/team/front"]` {
		t.Errorf("a reserved host is served by %s, want its owner", got)
	}
}

func TestSearchFindsQuotedLabels(t *testing.T) {
	st := searchState()
	app := testApp("/team/models", 0)
	app.Labels = map[string]string{"team": `Data "Science"`, "host": "a", "k8s:tier": "b"}
	st.PutSpec(app)
	s, _ := staticServer(st)

	searches := []string{`label:"team=Data \"Science\""`, `team:"data \"science\"" models`, `label:"host=a"`, "label:k8s:tier=b"}
	for _, text := range searches {
		if got := searchAs(guardedServer(t, s), "admin", text).Get("rows.#.id").Raw; got != `["/team/models"]` {
			t.Errorf("the search %s finds %s, want the app", text, got)
		}
	}
}

func TestSearchExplainsErrorsAndGaps(t *testing.T) {
	h := searchServer(t)
	for _, c := range []struct{ user, text, want string }{
		{"admin", "imgae:node", "The filters are is:, image:, secret:, host:, by: and label:NAME=VALUE."},
		{"admin", "node:99", `an image or secret that contains \"node:99\"`},
		{"admin", "is:broken", "failing"},
		{"admin", "https://a:b/", "is not a valid URL"},
		{"admin", "shop.example", "No gateway reports its routes"},
		{"admin", "host:shop.example", "selects an agent"},
		{"owner", "owner:rival", "Unknown filter"},
	} {
		if got := searchAs(h, c.user, c.text).Raw; !strings.Contains(got, c.want) {
			t.Errorf("search for %q as %s = %s, want %q", c.text, c.user, got, c.want)
		}
	}

	page := html.UnescapeString(requestAs(h, "admin", "GET", "/ui/apps?q=imgae:node", "").Body.String())
	if !strings.Contains(page, `id="apps"`) || !strings.Contains(page, `Unknown filter "imgae"`) {
		t.Errorf("the page of an invalid search is not a list with the error:\n%s", page)
	}
}

func TestSearchFollowsChangedRoutes(t *testing.T) {
	r := uiRig(t)
	for _, host := range []string{"old.example", "new.example"} {
		r.apply(200, `{"verb":"deploy","definitions":[{"id":"/web","cmd":"run","instances":0,"labels":{"HAPROXY_0_VHOST":"`+host+`"}}]}`)
		r.must(200, "GET", "/v2/status/apps?q=example", "").expectField(t, "rows.0.match", "route "+host)
	}
}

func TestSearchFollowsInstancesAndDeletions(t *testing.T) {
	st := searchState()
	s, loop := staticServer(st)
	h := guardedServer(t, s)
	expect := func(want string) {
		t.Helper()
		loop.snap = st.Snapshot(18, loop.snap.Term, start)
		if got := searchAs(h, "admin", "https://shop.example/api").Get("rows.#.match").Raw; got != want {
			t.Errorf("matches = %s, want %s", got, want)
		}
	}
	expect(`["route shop.example/api on agent1.test"]`)

	// The new instance has the same port as the first one.
	api, _ := st.Spec("/other/api")
	added, first := runningInstance(api.(*core.App), 30), runningInstance(api.(*core.App), 21)
	added.Agent.Host, added.Tasks[0].HostPorts = "agent9.test", first.Tasks[0].HostPorts
	st.PutInstance(added)
	expect(`["route shop.example/api on agent1.test, agent9.test"]`)

	st.RemoveSpec("/other/api")
	expect(`["route shop.example on agent0.test"]`)
}

func TestSearchLimitsRoutingTables(t *testing.T) {
	st := twoTeams()
	const gateways = 5
	for n := range gateways {
		st.PutGateway(&core.Gateway{ID: fmt.Sprint("edge", n)})
	}
	s, _ := staticServer(st)
	h := guardedServer(t, s)
	for n := range gateways {
		reportServices(h, fmt.Sprint("edge", n), fmt.Sprintf(`, "domain": "d%d.example"`, n))
	}

	if got := searchAs(h, "admin", "shop.example").Get("notes").Raw; !strings.Contains(got, "some routes may be missing") {
		t.Errorf("notes = %s, want one about the omitted gateway", got)
	}
}

func TestExpiries(t *testing.T) {
	inDays := func(n int) core.Timestamp { return start.Add(time.Duration(n) * 24 * time.Hour) }
	st := twoTeams()
	for _, id := range []string{"a:80", "b:80", "silent:80"} {
		st.PutGateway(&core.Gateway{ID: id})
	}
	for _, token := range []state.Token{
		{ID: "t1", Name: "ci", Owner: "owner", ExpiresAt: inDays(3)},
		{ID: "t2", Name: "cd", Owner: "rival", ExpiresAt: inDays(1)},
		{ID: "t3", Owner: "owner", IsSession: true, ExpiresAt: inDays(1)},
	} {
		token.Account = state.AccountExternal
		if err := (state.AddToken{Token: token}).Apply(st); err != nil {
			t.Fatal(err)
		}
	}

	s, _ := staticServer(st)
	s.lastInstallation = func() types.Installation {
		ca := types.Expiry{Kind: types.ExpiryCA, Name: "ca", ExpiresAt: inDays(4)}
		return types.Installation{Servers: []types.ServerStatus{{Address: "s1", Certificates: []types.Expiry{ca}}, {Address: "s2"}}}
	}
	h := withSession.guard(t, s) // Only a user who has logged in can own tokens.
	report := func(id string, count int) {
		var certificates []string
		for n := range count {
			certificates = append(certificates, fmt.Sprintf(`{"source": "f", "hosts": "shop", "expiresAt": %q}`, inDays(2+10*n).String()))
		}
		requestAs(h, "admin", "POST", types.GatewaysPath, `{"id": "`+id+`", "certificates": [`+strings.Join(certificates, ",")+`]}`)
	}
	expect := func(user, path, want string) {
		t.Helper()
		body := requestAs(h, user, "GET", "/v2/status?embed=details", "").Body.String()
		if got := gjson.Get(body, "expiries."+path).Raw; !strings.Contains(got, want) {
			t.Errorf("%s as %s = %s, want %s", path, user, got, want)
		}
	}

	report("a:80", 1)
	report("b:80", 1)
	expect("admin", "items.#.holders", `[["rival"],["a:80","b:80"],["owner"],["s1"]]`)
	expect("admin", "notes", "certificates: silent:80.")
	expect("admin", "notes", "certificates: s2.")
	expect("viewer", "items.#.name", `["shop"]`)
	expect("owner", "items.#.name", `["ci (t1)"]`)
	expect("owner", "notes", `["You lack the permissions`)

	report("a:80", 2*types.MaxExpiries)
	expect("viewer", "items.#", fmt.Sprint(types.MaxExpiries))
	expect("viewer", "notes", "Only the first")
}

func TestSearchFindsTheAddressOfAnInstance(t *testing.T) {
	h := searchServer(t)
	task := gjson.Get(requestAs(h, "admin", "GET", "/v2/apps/other/api", "").Body.String(), "app.tasks.0")
	address := task.Get("host").Str + ":" + task.Get("ports.0").Raw

	for _, c := range []struct{ user, text, want string }{
		{"admin", address, `["/other/api"]`},
		{"admin", "http://" + address + "/health", `["/other/api"]`},
		{"admin", task.Get("host").Str + ":1", `[]`},
		{"owner", address, `[]`},
	} {
		if got := searchAs(h, c.user, c.text).Get("rows.#(matchingRoute==true)#.id").Raw; got != c.want {
			t.Errorf("search for %q as %s = %s, want %s", c.text, c.user, got, c.want)
		}
	}
}
