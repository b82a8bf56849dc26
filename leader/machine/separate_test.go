package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/deployments"
)

func (r *rig) deploySeparately(apps ...string) UpdateResult {
	ch := core.Change{Separately: true}
	for _, text := range apps {
		ch.Put = append(ch.Put, testApp(r.t, text))
	}
	res, _ := r.change(ch)
	return res
}

func TestDependentAppsStayTogether(t *testing.T) {
	for name, c := range map[string]struct{ a, b, want string }{
		"independent":              {``, ``, "/a/x | /b/x"},
		"dependency":               {`,"dependencies":["/b/x"]`, ``, "/a/x /b/x"},
		"dependency on a group":    {``, `,"dependencies":["/a"]`, "/a/x /b/x"},
		"binding":                  {`,"labels":{"STADION_BOUND_TO":"/b/x"}`, ``, "/a/x /b/x"},
		"through an unchanged app": {`,"dependencies":["/needs-b"]`, ``, "/a/x /b/x"},
		"through a group's list":   {`,"dependencies":["/g/member"]`, ``, "/a/x /b/x"},
		"same unchanged app":       {`,"dependencies":["/db"]`, `,"dependencies":["/db"]`, "/a/x | /b/x"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.put(`{"id":"/db","instances":0}`)
			r.put(`{"id":"/needs-b","instances":0,"dependencies":["/b/x"]}`)
			r.put(`{"id":"/g/member","instances":0}`)
			r.change(core.Change{PutGroups: []core.Group{{ID: "/g", Dependencies: []core.PathID{"/b"}}}})
			var got []string
			for _, part := range r.deploySeparately(`{"id":"/a/x"`+c.a+`}`, `{"id":"/b/x"`+c.b+`}`).Parts {
				var ids []string
				for _, a := range part.AffectedSpecs() {
					ids = append(ids, string(a.Spec))
				}
				slices.Sort(ids)
				got = append(got, strings.Join(ids, " "))
			}
			if text := strings.Join(got, " | "); text != c.want {
				t.Errorf("deployments = %s, want %s", text, c.want)
			}
		})
	}
}

func TestSeparateDeploymentsAreRolledBackSeparately(t *testing.T) {
	r := newRig(t)
	parts := r.deploySeparately(`{"id":"/shop/a"}`, `{"id":"/shop/b"}`).Parts
	r.crash()
	r.mustRequest(CancelDeployment{ID: parts[0].ID})
	_, hasA := r.m.state.Spec("/shop/a")
	if _, isRunning := r.m.state.Deployment(parts[1].ID); hasA || !isRunning {
		t.Fatalf("/shop/a exists: %v, /shop/b is being deployed: %v", hasA, isRunning)
	}
	r.mustRequest(CancelDeployment{ID: parts[1].ID})
	if _, exists := r.m.state.Group("/shop"); exists {
		t.Error("the last rollback left the new group behind")
	}
}

// Neither the deployments of one request nor their rollbacks use more than one slot.
func TestSeparateDeploymentsShareOneSlot(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxRunningDeployments = 2 })
	var old, apps []string
	for n := range deployments.MaxParts + 2 {
		old = append(old, fmt.Sprintf(`{"id":"/app%d","cmd":"old"}`, n))
		apps = append(apps, fmt.Sprintf(`{"id":"/app%d","cmd":"new"}`, n))
	}
	for _, part := range r.deploySeparately(old...).Parts {
		r.mustRequest(CancelDeployment{ID: part.ID, Force: true})
	}
	parts := r.deploySeparately(apps...).Parts
	if len(parts) != deployments.MaxParts || len(parts[1].Specs) != 2 {
		t.Fatalf("%d deployments, want %d", len(parts), deployments.MaxParts)
	}
	for _, part := range parts[:3] {
		r.mustRequest(CancelDeployment{ID: part.ID})
	}
	r.crash()
	r.put(`{"id":"/second"}`)
	_, _, err := r.request(UpdateTree{Change: core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/third"}`)}}})
	r.wantErrorKind(err, core.LimitReached)
}
