package routing

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// isDenied reports whether the table denies a request to all clients. The route is selected by the path that the client
// sent, whereas passwords also apply to the decoded path.
func isDenied(t *testing.T, table *Table, request string) bool {
	t.Helper()
	host, rest, _ := strings.Cut(request, "/")
	path := "/" + rest
	n := slices.IndexFunc(table.Routes, func(r *Route) bool { return r.Matches(host, path) })
	if n < 0 {
		t.Fatalf("no route matches %s", request)
	}
	route := table.Routes[n]
	return route.Backend.DenyAll || slices.ContainsFunc(table.Passwords, func(p Password) bool {
		return p.Invalid && p.App == route.App && p.Matches(host, decodeLetterA(path))
	})
}

func decodeLetterA(path string) string { return strings.ReplaceAll(path, "%61", "a") }

// T-12: A request that a restriction covers does not reach the app through another one of its routes.
func TestOpenRouteDoesNotBypassRestriction(t *testing.T) {
	const (
		open      = "traefik.open.frontend.rule=Host:a"
		staff     = "traefik.staff.frontend.rule="
		password  = "traefik.staff.frontend.auth.basic=ann:hunter2"
		allowList = "0_BACKEND_NETWORK_ALLOWED_ACL=192.0.2.0/24"
	)
	for _, c := range []struct {
		labels         []string
		denied, served string
	}{
		{[]string{open, password, staff + "Host:a;PathPrefix:/admin"}, "a/admin a/%61dmin", "a/"},
		{[]string{open, password, staff + "PathPrefix:/admin"}, "a/admin", "a/ other/admin"},
		{[]string{open, password, staff + "Host:a;Path:/admin"}, "a/admin a/admin/", "a/admin/x"},
		{[]string{open, password, staff + "Host:a;PathPrefix:/admin", "traefik.open.frontend.priority=10"}, "a/admin", "a/"},
		{[]string{open, password, staff + "Host:a;PathPrefix:/admin", "traefik.open.frontend.priority=99"}, "", "a/admin"},
		{[]string{open, password, staff + "Host:a;PathPrefix:/admin;Method:POST"}, "a/admin", "a/"},
		{[]string{open, password, staff + "Host:a;PathPrefix:/{id:[0-9]+}/admin"}, "a/1/admin", "other/1/admin"},
		{[]string{open, password, staff + "HostRegexp:{any:.+}"}, "a/", "other/"},
		{[]string{open + ";Path:/health", password, staff + "Host:a"}, "a/", "a/health"},
		{[]string{open + ",b,c,d,e,f,g,h,i,j;PathPrefix:/x", "traefik.short.frontend.rule=Host:z", password, staff + "Host:a,y"},
			"a/", "a/x z/"},
		{[]string{open, "0_VHOST=a", allowList}, "a/", "other/"},
		{[]string{open, "0_VHOST=a", allowList, "traefik.backend=shop"}, "a/", "other/"},
		{[]string{open + ";PathPrefix:/x", "0_VHOST=a", "0_BACKEND_HEAD=http-request deny"}, "a/x", ""},
		{[]string{open, "0_VHOST=b", allowList}, "", "a/"},
		{[]string{"0_VHOST=a", "0_AUTH="}, "a/", ""},
		{[]string{"0_VHOST=a", "0_AUTH= "}, "a/", ""},
	} {
		t.Run(fmt.Sprint(c.labels), func(t *testing.T) {
			app := newApp("/web", 1, c.labels...)
			options := Options{Groups: []string{AllGroups}, Traefik: true}
			table := build(options, app, newApp("/other", 2, "traefik.open.frontend.rule=Host:other", "traefik.backend=shop"))
			for request := range strings.FieldsSeq(c.denied) {
				if !isDenied(t, table, request) {
					t.Errorf("%s is served, want it denied", request)
				}
			}
			for request := range strings.FieldsSeq(c.served) {
				if isDenied(t, table, request) {
					t.Errorf("%s is denied, want it served", request)
				}
			}
			_, problems := parseLabels(app, &options)
			if c.denied != "" && !slices.ContainsFunc(problems, func(p Problem) bool { return !p.IsNote }) {
				t.Errorf("the app's labels have the problems %v, want a report of the denial", problems)
			}
			if slices.ContainsFunc(table.Problems, func(p Problem) bool { return p.App == "/other" }) {
				t.Errorf("Problems = %v, want none for /other", table.Problems)
			}
		})
	}
}

// The labels of the oldest member apply to a deployment group. Without a start time, marathon-lb may choose another member.
func TestRestrictionOfNewerGroupMember(t *testing.T) {
	const (
		group    = "HAPROXY_DEPLOYMENT_GROUP=web"
		later    = "HAPROXY_DEPLOYMENT_STARTED_AT=2026-01-01T00:00:00Z"
		password = "0_AUTH=realm:ann:$1$salt$ez2vlPGdaLYkJam5pWs/Y1"
	)
	blue := newApp("/blue", 1, group, "0_VHOST=a")
	table := build(Options{}, blue, newApp("/green", 2, group, "0_VHOST=a", password, later))
	checkProblems(t, table, "has no effect until /blue is deleted")
	if isDenied(t, table, "a/") {
		t.Error("a/ is denied during a deployment, want it served")
	}

	table = build(Options{}, blue, newApp("/green", 2, group, "0_VHOST=a", password))
	checkProblems(t, table, "All clients are denied")
	if !isDenied(t, table, "a/") {
		t.Error("a/ is served although the order of the members is unknown, want it denied")
	}

	scaledLast := newApp("/green", 2, group, "0_VHOST=a", password, labelNewInstances+"=1")
	scaledLast.ScaledAt = 5
	checkProblems(t, build(Options{}, blue, scaledLast), "has no effect until /blue is deleted")

	table = build(Options{}, newApp("/blue", 1, group, "0_VHOST=a", password), newApp("/green", 2, group, "0_VHOST=a", password))
	checkProblems(t, table)
}
