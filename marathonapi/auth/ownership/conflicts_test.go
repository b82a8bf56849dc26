package ownership

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/routing"
)

func readRules(t testing.TB) *auth.Rules {
	file := filepath.Join(t.TempDir(), "permissions")
	err := os.WriteFile(file, []byte("admin * /\nalice * /a\nalice * /legacy\nbob * /b\nci update /b/web\n"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	rules, err := auth.ReadRules(file)
	if err != nil {
		t.Fatal(err)
	}
	return rules
}

// newApp returns an app with two ports. The labels have the form "NAME=value|NAME=value". A name that starts with a digit
// gets the prefix HAPROXY_, and VIP_0 labels the first port. The names "id" and "port" set the ID and the first service port.
func newApp(id core.PathID, labels string) *core.App {
	app := &core.App{ID: id, Version: 1, Labels: map[string]string{},
		PortDefinitions: []core.PortDefinition{{Protocol: "tcp", Labels: map[string]string{}}, {Protocol: "tcp"}}}
	for label := range strings.SplitSeq(labels, "|") {
		name, value, _ := strings.Cut(label, "=")
		switch {
		case name == "":
		case name == "id":
			app.ID = core.PathID(value)
		case name == "port":
			_, _ = fmt.Sscan(value, &app.PortDefinitions[0].Port)
		case name == "VIP_0":
			app.PortDefinitions[0].Labels[name] = value
		case name[0] <= '9':
			app.Labels["HAPROXY_"+name] = value
		default:
			app.Labels[name] = value
		}
	}
	return app
}

func stateWith(specs ...core.RunSpec) *state.State {
	st := state.New()
	for _, spec := range specs {
		st.PutSpec(spec)
	}
	return st
}

func check(x *Index, st *state.State, actor *auth.Actor, spec core.RunSpec) error {
	return x.Check(&st.View, actor, NewRequests(&st.View, []core.RunSpec{spec}))
}

// addressIn16 returns the address of a VIP name in the network 11.5.0.0/16.
func addressIn16(name string) string {
	digest := sha256.Sum256([]byte(name))
	offset := new(big.Int).Mod(new(big.Int).SetBytes(digest[:]), big.NewInt(65534)).Int64() + 1
	return fmt.Sprintf("11.5.%d.%d", offset/256, offset%256)
}

func TestNamesOfAnotherTeamAreRejected(t *testing.T) {
	const shop = "0_VHOST=shop.example"
	const api = shop + "|0_PATH=/api"
	const rule = "traefik.frontend.rule="
	const allHosts = "0_VHOST=own.test|0_HTTP_FRONTEND_ACL=acl p path_beg /login\nuse_backend {backend} if p"
	address := addressIn16("shop")
	twin := "x"
	for n := 0; addressIn16(twin) != address; n++ {
		twin = fmt.Sprint("x", n)
	}
	var filler strings.Builder
	for n := range 2000 {
		fmt.Fprintf(&filler, "h%d.test,", n)
	}
	long := strings.Repeat("n", 63)
	rules := readRules(t)
	for _, c := range []struct{ bob, alice, field string }{
		{shop, shop, "/labels/HAPROXY_0_VHOST"},
		{shop, "1_VHOST=a.test, HTTP://Shop.Example.:80/|1_GROUP=other", "/labels/HAPROXY_1_VHOST"},
		{shop, api, "/labels/HAPROXY_0_VHOST"},
		{api, shop, ""},
		{api, shop + "|0_BACKEND_WEIGHT=2", "/labels/HAPROXY_0_VHOST"},
		{shop, shop + "|0_BACKEND_WEIGHT=-2", "/labels/HAPROXY_0_VHOST"},
		{api, shop + "|0_AUTH=realm:user:$1$salt$ez2vlPGdaLYkJam5pWs/Y1", "/labels/HAPROXY_0_AUTH"},
		{shop, "0_VHOST=*.example|0_AUTH=invalid", "/labels/HAPROXY_0_AUTH"},
		{api, shop + "|0_REDIRECT_TO_HTTPS=true", "/labels/HAPROXY_0_REDIRECT_TO_HTTPS"},
		{shop, "0_VHOST=*.example|0_MODE=tcp", "/labels/HAPROXY_0_VHOST"},
		{api + "|0_SSL_CERT=b.pem", shop + "|0_PATH=/blog", ""},
		{api, shop + "|0_PATH=/a", ""},
		{api, shop + "|0_PATH=/my%20blog", ""},
		{api, shop + "|0_PATH=/%61pi", "/labels/HAPROXY_0_VHOST"},
		{api, shop + "|0_PATH=/%61%70", "/labels/HAPROXY_0_VHOST"},
		{shop + "|0_PATH=/key", shop + "|0_PATH=-i /%E2%84%AAey", "/labels/HAPROXY_0_VHOST"},
		{api, shop + "|0_PATH=-i /API/v2", "/labels/HAPROXY_0_VHOST"},
		{api, shop + "|0_PATH=/blog|0_MODE=tcp", "/labels/HAPROXY_0_VHOST"},
		{api, shop + "|0_PATH=/blog|0_SSL_CERT=a.pem", "/labels/HAPROXY_0_SSL_CERT"},
		{api, shop + "|0_PATH=/blog /API", ""},
		{shop, "0_VHOST=*.example|0_PATH=/orders", ""},
		{"0_VHOST=*.example", "0_VHOST=a.b.example", "/labels/HAPROXY_0_VHOST"},
		{"0_VHOST=*.b.example", "0_VHOST=*.example", ""},
		{"0_VHOST=*.b.example", "0_VHOST=b.example,*.a.example", ""},
		{shop, "0_VHOST=a.test|0_HTTP_FRONTEND_ACL=acl host_x hdr(host) -i shop.example\nuse_backend {backend} if host_x",
			"/labels/HAPROXY_0_VHOST"},
		{shop, shop + "|0_ENABLED=false", ""},
		{shop, "0_VHOST=" + filler.String() + "|0_GROUP=other|1_VHOST=shop.example", "/labels"},
		{shop, rule + "Host:SHOP.example;PathPrefix:/x", "/labels/traefik.frontend.rule"},
		{rule + "Host:shop.example", shop, "/labels/HAPROXY_0_VHOST"},
		{shop, "traefik.tags=other|traefik.web.frontend.rule=Host:shop.example", "/labels/traefik.web.frontend.rule"},
		{rule + "Host:shop.example;Path:/a", shop + "|0_PATH=/a/b", ""},
		{shop, rule + "PathPrefix:/x", ""},
		{rule + "PathPrefix:/x", rule + "PathPrefix:/x/y", "/labels/traefik.frontend.rule"},
		{rule + "PathPrefix:/x", rule + "PathPrefix:/y", ""},
		{shop, "0_PORT=80", ""},
		{"0_PORT=80", "port=443", "/portDefinitions(0)/port"},
		{"0_PORT=80", shop + "|0_PORT=80", ""},
		{"", allHosts, "/labels/HAPROXY_0_PATH"},
		{allHosts, shop, ""},
		{"port=10001", "port=10001", "/portDefinitions(0)/port"},
		{"port=10001|0_ENABLED=false", "0_PORT=10001|0_BIND_ADDR=10.0.0.1", "/labels/HAPROXY_0_PORT"},
		{"0_PORT=5432", "port=5432", "/portDefinitions(0)/port"},
		{"port=10001", "port=10002", ""},
		{"VIP_0=/b/shop:80", "VIP_0=BShop:81", "/portDefinitions(0)/labels"},
		{"VIP_0=/shop:80", "VIP_0=" + address + ":80", "/portDefinitions(0)/labels"},
		{"VIP_0=" + address + ":80", "VIP_0=/shop:80", "/portDefinitions(0)/labels"},
		{"VIP_0=/shop:80", "VIP_0=" + twin + ":80", "/portDefinitions(0)/labels"},
		{"VIP_0=/shop:81", "0_PORT=81|0_BIND_ADDR=" + address, "/labels/HAPROXY_0_BIND_ADDR"},
		{"VIP_0=1.2.3.4:80", "VIP_0=/1.2.3.4:80", "/portDefinitions(0)/labels"},
		{"VIP_0=1.2.3.4:80", "VIP_0=[::ffff:1.2.3.4]:80", "/portDefinitions(0)/labels"},
		{"VIP_0=1.2.3.4:80", "VIP_0=2.2.3.4:80", ""},
		{"VIP_0=/shop:80", "VIP_0=/blog:80", ""},
		{"HAPROXY_DEPLOYMENT_GROUP=shop", "HAPROXY_DEPLOYMENT_GROUP=/shop", "/labels/HAPROXY_DEPLOYMENT_GROUP"},
		{rule + "Host:b|traefik.backend=x/y", rule + "Host:a|traefik.backend=x_y", "/labels/traefik.backend"},
		{"", "0_VHOST=web-b.apps.example", "/labels/HAPROXY_0_VHOST"},
		{"0_VHOST=web-a.apps.example", "", ""},
		{"0_VHOST=web-a.apps.example", "HAPROXY_GROUP=external", ""},
		{"0_VHOST=web-a.apps.example", "0_BACKEND_WEIGHT=2", "/id"},
		{"id=/web-a", "", "/id"},
		{"id=/b/" + long + "|" + shop, "id=/a/" + long + "x", "/id"},
		{"id=/shop", shop, ""},
		{"id=/shop|HAPROXY_GROUP=external", shop, "/labels/HAPROXY_0_VHOST"},
		{"id=/legacy/web|" + shop, api, ""},
	} {
		st := stateWith(newApp("/b/web", c.bob))
		app := newApp("/a/web", c.alice)
		field := ""
		if err, ok := errors.AsType[*core.Error](check(&Index{}, st, rules.ActorFor("alice"), app)); ok {
			field = err.Details[0].Path
		}
		if field != c.field {
			t.Errorf("%.90q after %.90q: rejected field = %q, want %q", c.alice, c.bob, field, c.field)
		}
		if err := check(&Index{}, st, rules.ActorFor("admin"), app); err != nil {
			t.Errorf("%.90q after %.90q as the administrator: %v", c.alice, c.bob, err)
		}
	}
}

func TestTeamKeepsSharedNameButCannotExtendIt(t *testing.T) {
	const api = "0_VHOST=shop.example|0_PATH=/api"
	rules := readRules(t)
	st := stateWith(newApp("/b/web", "0_VHOST=shop.example"), newApp("/a/api", api))
	for _, c := range []struct {
		user, labels string
		isAllowed    bool
	}{
		{"alice", "id=/a/api|0_STICKY=true|" + api, true},
		{"alice", "id=/a/green|" + api, true},
		{"alice", "id=/a/api|" + api + " /blog", false},
		{"alice", "id=/a/api|0_VHOST=shop.example", false},
		{"alice", "id=/a/v2|" + api + "/v2", true},
		{"alice", "id=/a/api|0_AUTH=realm:user:$1$salt$ez2vlPGdaLYkJam5pWs/Y1|0_BACKEND_WEIGHT=9|" + api, true},
		{"bob", "id=/b/web|0_VHOST=shop.example|0_BACKEND_WEIGHT=9", false},
		{"bob", "id=/b/web|0_VHOST=shop.example|0_AUTH=realm:user:$1$salt$ez2vlPGdaLYkJam5pWs/Y1", false},
		{"bob", "id=/b/green|0_VHOST=shop.example", true},
		{"bob", "id=/b/blog|0_VHOST=shop.example|0_PATH=/blog", true},
		{"bob", "id=/b/api|" + api + "/v2", false},
	} {
		if err := check(&Index{}, st, rules.ActorFor(c.user), newApp("", c.labels)); (err == nil) != c.isAllowed {
			t.Errorf("%s deploys %s: error = %v, want allowed = %v", c.user, c.labels, err, c.isAllowed)
		}
	}
}

// The routing table is the reference: a change is rejected if it moves or locks a request of the other team, and accepted
// if it only serves new requests.
func TestOwnershipAgreesWithRoutingTable(t *testing.T) {
	alice := readRules(t).ActorFor("alice")
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(values ...string) string { return values[random.IntN(len(values))] }
	generate := func(id string) *core.App {
		return newApp(core.PathID(id), "0_VHOST="+pick("a.example", "*.example")+"|0_PATH="+pick("", "/x", "/x/y", "-i /x", "/z")+
			"|0_BACKEND_WEIGHT="+pick("0", "0", "1", "5", "-1")+pick("", "", "|0_AUTH=realm:user:$1$salt$ez2vlPGdaLYkJam5pWs/Y1"))
	}
	for range 2000 {
		foreign := generate("/b/web")
		shared := generate(pick("/a/shared", "/legacy/shared"))
		added := generate(pick("/a/new", "/legacy/new"))
		before := routeRequests(foreign, shared)
		var isTaken, isServed bool
		for request, after := range routeRequests(foreign, shared, added) {
			isTaken = isTaken || before[request].app == foreign.ID && after != before[request]
			isServed = isServed || after.app == added.ID
		}
		// A password that has no effect yet would lock the route as soon as the other team removes its own.
		isHarmless := !isTaken && isServed && (added.Labels["HAPROXY_0_AUTH"] == "" || foreign.Labels["HAPROXY_0_AUTH"] == "")
		err := check(&Index{}, stateWith(foreign, shared), alice, added)
		if isTaken && err == nil || isHarmless && err != nil {
			t.Fatalf("%s %v beside %s %v and the foreign %v: takes requests = %v, error = %v",
				added.ID, added.Labels, shared.ID, shared.Labels, foreign.Labels, isTaken, err)
		}
	}
}

type destination struct {
	app         core.PathID
	hasPassword bool
}

func routeRequests(apps ...*core.App) map[string]destination {
	builder := routing.NewBuilder(routing.Options{Groups: []string{routing.AllGroups}})
	for _, app := range apps {
		appState := routing.StateWithoutTasks(app)
		appState.Instances = 1
		builder.SetApp(appState)
	}
	table := builder.Build()
	destinations := map[string]destination{}
	for _, host := range []string{"a.example", "b.example"} {
		for _, path := range []string{"/", "/x", "/X", "/x/y", "/z"} {
			n := slices.IndexFunc(table.Routes, func(r *routing.Route) bool { return r.Matches(host, path) })
			if n >= 0 {
				app := table.Routes[n].App
				isRequired := func(p routing.Password) bool { return p.App == app && p.Matches(host, path) }
				destinations[host+path] = destination{app, slices.ContainsFunc(table.Passwords, isRequired)}
			}
		}
	}
	return destinations
}

func TestVersionsThatCanComeBackHoldTheirNames(t *testing.T) {
	alice := readRules(t).ActorFor("alice")
	old := newApp("/b/web", "0_VHOST=shop.example|port=10001")
	current := newApp("/b/web", "0_PORT=10002")
	current.Version = 2
	deployment := &core.Deployment{ID: "d", Specs: []core.SpecChange{{ID: old.ID, From: 1, To: 2}}}
	var x Index // One index for all states shows that it also forgets names.
	for name, prepare := range map[string]func(*state.State){
		"deployment": func(st *state.State) { st.PutDeployment(deployment) },
		"deletion": func(st *state.State) {
			st.RemoveSpec(old.ID)
			st.PutDeployment(&core.Deployment{ID: "d", Specs: []core.SpecChange{{ID: old.ID, From: 1}}})
		},
		"canary": func(st *state.State) {
			st.PutRelease(old.ID, &core.Release{Baseline: core.Baseline{Fallback: 1}, Canary: &core.Canary{Count: 1}})
		},
		"outdated instance": func(st *state.State) {
			st.PutInstance(&core.Instance{ID: core.NewInstanceID(old.ID, "0ab6b7c1-9a3b-11ea-8d8e-000000000009"), Spec: old.ID,
				Version: 1, Goal: core.GoalRunning, Condition: core.Scheduled})
			st.SetOutdated(old.ID, 1)
		},
	} {
		st := stateWith(old, current)
		thief := newApp("/a/web", "0_VHOST=shop.example")
		if err := check(&x, st, alice, thief); err != nil {
			t.Errorf("before the %s: %v", name, err)
		}
		if got := fmt.Sprint(x.ReservedPorts(&st.View, nil)); got != "map[10002:true]" {
			t.Errorf("before the %s: ReservedPorts() = %s, want only 10002", name, got)
		}
		prepare(st)
		if check(&x, st, alice, thief) == nil || !x.ReservedPorts(&st.View, nil)[10001] {
			t.Errorf("%s: the host or the port of the earlier version is free", name)
		}
	}
	x.ReservedPorts(&state.New().View, nil)
	if size := len(x.holders) + len(x.byKey) + len(x.enclosed); size > 0 {
		t.Errorf("the index of an empty state has %d entries", size)
	}
}

func TestConflictsAreReportedOnlyBetweenTeams(t *testing.T) {
	specs := []core.RunSpec{newApp("/a/web", "port=1|0_VHOST=a"), newApp("/legacy/web", "0_VHOST=a"),
		newApp("/b/web", "port=1|0_VHOST=b"), newApp("/b/api", "0_VHOST=b"),
		newApp("/x", "0_VHOST=x|port=2"), newApp("/y", "0_VHOST=x"), newApp("/b/db", "port=2")}
	rules := readRules(t)
	var got []string
	for _, conflict := range new(Index).Conflicts(&stateWith(specs...).View, rules, specs) {
		got = append(got, string(conflict.ID)+" "+conflict.Problem(rules.ActorFor("bob")))
	}
	want := []string{"/a/web shares the service port 1 with /b/web of another team",
		"/b/web shares the service port 1 with an app of another team",
		"/x shares the service port 2 with /b/db of another team",
		"/b/db shares the service port 2 with an app of another team"}
	if !slices.Equal(got, want) {
		t.Errorf("conflicts = %q, want %q", got, want)
	}
}

func BenchmarkCheckAmong10000Apps(b *testing.B) {
	st := state.New()
	for n := range 10000 {
		st.PutSpec(newApp(core.PathID(fmt.Sprint("/b/app", n)), fmt.Sprintf("0_VHOST=h%d.example|port=%d", n, 10000+n)))
	}
	alice := readRules(b).ActorFor("alice")
	var x Index
	x.ReservedPorts(&st.View, nil)
	for b.Loop() {
		if err := check(&x, st, alice, newApp("/a/web", "0_VHOST=a.example")); err != nil {
			b.Fatal(err)
		}
	}
}
