package definitions

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"stadion/core"
)

// shop returns a tree with two groups and four apps under /shop, and one app outside it.
func shop(t *testing.T, c *Config) *memTree {
	tree := newTree()
	put(t, c, tree, "/", `{"groups":[{"id":"shop","enforceRole":false,"apps":[{"id":"web","cmd":"run","instances":3},{"id":"api","cmd":"run"}],
	 "groups":[{"id":"db","dependencies":["/base"],"apps":[{"id":"pg","cmd":"run","instances":2}]},{"id":"old","apps":[{"id":"x","cmd":"run"}]}]},
	 {"id":"/other","enforceRole":false,"apps":[{"id":"y","cmd":"run"}]}]}`)
	return tree
}

func put(t *testing.T, c *Config, tree *memTree, id core.PathID, body string) core.Change {
	t.Helper()
	ch, err := c.PutGroup(id, []byte(body), false, tree)
	if err != nil {
		t.Fatalf("PUT %s %s: %v", id, body, err)
	}
	if err := validate(tree, ch); err != nil {
		t.Fatalf("PUT %s %s: %v", id, body, err)
	}
	tree.apply(ch)
	return ch
}

// summary describes a change by the specs that it puts and removes and the groups that it affects.
func summary(ch core.Change) string {
	var out []string
	for _, s := range ch.Put {
		out = append(out, "+"+string(s.SpecID()))
	}
	for _, id := range ch.Remove {
		out = append(out, "-"+string(id))
	}
	for _, g := range ch.PutGroups {
		out = append(out, "+g"+string(g.ID))
	}
	for _, id := range ch.RemoveGroups {
		out = append(out, "-g"+string(id))
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

// TestGroupChanges checks which part of the tree a request body affects.
func TestGroupChanges(t *testing.T) {
	for _, c := range []struct{ id, body, want string }{
		{"/shop", `{}`, ""},
		{"/shop", `{"apps":[{"id":"web","cmd":"run","instances":3},{"id":"/shop/api","cmd":"run"}]}`, ""},
		{"/shop", `{"apps":[{"id":"web","cmd":"run"}]}`, "+/shop/web -/shop/api"},
		{"/shop", `{"apps":[]}`, "-/shop/api -/shop/web"},
		{"/shop", `{"groups":[{"id":"db"}]}`, "-/shop/old/x -g/shop/old"},
		{"/shop", `{"groups":[{"id":"db","apps":[]},{"id":"/shop/new","apps":[{"id":"n","cmd":"run"}]}]}`,
			"+/shop/new/n +g/shop/new -/shop/db/pg -/shop/old/x -g/shop/old"},
		{"/shop", `{"dependencies":["../other","/base"]}`, "+g/shop"},
		{"/shop", `{"pods":[{"id":"p"}],"unknown":1}`, ""},
		{"/", `{"groups":[{"id":"shop"}]}`, "-/other/y -g/other"},
		{"/", `{"id":"/deep/er","apps":[{"id":"a","cmd":"run"}]}`, "+/deep/er/a +g/deep +g/deep/er"},
		{"/shop", `{"scaleBy":1.5}`, "+/shop/api +/shop/db/pg +/shop/old/x +/shop/web"},
		{"/shop", `{"scaleBy":1}`, ""},
		{"/shop", `{"apps":[{"id":"api","cmd":"one"},{"id":"api","cmd":"run"},{"id":"web","cmd":"run","instances":3}]}`, ""},
	} {
		conf := &Config{}
		tree := shop(t, conf)
		if got := summary(put(t, conf, tree, core.PathID(c.id), c.body)); got != c.want {
			t.Errorf("PUT %s %s:\n got %s\nwant %s", c.id, c.body, got, c.want)
		}
	}
}

// TestScaleRoundsUp checks that instances times scaleBy is rounded up.
func TestScaleRoundsUp(t *testing.T) {
	c := &Config{}
	tree := shop(t, c)
	put(t, c, tree, "/shop", `{"scaleBy":1.4}`)
	for id, n := range map[core.PathID]int{"/shop/web": 5, "/shop/api": 2, "/shop/db/pg": 3, "/other/y": 1} {
		if got := tree.specs[id].InstanceCount(); got != n {
			t.Errorf("%s has %d instances, want %d", id, got, n)
		}
	}
}

func TestGroupRollback(t *testing.T) {
	c := &Config{}
	tree := shop(t, c)
	v := tree.stamp
	put(t, c, tree, "/shop", `{"apps":[{"id":"web","cmd":"changed"},{"id":"fresh","cmd":"run"}],"groups":[{"id":"db"},{"id":"extra"}]}`)
	ch := put(t, c, tree, "/shop", `{"version":"`+v.String()+`"}`)
	want := "+/shop/api +/shop/old/x +/shop/web +g/shop/old -/shop/fresh -g/shop/extra"
	if got := summary(ch); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	_, err := c.PutGroup("/shop", []byte(`{"version":"2001-01-01T00:00:00.000Z"}`), false, tree)
	if msg, d := details(err); msg != "Group /shop not available in version 2001-01-01T00:00:00.000Z" || d != nil {
		t.Errorf("error = %v, want \"Group /shop not available in version ...\" without details", err)
	}
}

func TestGroupErrors(t *testing.T) {
	c := &Config{}
	for _, x := range []struct{ id, body, path, text string }{
		{"/shop", `{"apps":[{"id":"/elsewhere/web","cmd":"run"}]}`, "/apps(0)/id",
			"Identifier is not child of '/shop'"},
		{"/shop", `{"apps":[{"id":"db/web","cmd":"run"}]}`, "/apps(0)/id", "Identifier is not child of '/shop'"},
		{"/foo", `{"groups":[{"id":"sub","apps":[{"id":"/foo/web","cmd":"run"}]}]}`, "/groups(0)/apps(0)/id",
			"Identifier is not child of '/foo/sub'"},
		{"/shop", `{"groups":[{"apps":[]}]}`, "/groups(0)/id",
			"'id' is undefined on object: a nested group must have an id"},
		{"/shop", `{"groups":[{"id":"/x"}]}`, "/groups(0)/id", "Identifier is not child of '/shop'"},
		{"/shop/db", `{"enforceRole":true}`, "/enforceRole",
			"enforceRole can only be set for top-level groups, and /shop/db is not top-level"},
		{"/shop", `{"id":"/shop","enforceRole":true,"apps":[]}`, "/enforceRole", msgEnforceRoleWithApps},
		{"/", `{"groups":[{"id":"other"},{"id":"shop","enforceRole":true,"apps":[]}]}`, "/groups(1)/enforceRole",
			msgEnforceRoleWithApps},
		{"/shop", `{"apps":[{"id":"a","cmd":"run","role":"x"}]}`, "/role", "got x, expected one of: [*]"},
		{"/shop", `{"apps":[{"id":"a","cmd":"run","resourceLimits":{"mem":"max"}}]}`, "/resourceLimits/mem",
			"'max' is an invalid resource limit. It must be 'unlimited' or a number"},
		{"/shop", `{"scaleBy":2,"version":"2001-01-01T00:00:00.000Z"}`, "/version",
			"not allowed in conjunction with other properties."},
		{"/shop", `{"groups":[{"id":"db","scaleBy":2}]}`, "/groups(0)/scaleBy",
			"not allowed in conjunction with other properties."},
	} {
		_, err := c.PutGroup(core.PathID(x.id), []byte(x.body), false, shop(t, c))
		if msg, d := details(err); msg != core.ValidationFailedMessage || !d.contains(x.path, x.text) {
			t.Errorf("%s %s: got %s %v, want %s %s", x.id, x.body, msg, d, x.path, x.text)
		}
	}
	for _, x := range []struct{ body, path, key string }{
		{`{"apps":[{"cmd":"run"}]}`, "/apps(0)/id", `'id' is undefined on object: {"cmd":"run"}`},
		{`{"apps":[{"id":"a","mem":"x"}]}`, "/apps(0)/mem", errNumber},
		{`{"groups":[{"id":"g","apps":[{"id":"a","fetch":[{}]}]}]}`, "/groups(0)/apps(0)/fetch(0)/uri",
			"'uri' is undefined on object: {}"},
		{`{"apps":{}}`, "/apps", errArray}, {`{"groups":1}`, "/groups", errArray},
		{`{"groups":[1]}`, "/groups(0)", errObject},
		{`{"scaleBy":"x"}`, "/scaleBy", errNumber}, {`{"scaleBy":-1}`, "/scaleBy", errMin},
		{`{"enforceRole":"x"}`, "/enforceRole", errBoolean}, {`{"id":"A"}`, "/id", errPattern}, {`[]`, "", errObject},
	} {
		_, err := c.PutGroup("/shop", []byte(x.body), false, shop(t, c))
		if msg, d := details(err); msg != msgInvalidJSON || !d.contains(x.path, x.key) {
			t.Errorf("%s: got %s %v, want %s %s", x.body, msg, d, x.path, x.key)
		}
	}
}

// TestOmittedEnforceRoleResets checks that omitting enforceRole from a PUT resets it to the configured default.
func TestOmittedEnforceRoleResets(t *testing.T) {
	c := &Config{NewGroupEnforceRole: true}
	ch := put(t, c, shop(t, c), "/shop", `{}`)
	if len(ch.PutGroups) != 1 || !*ch.PutGroups[0].EnforceRole {
		t.Errorf("PutGroups = %+v, want one group with EnforceRole", ch.PutGroups)
	}
	tree := shop(t, c)
	ch, err := c.PatchGroup("/shop", []byte(`{}`), tree)
	if err != nil || !ch.NoPlan || !*ch.PutGroups[0].EnforceRole {
		t.Errorf("PatchGroup = %v, %v; want NoPlan and EnforceRole", ch, err)
	}
	_, err = c.PatchGroup("/missing", []byte(`{"enforceRole":true}`), tree)
	var e *core.Error
	if !errors.As(err, &e) || e.Kind != core.NotFound || !e.Direct {
		t.Errorf("error = %v, want NotFound with Direct set", err)
	}
}

// TestNewGroupEnforces checks that apps created together with a group that enforces its role get that role.
func TestNewGroupEnforces(t *testing.T) {
	c := &Config{}
	tree := newTree()
	put(t, c, tree, "/", `{"groups":[{"id":"e","enforceRole":true,"groups":[{"id":"sub","apps":[{"id":"a","cmd":"run"}]}]},{"id":"f","apps":[{"id":"b","cmd":"run"}]}]}`)
	if r := tree.specs["/e/sub/a"].SpecRole(); r != "e" {
		t.Errorf("role of /e/sub/a = %v, want e", r)
	}
	if r := tree.specs["/f/b"].SpecRole(); r != "*" {
		t.Errorf("role of /f/b = %v, want *", r)
	}
}

func TestRemoveGroup(t *testing.T) {
	c := &Config{}
	tree := shop(t, c)
	ch, err := c.RemoveGroup("/shop", tree)
	if want := "-/shop/api -/shop/db/pg -/shop/old/x -/shop/web -g/shop -g/shop/db -g/shop/old"; err != nil ||
		summary(ch) != want {
		t.Errorf("change = %v, %v; want every app and group under /shop removed", summary(ch), err)
	}
	if ch, err = c.RemoveGroup(core.Root, tree); err == nil {
		t.Error("the root group was removed:", summary(ch))
	}
	if ch = c.ClearRoot(tree); slices.Contains(ch.RemoveGroups, core.Root) || len(ch.Remove) != 5 {
		t.Errorf("ClearRoot = %v, want 5 specs removed and the root group kept", summary(ch))
	}
}

// I15: only a request that names a group destroys the volumes below it.
func TestOmissionRequestsNoDestruction(t *testing.T) {
	c := &Config{}
	for _, body := range []string{`{"apps":[]}`, `{"groups":[]}`, `{"groups":[{"id":"db","apps":[]}]}`} {
		if ch := put(t, c, shop(t, c), "/shop", body); len(ch.Remove) == 0 || ch.DestroyRequest != core.NoDestroyRequest {
			t.Errorf("%s removes %v with the request %d, want removals that keep the volumes", body, ch.Remove, ch.DestroyRequest)
		}
	}

	named, err := c.RemoveGroup("/shop", shop(t, c))
	if err != nil || named.DestroyRequest != core.SpecDeleted || c.ClearRoot(shop(t, c)).DestroyRequest != core.SpecDeleted {
		t.Errorf("RemoveGroup = %+v, %v; want it and ClearRoot to destroy the volumes", named, err)
	}
}

// TestTreeRules checks the validation rules for the whole tree.
func TestTreeRules(t *testing.T) {
	const cycle = "Dependency graph has cyclic dependencies."
	for _, x := range []struct{ id, body, path, text string }{
		{"/shop", `{"groups":[{"id":"db"},{"id":"web"}]}`, "/",
			"Groups and Applications may not have the same identifier."},
		{"/", `{"id":"/shop/web/sub","apps":[{"id":"a","cmd":"run"}]}`, "/",
			"Groups and Applications may not have the same identifier."},
		{"/shop", `{"apps":[{"id":"db","cmd":"run"}]}`, "/",
			"Groups and Applications may not have the same identifier."},
		{"/shop", `{"apps":[{"id":"a","cmd":"run","dependencies":["a"]}]}`, "/", cycle},
		{"/shop", `{"apps":[{"id":"a","cmd":"run","dependencies":["b"]},{"id":"b","cmd":"run","dependencies":["/shop/a"]}]}`, "/", cycle},
		{"/shop", `{"apps":[{"id":"a","cmd":"run","dependencies":["/shop"]}]}`, "/", cycle},
		{"/shop", `{"dependencies":["/other"],"groups":[]}`, "", ""},
		{"/", `{"groups":[{"id":"shop","dependencies":["/other"]},{"id":"other","dependencies":["/shop"]}]}`, "/",
			cycle},
		{"/", `{"id":"/base","apps":[{"id":"a","cmd":"run","dependencies":["/shop/db/pg"]}]}`, "/", cycle},
		{"/", `{"id":"/base","dependencies":["/shop"],"apps":[{"id":"a","cmd":"run"}]}`, "/", cycle},
		{"/", `{"id":"/base","apps":[{"id":"a","cmd":"run","dependencies":["/nowhere"]}]}`, "", ""},
		{"/", `{"id":"/v","apps":[` + volumeApp("a", "one") + `,` + volumeApp("b", "one") + `]}`,
			"/groups(2)/apps(0)/container",
			"Volume name 'one' in /v/a conflicts with volume(s) of same name in app(s): /v/b"},
		{"/", `{"id":"/v","apps":[` + volumeApp("a", "one") + `,` + volumeApp("b", "two") + `]}`, "", ""},
	} {
		c := &Config{Features: map[string]bool{FeatureExternalVolumes: true}}
		tree := shop(t, c)
		ch, err := c.PutGroup(core.PathID(x.id), []byte(x.body), false, tree)
		if err != nil {
			t.Fatalf("PutGroup(%v): %v", x.body, err)
		}
		err = validate(tree, ch)
		if _, d := details(err); x.path == "" && err != nil || x.path != "" && !d.contains(x.path, x.text) {
			t.Errorf("%s: got %v, want %s %s", x.body, err, x.path, x.text)
		}
	}
}

func volumeApp(id, volume string) string {
	return `{"id":"` + id + `","cmd":"run","container":{"type":"MESOS","volumes":[` + dvdi(volume) + `]}}`
}

// Marathon's error messages.
const (
	textFixedVolumes   = "Persistent volumes can not be changed!"
	textFixedResources = "Services with persistent volumes configured may not change resource requirements. " +
		"If you need to make this change, please create a new service."
	textFixedPorts = "Services with persistent volumes configured may not change host ports. " +
		"If you need to make this change, please create a new service."
	textFixedRole = "It is not possible to change the role for existing reservations. If you proceed with this change, all existing " +
		"instances will continue to run under the previous role, %s. Only new instances will be allocated with the new role, %s. " +
		"In order to continue, retry your request with ?force=true"
)

// TestResidentChanges checks which fields are immutable once volumes are reserved.
func TestResidentChanges(t *testing.T) {
	const stored = `{"id":"/g/db","cmd":"run","role":"dev","portDefinitions":[{"port":9000}],"requirePorts":true,` +
		persistentVolume + `}`
	for _, x := range []struct{ update, path, text string }{
		{`{"instances":3,"cmd":"other"}`, "", ""},
		{`{"container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":11}}]}}`,
			"/app(0)", textFixedVolumes},
		{`{"container":{"type":"MESOS"}}`, "/app(0)", textFixedVolumes},
		{`{"disk":2}`, "/app(0)/disk", textFixedResources},
		{`{"requirePorts":false}`, "/app(0)/requirePorts", textFixedResources},
		{`{"portDefinitions":[{"port":9001}]}`, "/app(0)", textFixedPorts},
		{`{"role":"g"}`, "/role", fmt.Sprintf(textFixedRole, "dev", "g")},
	} {
		c := &Config{MesosRole: "dev"}
		tree := treeWith(t, c, stored)
		a, err := c.PutApp("/g/db", []byte(x.update), true, tree)
		if err != nil {
			t.Fatalf("PutApp(%v): %v", x.update, err)
		}
		ch := c.SpecChange(tree, a)
		err = validate(tree, ch)
		if _, d := details(err); x.path == "" && err != nil || x.path != "" && !d.contains(x.path, x.text) {
			t.Errorf("%s: got %v, want %s %s", x.update, err, x.path, x.text)
		}
		ch.Force = true
		if err := validate(tree, ch); x.path == "/role" && err != nil {
			t.Error("force must allow another role:", err)
		}
	}
}

// TestDeepNesting checks that no body can create an excessively deep tree or exhaust the stack (F30).
func TestDeepNesting(t *testing.T) {
	for _, depth := range []int{300, 5000} {
		body := strings.Repeat(`{"id":"g","groups":[`, depth) + strings.Repeat(`]}`, depth)
		if _, err := (&Config{}).PutGroup(core.Root, []byte(body), false, newTree()); err == nil {
			t.Error(depth, "levels passed")
		}
	}
}

func TestSpecChangeMakesTopGroups(t *testing.T) {
	c := &Config{NewGroupEnforceRole: true}
	a, err := c.CreateApp([]byte(`{"id":"/n/sub/a","cmd":"run"}`), newTree())
	if err != nil {
		t.Fatal(err)
	}
	ch := c.SpecChange(newTree(), a)
	if summary(ch) != "+/n/sub/a +g/n" || !*ch.PutGroups[0].EnforceRole || ch.GroupID != "/n/sub" {
		t.Errorf("SpecChange = %+v, want app /n/sub/a, group /n with EnforceRole, and GroupID /n/sub", ch)
	}
}

// TestSamePortsAreNoChange checks that a service port of 0 keeps the assigned port, so repeating a request changes
// neither the apps nor their versions.
func TestSamePortsAreNoChange(t *testing.T) {
	c := &Config{}
	tree := newTree()
	const body = `{"id":"/g","apps":[{"id":"host","cmd":"run"},{"id":"bridge","cmd":"run","networks":[{"mode":"container/bridge"}]}]}`
	put(t, c, tree, "/", body)
	host, bridge := *tree.specs["/g/host"].(*core.App), *tree.specs["/g/bridge"].(*core.App)
	host.PortDefinitions = []core.PortDefinition{{Port: 10000, Name: new("default"), Protocol: "tcp"}}
	k := *bridge.Container
	k.PortMappings = slices.Clone(k.PortMappings)
	k.PortMappings[0].ServicePort = 10001
	bridge.Container = &k
	tree.specs["/g/host"], tree.specs["/g/bridge"] = &host, &bridge
	if got := summary(put(t, c, tree, "/", body)); got != "" {
		t.Errorf("change = %v, want none", got)
	}
}

// TestManyValidationErrors checks that the response size and validation time are limited for a body with many errors.
func TestManyValidationErrors(t *testing.T) {
	body := `{"id":"/a","cmd":"run","ports":["x"` + strings.Repeat(`,"x"`, 200_000) + `]}`
	_, err := (&Config{}).CreateApp([]byte(body), newTree())
	if _, d := details(err); len(d) != core.MaxViolations {
		t.Errorf("violation count = %v, want MaxViolations", len(d))
	}
}

// TestLongChains checks that a very long dependency chain is accepted and that a cycle in it is detected.
func TestLongChains(t *testing.T) {
	c, tree := &Config{}, newTree()
	const n = 20_000
	tree.groups["/g"] = core.Group{ID: "/g"}
	for i := range n {
		a := defaultApp
		a.ID = core.PathID(fmt.Sprintf("/g/a%d", i))
		if i > 0 {
			a.Dependencies = []core.PathID{core.PathID(fmt.Sprintf("/g/a%d", i-1))}
		}
		tree.specs[a.ID] = &a
	}
	for dep, cyclic := range map[string]bool{"/elsewhere": false, "/g/a19999": true, "/g": true} {
		a, err := c.PutApp("/g/a0", []byte(`{"dependencies":["`+dep+`"],"cmd":"run"}`), true, tree)
		if err != nil {
			t.Fatal(err)
		}
		if err := validate(tree, core.Change{Put: []core.RunSpec{a}}); (err != nil) != cyclic {
			t.Errorf("%s: %v", dep, err)
		}
	}
}
