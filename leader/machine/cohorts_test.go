package machine

import (
	"fmt"
	"testing"
	"time"

	"stadion/core"
)

// The apps that one request changes to the same image are rolled back together if one of them, or a dependency of one, fails. Here,
// /web, /worker and the new app /new form such a cohort. /pinned has the same image, but has turned rollbacks off.
func TestAppsWithTheSameNewImageFailTogether(t *testing.T) {
	const all = "/db:2 /new:2 /other:2 /pinned:2 /web:2 /worker:2 "
	for name, c := range map[string]struct {
		webFields string
		failing   []core.PathID // in the order of their failures, after all others have finished
		want      string        // the remaining apps with the tags of their images; the request has deployed the tag 2
	}{
		"without a failure, all apps are upgraded": {
			"", nil, all},
		"a failed member rolls back its cohort": {
			"", []core.PathID{"/web"}, "/db:2 /other:2 /pinned:2 /web:1 /worker:1 "},
		"a failed app with another image rolls back alone": {
			"", []core.PathID{"/other"}, "/db:2 /new:2 /other:1 /pinned:2 /web:2 /worker:2 "},
		"an earlier rollback of another app leaves the cohort intact": {
			"", []core.PathID{"/other", "/web"}, "/db:2 /other:1 /pinned:2 /web:1 /worker:1 "},
		"a failed dependency rolls back the cohort": {
			`,"dependencies":["/db"]`, []core.PathID{"/db"}, "/db:1 /other:2 /pinned:2 /web:1 /worker:1 "},
	} {
		for _, isSeparate := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s (separate deployments: %t)", name, isSeparate), func(t *testing.T) {
				r := newMoveRig(t)
				ch := core.Change{Separately: isSeparate, IsNative: true}
				ch.RollbackPolicy = &core.RollbackPolicy{Failures: 1, HealthySeconds: 10, IsDefault: true}
				for _, app := range []struct{ id, image, fields string }{
					{"/db", "db", ""}, {"/other", "other", ""}, {"/web", "shop", c.webFields}, {"/worker", "shop", ""},
					{"/new", "shop", ""}, {"/pinned", "shop", `,"labels":{"STADION_ROLLBACK":"false"}`},
				} {
					const layout = `{"id":%q,"cpus":0.01,"container":{"type":"DOCKER","docker":{"image":"%s:%d"}}%s}`
					if app.id != "/new" {
						r.deployRunning(fmt.Sprintf(layout, app.id, app.image, 1, app.fields))
					}

					// A version fails by waiting for an agent until its timeout.
					for n, id := range c.failing {
						if string(id) == app.id {
							app.fields += fmt.Sprintf(`,"constraints":[["hostname","IS","none"]],
								"labels":{"STADION_ROLLBACK":"timeout=%dm"}`, 2*(n+1))
						}
					}
					ch.Put = append(ch.Put, testApp(t, fmt.Sprintf(layout, app.id, app.image, 2, app.fields)))
				}

				r.wait(time.Minute)
				r.change(ch)
				r.crash()
				r.finishDeployments(nil)

				got := ""
				for spec := range r.m.state.SpecsBelow(core.Root) {
					image := core.Images(spec)[0]
					got += fmt.Sprintf("%s:%s ", spec.SpecID(), image[len(image)-1:])
				}
				if got != c.want {
					t.Errorf("tags = %q, want %q", got, c.want)
				}
			})
		}
	}
}
