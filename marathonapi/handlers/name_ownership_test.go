package handlers

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/admission"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/definitions"
)

func appWithLabel(id, name, value string) string {
	return fmt.Sprintf(`{"id":%q,"cmd":"true","labels":{%q:%q}}`, id, name, value)
}

func appWithHost(id, host string) string { return appWithLabel(id, "HAPROXY_0_VHOST", host) }

func TestEveryRouteChecksNames(t *testing.T) {
	r := newIsolationRig(t)
	app := appWithHost("/team/web", "shop.example")
	version := r.expect(201, "mate", "POST /v2/apps", app).Get("version").Str
	r.expect(200, "mate", "PUT /v2/apps/team/web?force=true", appWithHost("/team/web", "team.example"))
	r.dropDeployments()
	r.expect(201, "admin", "POST /v2/apps", appWithHost("/other/secret", "shop.example"))

	group := `{"id":"/team","apps":[` + app + `]}`
	pod := `{"id":"/team/pod","labels":{"HAPROXY_0_VHOST":"shop.example"},"containers":[{"name":"c",
		"resources":{"cpus":1,"mem":32},"exec":{"command":{"shell":"a"}},"endpoints":[{"name":"http","hostPort":0}]}]}`
	for _, c := range [][2]string{
		{"POST /v2/apps", appWithHost("/team/new", "shop.example")},
		{"PUT /v2/apps/team/web", app}, {"PUT /v2/apps/team/web?dryRun=true", app}, {"PATCH /v2/apps/team/web", app},
		{"PUT /v2/apps", "[" + app + "]"}, {"POST /v2/pods", pod}, {"PUT /v2/pods/team/pod", pod}, {"PUT /v2/groups/team", group},
		{"POST /v2/groups", `{"id":"/team/sub","apps":[` + appWithHost("/team/sub/web", "shop.example") + `]}`},
		{"POST /v2/changes", `{"verb":"deploy","definitions":[` + app + `]}`},
		{"PUT /v2/apps/team/web", `{"version":"` + version + `"}`}, {"PUT /v2/groups/team", `{"version":"` + version + `"}`},
		{"POST /v2/changes", `{"verb":"rollback","ids":["/team/web"],"value":"` + version + `"}`},
	} {
		got := r.expect(422, "mate", c[0], c[1]).Raw
		if !strings.Contains(got, "the host shop.example") || strings.Contains(got, "secret") {
			t.Errorf("%s: body = %s, want the host but not the other app", c[0], got)
		}
	}
}

func TestAdministratorSharesName(t *testing.T) {
	r := newIsolationRig(t)
	app := appWithHost("/team/web", "shop.example")
	r.expect(201, "admin", "POST /v2/apps", appWithHost("/other/web", "shop.example"))
	const warning = "/team/web shares the host shop.example with /other/web of another team"
	if got := r.expect(200, "admin", "POST /v2/apps?dryRun=true&embed=plan&embed=warnings", app).Raw; !strings.Contains(got, warning) {
		t.Errorf("dry run = %s, want the warning %q", got, warning)
	}
	r.expect(201, "admin", "POST /v2/apps", app)
	r.expect(200, "mate", "PUT /v2/apps/team/web?force=true", `{"cmd":"new","instances":2}`)
	got := r.expect(200, "mate", "GET /v2/apps/team/web/explain", "").Get("warnings.#.message").Raw
	if want := `["/team/web shares the host shop.example with an app of another team"]`; got != want {
		t.Errorf("warnings = %s, want %s", got, want)
	}
}

func TestNameIsHeldWhileItsDeploymentCanBeRolledBack(t *testing.T) {
	r := newIsolationRig(t)
	r.expect(201, "admin", "POST /v2/apps", appWithHost("/other/web", "shop.example"))
	r.expect(200, "admin", "PUT /v2/apps/other/web?force=true", appWithHost("/other/web", "new.example"))
	got := r.expect(422, "mate", "POST /v2/apps", appWithHost("/team/web", "shop.example")).Raw
	if !strings.Contains(got, "a rollback can still restore") {
		t.Errorf("body = %s, want the rollback as the reason", got)
	}
	r.dropDeployments()
	r.expect(201, "mate", "POST /v2/apps", appWithHost("/team/web", "shop.example"))
}

func TestAssignedServicePortsDoNotConflict(t *testing.T) {
	r := newIsolationRig(t)
	version := r.expect(201, "mate", "POST /v2/apps", `{"id":"/team/old","cmd":"true"}`).Get("version").Str
	r.expect(200, "mate", "PUT /v2/apps/team/old?force=true", `{"portDefinitions":[]}`)
	r.dropDeployments()
	r.expect(201, "admin", "POST /v2/apps", `{"id":"/other/first","cmd":"true"}`)
	r.expect(201, "mate", "POST /v2/apps", appWithLabel("/team/squatter", "HAPROXY_0_PORT", "10002"))
	r.expect(201, "admin", "POST /v2/apps", `{"id":"/other/second","cmd":"true"}`)
	r.expect(200, "mate", "PUT /v2/apps/team/old", `{"version":"`+version+`"}`)
	for id, want := range map[core.PathID]int{"/other/first": 10000, "/team/squatter": 10001, "/other/second": 10003, "/team/old": 10004} {
		if got := r.app(id).ServicePorts()[0]; got != want {
			t.Errorf("service port of %s = %d, want %d", id, got, want)
		}
	}
}

func TestConcurrentRequestsCannotBothTakeName(t *testing.T) {
	r := newIsolationRig(t)
	for round := range 20 {
		var statuses [2]int
		var wg sync.WaitGroup
		for n, team := range [][2]string{{"mate", "/team"}, {"rival", "/other"}} {
			wg.Go(func() {
				app := fmt.Sprintf(`{"id":"%s/app%d","cmd":"true","portDefinitions":[{"port":%d}]}`, team[1], round, 5000+round)
				statuses[n] = requestAs(r.handler, team[0], "POST", "/v2/apps", app).Code
			})
		}
		wg.Wait()
		if min(statuses[0], statuses[1]) != 201 || max(statuses[0], statuses[1]) != 422 {
			t.Fatalf("statuses = %v, want one 201 and one 422", statuses)
		}
	}
}

// The race of the previous test is not certain to occur, so this test checks what decides it.
func TestNameCheckIsRepeatedAfterUnrelatedChange(t *testing.T) {
	r := newIsolationRig(t)
	reads := admission.NewReadSet(r.loop.Snapshot())
	request := access.Request{Actor: testRules(t).ActorFor("mate")}
	app, err := new(definitions.Config).CreateApp([]byte(appWithHost("/team/web", "shop.example")), reads)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.admissionService().CheckNames(request, reads, core.Change{Put: []core.RunSpec{app}}); err != nil {
		t.Fatal(err)
	}

	r.expect(201, "admin", "POST /v2/apps", appWithHost("/other/blog", "blog.example"))
	if !reads.IsValidOn(r.loop.Snapshot()) {
		t.Error("the change must be computed again although its name is still free")
	}
	r.expect(201, "admin", "POST /v2/apps", appWithHost("/other/web", "shop.example"))
	if reads.IsValidOn(r.loop.Snapshot()) {
		t.Error("the result of the check is still considered valid")
	}
}

// overtakingLoop lets another request overtake the next command.
type overtakingLoop struct {
	Loop
	overtake func()
}

func (l *overtakingLoop) Submit(ctx context.Context, cmd machine.Command) (any, error) {
	if overtake := l.overtake; overtake != nil {
		l.overtake = nil
		overtake()
	}
	return l.Loop.Submit(ctx, cmd)
}

// A request that another one overtakes must have the same result as if it had been sent afterward.
func TestOvertakenRequestEqualsLaterRequest(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		randomApp := func(group string) string {
			return fmt.Sprintf(`{"id":"%s/app%d","cmd":"sleep %d","instances":0,"portDefinitions":[%s],
				"labels":{"HAPROXY_0_VHOST":"host%d.example","HAPROXY_0_PORT":"%d"}}`, group, rng.IntN(4), rng.IntN(2),
				[]string{`{}`, `{},{}`}[rng.IntN(2)], rng.IntN(8), 10000+rng.IntN(20))
		}
		deploy := func(r isolationRig, user, app string) int {
			return requestAs(r.handler, user, "POST", "/v2/changes?force=true", `{"verb":"deploy","definitions":[`+app+`]}`).Code
		}

		serial, racing := newIsolationRig(t), newIsolationRig(t)
		loop := &overtakingLoop{Loop: racing.Server.loop}
		racing.Server.loop = loop
		for step := range 6 {
			first, second := randomApp("/other"), randomApp("/team")
			deploy(serial, "rival", first)
			want := deploy(serial, "mate", second)

			loop.overtake = func() { deploy(racing, "rival", first) }
			got := deploy(racing, "mate", second)
			if overtake := loop.overtake; overtake != nil { // The request was rejected before it could be overtaken.
				loop.overtake = nil
				overtake()
				if want == 200 {
					break // The other request has released the name.
				}
			}

			const query = "apps.#.[id,cmd,portDefinitions.#.port]"
			gotApps := racing.expect(200, "admin", "GET /v2/apps", "").Get(query).Raw
			wantApps := serial.expect(200, "admin", "GET /v2/apps", "").Get(query).Raw
			if got != want || gotApps != wantApps {
				t.Fatalf("seed %d, step %d: got %d and %s, want %d and %s", seed, step, got, gotApps, want, wantApps)
			}
		}
	}
}

func TestStaticServersNeedPrivileged(t *testing.T) {
	r := newIsolationRig(t)
	for n, c := range [][2]string{
		{"HAPROXY_0_BACKEND_SERVER_OPTIONS", "server s 10.0.0.1:80"},
		{"HAPROXY_0_BACKEND_SERVER_OPTIONS", "server {serverName} {host_ipv4}:22"},
		{"traefik.port", "22"},
	} {
		app := appWithLabel(fmt.Sprint("/team/web", n), c[0], c[1])
		if got := r.expect(403, "mate", "POST /v2/apps", app).Get("details.0.path").Str; got != "/labels/"+c[0] {
			t.Errorf("%s: rejected field = %q", c, got)
		}
		r.expect(201, "admin", "POST /v2/apps", app)
	}
	r.expect(201, "mate", "POST /v2/apps",
		appWithLabel("/team/plain", "HAPROXY_0_BACKEND_SERVER_OPTIONS", "server {serverName} {host_ipv4}:{port} maxconn 5"))
}
