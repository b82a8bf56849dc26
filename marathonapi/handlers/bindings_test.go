package handlers

import (
	"strings"
	"testing"
)

func boundApp(id, target string) string {
	return `{"id":"` + id + `","cmd":"work","labels":{"STADION_BOUND_TO":"` + target + `"}}`
}

// The label holds the absolute ID of another app, and must not close a cycle.
func TestInvalidBindingsAreRejected(t *testing.T) {
	r := newIsolationRig(t)
	const pod = `"containers":[{"name":"c","resources":{"cpus":1,"mem":32},"exec":{"command":{"shell":"a"}}}]}`
	r.expect(201, "admin", "POST /v2/pods", `{"id":"/team/pod",`+pod)
	r.expect(201, "admin", "POST /v2/apps", boundApp("/team/first", "/team/worker"))
	r.expect(201, "admin", "POST /v2/apps", `{"id":"/team/second","cmd":"work","dependencies":["/team/first"]}`)
	for target, want := range map[string]string{
		"":             "must be the absolute ID of an app",
		"server":       "must be the absolute ID of an app",
		"/":            "must be the absolute ID of an app",
		"/team/worker": "cannot be bound to itself",
		"/team/pod":    "cannot be bound to the pod /team/pod",
		"/team":        "cannot be bound to the group /team",
		"/team/first":  "makes /team/worker depend on /team/first",
		"/team/second": "makes /team/worker depend on /team/second",
	} {
		got := r.expect(422, "admin", "POST /v2/apps", boundApp("/team/worker", target)).
			Get(`details.#(path=="/labels/STADION_BOUND_TO")`)
		if !strings.Contains(got.Raw, want) {
			t.Errorf("POST of an app bound to %q = %s, want %q", target, got.Raw, want)
		}
	}
	got := r.expect(422, "admin", "POST /v2/pods", `{"id":"/p","labels":{"STADION_BOUND_TO":"/team/first"},`+pod)
	if !strings.Contains(got.Raw, "only for apps") {
		t.Errorf("POST of a bound pod = %s, want a message that the label is only for apps", got.Raw)
	}
	got = r.expect(200, "admin", "POST /v2/apps?dryRun=true&embed=plan&embed=warnings", boundApp("/worker", "/missing"))
	if dependency := got.Get("plan.warnings.0.dependency").Str; dependency != "/missing" {
		t.Errorf("dry run with a missing target = %s, want a warning about /missing", got.Raw)
	}
}

// Every request that sets or changes the label requires the permission view on the target.
func TestBindingRequiresViewOnTarget(t *testing.T) {
	r := newIsolationRig(t)
	app := boundApp("/team/worker", "/other/server")
	group := `{"id":"/team","apps":[` + app + `]}`
	for request, body := range map[string]string{"POST /v2/apps": app, "POST /v2/apps?dryRun=true": app,
		"PUT /v2/apps/team/worker": app, "PUT /v2/apps": "[" + app + "]", "PUT /v2/groups/team": group} {
		if got := r.expect(403, "mate", request, body); !strings.Contains(got.Raw, `view\" on /other/server`) {
			t.Errorf("%s = %s, want the missing permission", request, got.Raw)
		}
	}
	version := r.expect(201, "admin", "POST /v2/apps", app).Get("version").Str
	groupVersion := r.expect(200, "mate", "PATCH /v2/apps/team/worker?force=true", `{"cmd":"new"}`).Get("version").Str
	r.expect(403, "mate", "PUT /v2/apps/team/worker?force=true", boundApp("/team/worker", "/other/second"))

	change := r.expect(200, "mate", "PUT /v2/apps/team/worker?force=true", boundApp("/team/worker", "/team/server"))
	revert := "DELETE /v2/deployments/" + change.Get("deploymentId").Str
	r.expect(403, "mate", revert, "")
	r.expect(403, "mate", "PUT /v2/apps/team/worker?force=true", `{"version":"`+version+`"}`)
	r.expect(403, "mate", "PUT /v2/groups/team?force=true", `{"version":"`+groupVersion+`"}`)
	r.expect(200, "admin", revert, "")
}
