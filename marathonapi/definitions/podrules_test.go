package definitions

import (
	"errors"
	"strings"
	"testing"

	"stadion/core"
)

// pod returns a minimal pod definition with the given extra container and pod fields.
func pod(container, fields string) string {
	return `{"id":"/p","containers":[{"name":"c1","resources":{"cpus":1,"mem":64}` + container + `}]` + fields + `}`
}

const podVolume = `,"volumes":[{"name":"v","persistent":{"size":10}}]`

// TestPodRuleMessages checks the validation rules for pods that the fixtures do not cover.
func TestPodRuleMessages(t *testing.T) {
	for _, c := range []struct{ body, path, text string }{
		{pod(`,"endpoints":[{"name":"e"}],"healthCheck":{}`, ``), "/containers(0)/healthCheck",
			"Only one of http, tcp, or command may be specified"},
		{pod(`,"endpoints":[{"name":"e"}],"healthCheck":{"tcp":{"endpoint":"e"},"http":{"endpoint":"e"}}`, ``),
			"/containers(0)/healthCheck", "Only one of http, tcp, or command may be specified"},
		{pod(`,"healthCheck":{"http":{"endpoint":"x"}}`, ``), "/containers(0)/healthCheck/http/endpoint",
			"contained in the container endpoints"},
		{pod(`,"healthCheck":{"exec":{"command":{"shell":"x"}},"timeoutSeconds":60}`, ``),
			"/containers(0)/healthCheck/timeoutSeconds", "got 60, expected less than 60"},
		{pod(``, `,"scaling":{"kind":"fixed","instances":-1}`), "/scaling/instances", "got -1, expected 0 or more"},
		{pod(`,"endpoints":[{"name":"e","containerPort":1,"networkNames":["z"]}]`,
			`,"networks":[{"mode":"container","name":"n"}]`),
			"/containers(0)/endpoints(0)/networkNames(0)", "is not one of (n)"},
		{pod(`,"environment":{"A":{"secret":"s"}}`, ``), "/containers(0)/environment/A/secret",
			"references an undefined secret"},
		{pod(`,"volumeMounts":[{"name":"v","mountPath":"m"}]`, `,"volumes":[{"name":"v","secret":"s"}]`),
			"/podSecretVolumes(pod)(0)/secret", "volume.secret must refer to an existing secret"},
		{pod(``, `,"scheduling":{"placement":{"constraints":[{"fieldName":"a","operator":"LIKE"}]}}`),
			"/scheduling/placement/constraints(0)", "LIKE and UNLIKE require a non-empty, regular expression value"},
		{pod(``, `,"networks":[{"mode":"host"},{"mode":"container/bridge"}]`), "/networks",
			"May specify a single host network, single bridge network, or else 1-to-n container networks"},
		{pod(`,"volumeMounts":[{"name":"v","mountPath":"m"}]`, podVolume+`,"scheduling":{"upgrade":{}}`),
			"/upgrade/maximumOverCapacity", "got 1.0, expected 0.0"},
		{pod(`,"environment":{"A":"${STADION_MEMBER}"}`, ``), "/containers/c1/environment/A",
			"STADION_MEMBER is set only in apps; use an app with a persistent volume or remove the variable"},
		{`{"id":"/a/restart","containers":[{"name":"c","resources":{"cpus":1,"mem":1}}]}`, "/id",
			"must not end with any of the following reserved keywords: restart, tasks, versions, ., .."},
	} {
		_, err := allFeatures().CreatePod([]byte(c.body), newTree())
		if msg, d := details(err); msg != core.ValidationFailedMessage || !d.contains(c.path, c.text) {
			t.Errorf("%s:\n got %s %v\nwant %s %s", c.body, msg, d, c.path, c.text)
		}
	}
}

func TestPodSchemaErrors(t *testing.T) {
	for _, c := range []struct{ body, path, key string }{
		{`{"id":"/p","containers":[]}`, "/containers", errMinLength},
		{`{"id":"/p"}`, "/containers", "'containers' is undefined on object: {\"id\":\"/p\"}"},
		{pod(`,"environment":{"9x":"y"}`, ``), "/containers(0)/environment/9x", errPattern},
		{pod(``, `,"environment":{"a-b":"y"}`), "/environment/a-b", errPattern},
		{pod(``, `,"scaling":{"kind":"auto"}`), "/scaling", errString},
		{pod(``, `,"scaling":{"kind":"FIXED"}`), "/scaling", errString},
		{pod(``, `,"scaling":{"kind":"fixed","instances":1.5}`), "/scaling/instances", errInt},
		{pod(``, `,"executorResources":{"mem":31}`), "/executorResources/mem", errMin},
		{pod(``, `,"executorResources":{"disk":9}`), "/executorResources/disk", errMin},
		{pod(`,"endpoints":[{"name":"e","containerPort":0}]`, ``), "/containers(0)/endpoints(0)/containerPort", errMin},
		{pod(`,"endpoints":[{"name":"e","protocol":[]}]`, ``), "/containers(0)/endpoints(0)/protocol", errMinLength},
		{pod(`,"image":{"id":"x"}`, ``), "/containers(0)/image/kind", `'kind' is undefined on object: {"id":"x"}`},
		{`{"id":"/p","containers":[{"name":"C","resources":{"cpus":1,"mem":1}}]}`, "/containers(0)/name", errPattern},
		{pod(`,"check":{"exec":{}}`, ``), "/containers(0)/check/exec/command", errMissing},
	} {
		_, err := (&Config{}).CreatePod([]byte(c.body), newTree())
		if msg, d := details(err); msg != msgInvalidJSON || !d.contains(c.path, c.key) {
			t.Errorf("%s: got %s %v, want %s %s", c.body, msg, d, c.path, c.key)
		}
	}
	p, err := (&Config{}).CreatePod([]byte(pod(``, `,"scaling":{"kind":"fixed"}`)), newTree())
	if err != nil || p.Scaling.Instances != 1 || p.Scaling.Kind != "fixed" {
		t.Errorf("CreatePod = %v, %v; want fixed scaling with 1 instance", p, err)
	}
}

// TestResidentPodChanges checks the update rules for pods with persistent volumes.
func TestResidentPodChanges(t *testing.T) {
	resident := func(resources, hostPort, size string) string {
		return `{"id":"/g/p","role":"dev","containers":[{"name":"c1","resources":` + resources +
			`,"endpoints":[{"name":"e","hostPort":` + hostPort +
			`}],"volumeMounts":[{"name":"v","mountPath":"m"}]}],"volumes":[{"name":"v","persistent":{"size":` + size +
			`}}]}`
	}
	const same = `{"cpus":1,"mem":64}`
	for _, x := range []struct{ body, text string }{
		{resident(same, "31000", "10"), ""},
		{resident(same, "31000", "11"), "persistent volumes cannot be updated"},
		{resident(same, "31001", "10"), "host ports cannot be updated if a pod has persistent volumes"},
		{resident(`{"cpus":1,"mem":64,"disk":1}`, "31000", "10"),
			"disk cannot be updated if a pod has persistent volumes"},
		{resident(`{"cpus":1,"mem":64,"gpus":1}`, "31000", "10"),
			"gpus cannot be updated if a pod has persistent volumes"},
	} {
		c, tree := &Config{MesosRole: "dev"}, newTree()
		first, err := c.CreatePod([]byte(resident(same, "31000", "10")), tree)
		if err != nil {
			t.Fatal(err)
		}
		tree.apply(c.SpecChange(tree, first))
		p, err := c.PutPod("/g/p", []byte(x.body), tree)
		if err != nil {
			t.Fatal(err)
		}
		err = validate(tree, c.SpecChange(tree, p))
		if _, d := details(err); x.text == "" && err != nil || x.text != "" && !d.contains("/pod(0)", x.text) {
			t.Errorf("%s: got %v, want %s", x.body, err, x.text)
		}
	}
}

func TestPodsShareTheNamesOfTheTree(t *testing.T) {
	c := &Config{}
	tree := treeWith(t, c, `{"id":"/p","cmd":"run"}`, `{"id":"/g/a","cmd":"run"}`)
	for _, x := range []struct{ id, text string }{
		{"/p", "Applications and Pods may not share the same id"},
		{"/g", "Groups and Pods may not have the same identifier."},
	} {
		p, err := c.CreatePod([]byte(strings.Replace(pod(``, ``), `"/p"`, `"`+x.id+`"`, 1)), tree)
		if err != nil {
			t.Fatal(err)
		}
		if _, d := details(validate(tree, c.SpecChange(tree, p))); !d.contains("/", x.text) {
			t.Errorf("%s: violations = %v, want the message of the case at /", x.id, d)
		}
	}
	p, err := c.CreatePod([]byte(strings.Replace(pod(``, ``), `"/p"`, `"/q"`, 1)), tree)
	if err != nil {
		t.Fatal(err)
	}
	tree.apply(c.SpecChange(tree, p))
	_, err = c.CreatePod([]byte(strings.Replace(pod(``, ``), `"/p"`, `"/q"`, 1)), tree)
	var e *core.Error
	if !errors.As(err, &e) || e.Kind != core.Conflict || e.Message != "A pod with id [/q] already exists." ||
		e.Deployments != nil {
		t.Error(err)
	}
}
