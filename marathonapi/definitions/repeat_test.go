package definitions

import (
	"fmt"
	"iter"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"stadion/core"
	"stadion/deployments"
)

// runningTree is a tree in which one instance of each app and pod runs the version that was created first.
type runningTree struct {
	*memTree
	started map[core.PathID]core.RunSpec
}

func (t *runningTree) InstancesOf(id core.PathID) iter.Seq[*core.Instance] {
	var running []*core.Instance
	if s, ok := t.started[id]; ok {
		running = append(running, &core.Instance{Spec: id, Version: s.SpecVersion(), Goal: core.GoalRunning})
	}
	return slices.Values(running)
}

func (t *runningTree) SpecAt(id core.PathID, version core.Timestamp) (core.RunSpec, bool) {
	s, ok := t.started[id]
	return s, ok && s.SpecVersion() == version
}

// route reads a definition in one of the ways that the API offers. The definition has the ID /g/x.
type route func(c *Config, definition []byte, tree core.Tree) (core.Change, error)

func specRoute[T core.RunSpec](read func(*Config, []byte, core.Tree) (T, error)) route {
	return func(c *Config, definition []byte, tree core.Tree) (core.Change, error) {
		spec, err := read(c, definition, tree)
		if err != nil {
			return core.Change{}, err
		}
		return c.SpecChange(tree, spec), nil
	}
}

func putRoute(partial bool) route {
	return specRoute(func(c *Config, definition []byte, tree core.Tree) (*core.App, error) {
		return c.PutApp("/g/x", definition, partial, tree)
	})
}

func listRoute(partial bool) route {
	return specRoute(func(c *Config, definition []byte, tree core.Tree) (*core.App, error) {
		apps, err := c.PutApps(fmt.Appendf(nil, "[%s]", definition), partial, true, tree)
		if err != nil {
			return nil, err
		}
		return apps[0], nil
	})
}

func groupRoute(id core.PathID, form string) route {
	return func(c *Config, definition []byte, tree core.Tree) (core.Change, error) {
		return c.PutGroup(id, fmt.Appendf(nil, form, definition), false, tree)
	}
}

var (
	appRoutes = map[string]route{
		"PUT": putRoute(true), "complete PUT": putRoute(false),
		"list": listRoute(true), "complete list": listRoute(false),
		"group": groupRoute("/g", `{"apps":[%s]}`),
		"root":  groupRoute(core.Root, `{"groups":[{"id":"g","apps":[%s]}]}`),
	}
	podRoutes = map[string]route{"PUT": specRoute(func(c *Config, body []byte, tree core.Tree) (*core.Pod, error) {
		return c.PutPod("/g/x", body, tree)
	})}
)

// send applies a definition as the server does and returns the stored result.
func (t *runningTree) send(c *Config, r route, definition []byte) (core.RunSpec, error) {
	ch, err := r(c, definition, t)
	if err == nil {
		err = c.CheckChange(t, ch)
	}
	if err != nil {
		return nil, err
	}
	u, err := deployments.Prepare(t, ch, t.stamp+1, deployments.Flags{PortMin: 10000, PortMax: 20000})
	if err != nil {
		return nil, err
	}
	t.stamp++
	for _, g := range u.Groups {
		t.groups[g.ID] = g
	}
	for _, s := range u.Specs {
		t.specs[s.SpecID()] = s
	}
	return t.specs["/g/x"], nil
}

// checkNothingRestarts creates an app or pod and sends it again by the same route. It then sends what GET returns by
// every route. It reports false if the definition is not accepted in the first place.
func checkNothingRestarts(t *rapid.T, definition []byte, create, repeat route, routes map[string]route) bool {
	c := allFeatures()
	c.DefaultNetworkName = "one"
	tree := &runningTree{memTree: newTree(), started: map[core.PathID]core.RunSpec{}}
	first, err := tree.send(c, create, definition)
	if err != nil {
		return false
	}
	tree.started["/g/x"] = first
	check := func(what string, r route, body []byte) {
		stored, err := tree.send(c, r, body)
		if err != nil {
			t.Fatalf("%s is rejected: %v\n%s", what, err, body)
		}
		if deployments.CountOutdated(stored, tree.InstancesOf("/g/x")) > 0 {
			t.Fatalf("%s restarts the instance\nsent   %s\nbefore %s\nafter  %s",
				what, body, mustJSON(first), mustJSON(stored))
		}
	}
	check("the same definition", repeat, definition)
	for _, name := range sortedKeys(routes) {
		response := tree.specs["/g/x"]
		if app, ok := response.(*core.App); ok && name != "complete PUT" {
			// A partial update that has a version is a rollback, so clients remove the version.
			check("the response, sent by "+name, routes[name], withoutField(t, app, "version"))
		} else {
			check("the response, sent by "+name, routes[name], mustJSON(response))
		}
	}
	return true
}

func withoutField(t *rapid.T, value any, name string) []byte {
	fields, err := parse(mustJSON(value))
	if err != nil {
		t.Fatal(err)
	}
	delete(fields.(map[string]any), name)
	return mustJSON(fields)
}

// appParts are the alternatives for groups of related fields. Most combinations of them are valid.
var appParts = [][]string{
	{`"cmd":"run"`, `"args":["a","b"]`},
	{
		``, `"ports":[0]`, `"ports":[0,0]`, `"ports":[]`, `"portDefinitions":[{"name":"web"},{"port":10005}]`,
		`"portDefinitions":[{}],"requirePorts":true`, `"networks":[{"mode":"container/bridge"}]`,
		`"networks":[{"mode":"container/bridge"}],"ports":[0,0]`, `"networks":[{"mode":"container"}]`,
		`"ipAddress":{"networkName":"n"}`, `"ipAddress":{"discovery":{"ports":[{"name":"web","number":80}]}}`,
	},
	{
		``, ``, `"container":{"type":"MESOS"}`, `"container":{"docker":{"image":"i"}}`,
		`"container":{"docker":{"image":"i","network":"BRIDGE","portMappings":[{"containerPort":80}]}}`,
		`"container":{"type":"MESOS","docker":{"image":"i","privileged":true},"portMappings":[{"name":"web"}]}`,
		`"container":{"type":"MESOS","volumes":[{"containerPath":"d","mode":"RW","persistent":{"size":1}}]}`,
		`"container":{"type":"MESOS","volumes":[{"containerPath":"d","mode":"RW",` +
			`"external":{"name":"v","provider":"dvdi","options":{"dvdi/driver":"d"}}}]}`,
	},
	{
		``, `"healthChecks":[{"path":"/"}]`, `"healthChecks":[{"protocol":"MESOS_TCP","path":"/"},{"port":80}]`,
		`"healthChecks":[{},{"portIndex":0}]`, `"healthChecks":[{"protocol":"COMMAND","command":{"value":"x"},"portIndex":0}]`,
		`"check":{"tcp":{}}`, `"readinessChecks":[{"portName":"web","httpStatusCodesForReady":[204,200,200]}]`,
	},
	{``, `"uris":[]`, `"uris":["http://h/a.tgz"]`, `"uris":[],"fetch":[{"uri":"http://h/a"}]`},
	{``, `"residency":{}`, `"dependencies":["/db","/db"]`, `"constraints":[["a","UNIQUE"],["a","UNIQUE"]]`,
		`"env":{},"labels":{},"secrets":{}`, `"executorResources":{},"resourceLimits":{}`, `"acceptedResourceRoles":["*"]`},
}

func drawApp(t *rapid.T, every any) []byte {
	if rapid.IntRange(0, 3).Draw(t, "source") == 0 {
		app := prune(t, every).(map[string]any)
		app["id"], app["instances"] = "/g/x", 1
		delete(app, "version")
		delete(app, "dependencies") // relative ones mean something else in a group

		// Marathon's schema allows any ipAddress.networkName, but no capitals in the field networks of the response.
		if address, _ := app["ipAddress"].(map[string]any); address["networkName"] != nil {
			address["networkName"] = "one"
		}
		return mustJSON(app)
	}
	app := `{"id":"/g/x"`
	for _, alternatives := range appParts {
		if part := rapid.SampledFrom(alternatives).Draw(t, "part"); part != "" {
			app += "," + part
		}
	}
	return []byte(app + "}")
}

// TestRepeatedAppRestartsNothing is the property that deployment pipelines rely on, for apps alone and in groups.
func TestRepeatedAppRestartsNothing(t *testing.T) {
	every, accepted := loadEvery(t, "testdata/every_app.json"), 0
	checkUntilAccepted(t, &accepted, func(rt *rapid.T) {
		app := drawApp(rt, every)
		for _, name := range sortedKeys(appRoutes) {
			if checkNothingRestarts(rt, app, appRoutes[name], appRoutes[name], appRoutes) {
				accepted++
			}
		}
		checkNothingRestarts(rt, app, specRoute((*Config).CreateApp), appRoutes["complete PUT"], nil)
	})
}

func TestRepeatedPodRestartsNothing(t *testing.T) {
	every, accepted := loadEvery(t, "testdata/every_pod.json"), 0
	checkUntilAccepted(t, &accepted, func(rt *rapid.T) {
		pod := prune(rt, every).(map[string]any)
		pod["id"] = "/g/x"
		if checkNothingRestarts(rt, mustJSON(pod), specRoute((*Config).CreatePod), podRoutes["PUT"], podRoutes) {
			accepted++
		}
	})
}
