package gateway_test

import (
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/gateway"
	"stadion/marathonapi/routing"
)

// T-51: The check suggests --traefik if it has skipped Traefik labels.
func TestCheckSuggestsTraefik(t *testing.T) {
	app := gateway.StateOf(&core.App{ID: "/a", PortDefinitions: []core.PortDefinition{{}},
		Labels: map[string]string{"traefik.frontend.rule": "Host:a"}})
	for _, isSet := range []bool{false, true} {
		var text strings.Builder
		err := gateway.Check([]*routing.AppState{app}, routing.Options{Traefik: isSet}, nil).WriteText(&text)
		if err != nil || strings.Contains(text.String(), "Add --traefik") == isSet {
			t.Errorf("WriteText() with --traefik=%t = %q, %v", isSet, text.String(), err)
		}
	}
}

// T-16, T-51: The check reports a DES hash with its remedy and without quoting it, and the password denies access.
func TestCheckReportsDESHash(t *testing.T) {
	const hash = "abNANd1rDfiNc"
	app := gateway.StateOf(&core.App{ID: "/a", Instances: 1, PortDefinitions: []core.PortDefinition{{}},
		Labels: map[string]string{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "a.example", "HAPROXY_0_AUTH": "Staff:anna:" + hash}})

	report := gateway.Check([]*routing.AppState{app}, routing.Options{}, nil)
	var text strings.Builder
	if err := report.WriteText(&text); err != nil {
		t.Fatal(err)
	}
	want := "HAPROXY_0_AUTH: DES password hashes are not supported, so the route returns 403. Hash the password again"
	if !report.HasProblems() || !strings.Contains(text.String(), want) || strings.Contains(text.String(), hash) {
		t.Errorf("WriteText() = %q, want a problem with %q and without the hash", text.String(), want)
	}

	builder := routing.NewBuilder(routing.Options{Groups: []string{"external"}})
	builder.SetApp(app)
	passwords := builder.Build().Passwords
	if len(passwords) == 0 || slices.ContainsFunc(passwords, func(p routing.Password) bool { return !p.Invalid }) {
		t.Errorf("Passwords = %+v, want only passwords that deny access", passwords)
	}
}

// T-51: Without --group, each group is checked separately, and every definition of an ID is checked.
func TestCheck(t *testing.T) {
	app := func(id core.PathID, group, balance string) *routing.AppState {
		return gateway.StateOf(&core.App{ID: id, Instances: 1, PortDefinitions: []core.PortDefinition{{}},
			Labels: map[string]string{"HAPROXY_GROUP": group, "HAPROXY_0_VHOST": "shop.example",
				"HAPROXY_0_BALANCE": balance}})
	}
	apps := []*routing.AppState{app("/a", "external", "first"), app("/b", "internal", "first")}
	if report := gateway.Check(apps, routing.Options{}, nil); report.HasProblems() {
		t.Errorf("Check() of apps in different groups = %+v, want no problems", report)
	}
	report := gateway.Check(append(apps, app("/a", "external", "fast"), app("/c", "internal", "first")), routing.Options{}, nil)
	var text strings.Builder
	if err := report.WriteText(&text); err != nil {
		t.Fatal(err)
	}
	want := []string{"/a\n", `  HAPROXY_0_BALANCE: The value "fast"`, "/c\n",
		"  HAPROXY_0_VHOST: The route shop.example is unreachable", "Checked 4 apps and found 2 problems.\n"}
	if !slices.EqualFunc(slices.Collect(strings.Lines(text.String())), want, strings.HasPrefix) {
		t.Errorf("WriteText() = %q, want lines that start with %q", text.String(), want)
	}
}
