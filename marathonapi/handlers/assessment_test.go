package handlers

import (
	"context"
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/inspect"
)

// newMoveRig returns a server with both engines. /team/web mounts a host path, and /other/api calls /team/db.
func newMoveRig(t *testing.T) *rig {
	r := newRig(t, Config{Move: &Move{Engine: "kubernetes",
		Objects: func(context.Context, core.RunSpec) []inspect.Object { return nil }}}, func(c *machine.Config) {
		c.Offers.Engines = append(c.Offers.Engines, offers.Engine{Name: "kubernetes"})
	})
	r.Server.definitions.Engines = r.cfg.Offers.EngineNames()
	const image = `"instances": 0, "container": {"docker": {"image": "a"}`
	r.must(200, "PUT", "/v2/apps", `[{"id": "/team/db", `+image+`}}, {"id": "/team/ok", `+image+`}},
		{"id": "/team/web", `+image+`, "volumes": [{"containerPath": "/a", "hostPath": "/srv/uploads", "mode": "RW"}]}},
		{"id": "/other/api", "env": {"DB": "db-team.marathon.mesos"}, `+image+`}}]`)
	return r
}

func TestAssessmentRespectsPermissions(t *testing.T) {
	handler := guardedServer(t, newMoveRig(t).Server)
	for _, c := range []struct{ user, query, want string }{
		{"admin", "?id=/team/db&id=/team/ok", "/team/db needs attention /other/api,/team/ok moves ,"},
		{"owner", "", "/team/db needs attention ,/team/ok moves ,/team/web needs attention ,"},
		{"owner", "?id=/other", ""},
	} {
		var a types.Assessment
		body := requestAs(handler, c.user, "GET", "/v2/assessment"+c.query, "").Body.String()
		if err := json.Unmarshal([]byte(body), &a); err != nil {
			t.Fatalf("GET /v2/assessment%s = %s: %v", c.query, body, err)
		}
		got := ""
		for _, item := range a.Items {
			got += item.ID + " " + string(item.Verdict) + " " + strings.Join(item.Callers, " ") + ","
		}
		if got != c.want || c.user == "owner" && strings.Contains(body, "/other") {
			t.Errorf("GET /v2/assessment%s as %s = %s, want the items %q and no hidden ID", c.query, c.user, body, c.want)
		}
	}
}

func TestMoveDialogRequiresAnyway(t *testing.T) {
	r := newMoveRig(t)
	const dialog = "/ui/apps/team/web?ask=move&id=/team/web"
	page := r.must(200, "GET", dialog+"&value=kubernetes", "").body
	for _, want := range []string{"/srv/uploads", `name="anyway"`, "--to kubernetes --anyway"} {
		if !strings.Contains(page, want) {
			t.Errorf("the move dialog lacks %q:\n%s", want, page)
		}
	}
	_, digest, _ := strings.Cut(page, `name="planned" value="`)
	digest, _, _ = strings.Cut(digest, `"`)
	form := url.Values{"value": {"kubernetes"}, "planned": {digest}}
	if got := r.submit(200, dialog, form).body; !strings.Contains(got, "Resolve the findings") {
		t.Errorf("submitting the dialog without anyway returned\n%s\nwant a request to resolve the findings", got)
	}
	form.Set("anyway", "true")
	r.submit(303, dialog, form)
	page = r.must(200, "GET", "/ui/apps/team/ok?ask=move&id=/team/ok&value=kubernetes", "").body
	if strings.Contains(page, "anyway") {
		t.Errorf("the dialog for an app that can be moved contains \"anyway\":\n%s", page)
	}
}

func TestConfigReportsSecretsProvider(t *testing.T) {
	r := newMoveRig(t)
	r.Server.cfg.Flags = map[string]any{"secrets_provider": "vault"}
	if got := r.must(200, "GET", "/config", "").body; !strings.Contains(got, `"vault"`) {
		t.Errorf("GET /config = %s, want the name of the provider", got)
	}
}

func TestConfigReportsPullSecretNames(t *testing.T) {
	r := newMoveRig(t)
	r.Server.cfg.Flags = map[string]any{"kubernetes_image_pull_secrets": "registry", "mesos_authentication_secret": "hunter2"}
	if got := r.must(200, "GET", "/config", "").body; !strings.Contains(got, `"registry"`) || strings.Contains(got, "hunter2") {
		t.Errorf("GET /config = %s, want the name of the pull Secret and no secret value", got)
	}
}
