package definitions

import (
	"reflect"
	"strings"
	"testing"

	"stadion/core"
)

// allFeatures returns a Config with every feature enabled.
func allFeatures() *Config {
	return &Config{MesosRole: "dev", Features: map[string]bool{FeatureSecrets: true, FeatureExternalVolumes: true,
		FeatureGPUs: true}}
}

// app returns a minimal app definition with the given extra fields.
func app(fields string) string { return `{"id":"/a","cmd":"run",` + fields + `}` }

const (
	persistentVolume = `"container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":10}}]}`
	twoNetworks      = `"networks":[{"mode":"container","name":"1"},{"mode":"container","name":"2"}]`
)

// TestRuleMessages checks the path and message of each validation rule for apps that the fixtures do not cover.
func TestRuleMessages(t *testing.T) {
	for _, c := range []struct{ body, path, text string }{
		{app(`"ports":[1],"portDefinitions":[]`), "/", "cannot specify both ports and port definitions"},
		{app(`"portDefinitions":[{"port":1}],"ipAddress":{}`), "/", "cannot specify both an IP address and port"},
		{app(`"container":{"type":"MESOS","portMappings":[{}]},"ipAddress":{"discovery":{"ports":[{"name":"h"}]}}`),
			"/ipAddress/discovery/ports", "container.portMappings and ipAddress.discovery.ports must not both be set"},
		{app(`"container":{"docker":{"image":"x"}},"ipAddress":{"discovery":{}}`), "/ipAddress",
			"ipAddress/discovery is not allowed for Docker containers"},
		{`{"id":"/a/tasks","cmd":"run"}`, "/id",
			"must not end with any of the following reserved keywords: restart, tasks, versions, ., .."},
		{`{"id":"/` + strings.Repeat("a", maxIDLength) + `","cmd":"run"}`, "/id",
			"has 2049 characters, more than the allowed 2048"},
		{`{"id":"/a/versions","cmd":"run"}`, "/id",
			"must not end with any of the following reserved keywords: restart, tasks, versions, ., .."},
		{`{"id":"/a","container":{"type":"MESOS"}}`, "/",
			"AppDefinition must either contain one of 'cmd' or 'args', and/or a 'container'."},
		{`{"id":"/a","args":[]}`, "/", "AppDefinition must either contain one of 'cmd' or 'args', and/or a 'container'."},
		{app(`"networks":[{"mode":"host","labels":{"a":"b"}}]`), "/networks",
			"Host networks may not have names or labels"},
		{app(`"networks":[{"mode":"host"},{"mode":"host"}]`), "/networks",
			"May specify a single host network, single bridge network, or else 1-to-n container networks"},
		{app(`"networks":[{"mode":"container/bridge"},{"mode":"container/bridge"}]`), "/networks",
			"May specify a single host network, single bridge network, or else 1-to-n container networks"},
		{app(`"networks":[{"mode":"container","name":"n"},{"mode":"container","name":"n"}]`), "/networks",
			"Duplicate networks are not allowed"},
		{app(`"networks":[{"mode":"container"}]`), "/networks",
			"Network name must be specified when container network is selected."},
		{app(twoNetworks + `,"container":{"type":"MESOS","portMappings":[{"networkNames":["3"]}]}`),
			"/container/portMappings(0)/networkNames(0)", "is not one of (1,2)"},
		{app(`"healthChecks":[{"protocol":"TCP","ipProtocol":"IPv6"}]`), "/healthChecks(0)",
			"IPv6 can only be used for container type DOCKER and Mesos http/https/tcp health checks"},
		{app(`"portDefinitions":[{"port":1},{"port":2}],"healthChecks":[{"protocol":"MESOS_TCP","portIndex":2}]`),
			"/healthChecks(0)", msgPortIndex},
		{app(`"healthChecks":[{"command":{"value":"true"}}]`), "/healthChecks(0)",
			"illegal protocol HTTP specified with command"},
		{app(`"healthChecks":[{"protocol":"COMMAND"}]`), "/healthChecks(0)",
			"illegal protocol COMMAND for non-command health check"},
		{app(`"check":{}`), "/check", "a check must have exactly one of exec, http and tcp"},
		{app(`"check":{"tcp":{},"http":{}}`), "/check", "a check must have exactly one of exec, http and tcp"},
		{app(`"check":{"http":{"scheme":"HTTPS"}}`), "/check/http/scheme", "a check must use the scheme HTTP"},
		{app(`"check":{"tcp":{"portIndex":1}}`), "/check/get",
			"check port index must address an element of the ports array or container port mappings."},
		{app(`"readinessChecks":[{"portName":"default"},{"portName":"default"}]`), "/readinessChecks/size",
			"got 2, expected 1 or less"},
		{app(`"readinessChecks":[{"portName":"default","intervalSeconds":10}]`), "/readinessChecks(0)/timeoutSeconds",
			"got 10, expected less than 10"},
		{app(`"readinessChecks":[{}]`), "/readinessChecks(0)/portName",
			"No port definition reference for portName http-api"},
		{app(`"labels":{"MARATHON_SINGLE_INSTANCE_APP":"true"},"instances":2`), "/",
			"Single instance app may only have one instance"},
		{app(`"labels":{"MARATHON_SINGLE_INSTANCE_APP":"true"}`), "/upgradeStrategy/maximumOverCapacity",
			"got 1.0, expected 0.0"},
		{app(`"labels":{"MARATHON_SINGLE_INSTANCE_APP":"true"}`), "/upgradeStrategy/minimumHealthCapacity",
			"got 1.0, expected 0.0"},
		{app(`"labels":{"DCOS_MIGRATION_API_VERSION":"v1"}`), "/",
			"DCOS_PACKAGE_FRAMEWORK_NAME and DCOS_MIGRATION_API_PATH must be defined when using DCOS_MIGRATION_API_VERSION"},
		{app(persistentVolume + `,"upgradeStrategy":{"maximumOverCapacity":1,"minimumHealthCapacity":1}`),
			"/upgradeStrategy/maximumOverCapacity", "got 1.0, expected 0.0"},
		{app(`"container":{"type":"MESOS","volumes":[{"containerPath":"/data","mode":"RW","persistent":{"size":10}}]}`), "/container/volumes(0)/containerPath", `value must not contain "/"`},
		{app(`"container":{"type":"MESOS","volumes":[{"containerPath":"..","mode":"RW","persistent":{"size":10}}]}`),
			"/container/volumes(0)/containerPath", "can not be one of (.,..)"},
		{app(`"container":{"type":"MESOS","volumes":[{"containerPath":"d","mode":"RW","persistent":{"size":10,"constraints":[["path","LIKE","x"]]}}]}`),
			"/container/volumes(0)/persistent", "Constraints on root volumes are not supported"},
		{app(`"container":{"type":"MESOS","volumes":[{"containerPath":"d","mode":"RW","persistent":{"size":10,"type":"mount","constraints":[["path"]]}}]}`),
			"/container/volumes(0)/persistent/constraints", "Unsupported constraint path"},
		{app(`"container":{"type":"MESOS","volumes":[{"containerPath":"d","mode":"RW","persistent":{"size":10,"maxSize":20}}]}`), "/container/volumes(0)/persistent", "Only mount volumes can have maxSize"},
		{app(`"container":{"type":"MESOS","volumes":[{"containerPath":"d","mode":"RW","persistent":{"type":"mount","size":10,"maxSize":10}}]}`), "/container/volumes(0)/persistent", "Max size must be larger than size"},
		{app(`"instances":2,"container":{"type":"MESOS","volumes":[` + dvdi("v") + `]}`), "/",
			"Number of instances is limited to 1 when declaring DVDI volumes in app [/a]"},
		{app(`"container":{"type":"MESOS","volumes":[` + dvdi("v") + `,` + dvdi("v") + `]}`), "/container/volumes",
			"Volume names must be unique"},
		{`{"id":"/a","container":{"docker":{"image":"x"},"volumes":[{"containerPath":"d","mode":"RW","external":{"name":"v","provider":"dvdi","options":{"dvdi/driver":"d","o":"p"}}}]}}`,
			"/container/volumes(0)/external/options", "must only contain dvdi/driver"},
		{app(`"acceptedResourceRoles":["*","other"]`), "/acceptedResourceRoles",
			"acceptedResourceRoles can only contain * and dev"},
		{app(`"acceptedResourceRoles":[""]`), "/acceptedResourceRoles", `A role name must not be "".`},
		{app(`"acceptedResourceRoles":["-x"]`), "/acceptedResourceRoles", "A role name must not start with a '-'."},
		{app(`"acceptedResourceRoles":["a b"]`), "/acceptedResourceRoles(1)",
			`A role name must not include a space (\x20) character.`},
		{`{"id":"/g/a","cmd":"run","role":"x"}`, "/role", "got x, expected one of: [dev, g]"},
		{app(`"constraints":[["a","CLUSTER"],["hostname"]]`), "/constraints", msgConstraintLength},
		{app(`"constraints":[["a","unique"]]`), "/constraints",
			"illegal constraint specification: operator unique must be written in upper case"},
		{app(`"constraints":[["a","LIKE","("]]`), "/constraints", core.ErrInvalidPattern.Error()},
		// Go accepts these two patterns, but Java does not.
		{app(`"constraints":[["a","LIKE","a{"]]`), "/constraints", core.ErrInvalidPattern.Error()},
		{app(`"constraints":[["a","LIKE","(?P<n>a)"]]`), "/constraints", core.ErrInvalidPattern.Error()},
		{app(`"constraints":[["a","IS","[1-2]"]]`), "/constraints",
			"IS only supports Mesos text and float values (see http://mesos.apache.org/documentation/latest/attributes-resources/)"},
		{app(`"constraints":[["a","MAX_PER","x"]]`), "/constraints", "MAX_PER requires an integer value"},
	} {
		_, err := allFeatures().CreateApp([]byte(c.body), newTree())
		if msg, d := details(err); msg != core.ValidationFailedMessage || !d.contains(c.path, c.text) {
			t.Errorf("%s:\n got %s %v\nwant %s %s", c.body, msg, d, c.path, c.text)
		}
	}
}

func dvdi(name string) string {
	return `{"containerPath":"d","mode":"RW","external":{"name":"` + name +
		`","provider":"dvdi","options":{"dvdi/driver":"d"}}}`
}

func TestFeatureMessages(t *testing.T) {
	for _, c := range []struct{ body, path, text string }{
		{app(`"container":{"type":"MESOS","volumes":[` + dvdi("v") + `]}`), "/container/volumes(0)",
			featureMessage(FeatureExternalVolumes)},
		{app(`"secrets":{"s":{"source":"x"}}`), "/secrets", featureMessage(FeatureSecrets)},
		{app(`"env":{"A":{"secret":"s"}}`), "/env",
			"use of secret-references in the environment requires the secrets feature to be enabled"},
		{app(`"secrets":{"s":{"source":"x"}},"container":{"type":"MESOS","volumes":[{"containerPath":"p","secret":"s"}]}`), "/container/secretVolumes(container)", featureMessage(FeatureSecrets)},
	} {
		_, err := (&Config{}).CreateApp([]byte(c.body), newTree())
		if msg, d := details(err); msg != core.ValidationFailedMessage || !d.contains(c.path, c.text) {
			t.Errorf("%s: got %s %v, want %s %s", c.body, msg, d, c.path, c.text)
		}
	}
}

// TestValidationStopsAtFirstFailedStage checks that a violation of the request rules hides those of the later stages.
func TestValidationStopsAtFirstFailedStage(t *testing.T) {
	_, err := (&Config{}).CreateApp([]byte(`{"id":"/a","cmd":"x","check":{}}`), newTree())
	if _, d := details(err); !d.contains("/", "must not be an empty string") || violations(d).Has("/check") {
		t.Errorf("violations = %v, want \"must not be an empty string\" at / and none at /check", d)
	}
}

// TestGroupedByPath checks that all messages for one path share one entry.
func TestGroupedByPath(t *testing.T) {
	_, err := (&Config{}).CreateApp([]byte(`{"id":"/a","gpus":1,"container":{"docker":{"image":"x"}}}`), newTree())
	if _, d := details(err); len(d) != 1 || len(d[0].Errors) != 2 {
		t.Errorf("violations = %v, want one path with 2 errors", d)
	}
}

// TestDefinitionSize checks that a definition too large for one stored value is rejected (D-38).
func TestDefinitionSize(t *testing.T) {
	c := &Config{MaxDefinitionBytes: 2000}
	if _, err := c.CreateApp([]byte(app(`"labels":{"l":"`+strings.Repeat("x", 1000)+`"}`)), newTree()); err != nil {
		t.Error(err)
	}
	_, err := c.CreateApp([]byte(app(`"labels":{"l":"`+strings.Repeat("x", 3000)+`"}`)), newTree())
	if _, d := details(err); len(d) != 1 || !strings.Contains(d[0].Errors[0], "bytes, more than the allowed 2000") {
		t.Errorf("error = %v, want one violation of the limit of 2000 bytes", err)
	}
	mappings := strings.Repeat("{},", 30) + "{}"
	_, err = c.CreateApp([]byte(app(`"networks":[{"mode":"container/bridge"}],"container":{"type":"MESOS","portMappings":[`+mappings+`]}`)), newTree())
	if msg, _ := details(err); msg != core.ValidationFailedMessage {
		t.Errorf("short body, long definition: %v", err)
	}
}

func TestFieldSetHoldsAllFields(t *testing.T) {
	if n := reflect.TypeFor[core.App]().NumField(); n > 64 {
		t.Errorf("%d fields, fieldSet has 64 bits", n)
	}
}

func TestEnforcedDefaults(t *testing.T) {
	yes, no := true, false
	for _, c := range []struct {
		id      core.PathID
		group   *bool // enforceRole of /g; nil: no such group
		flag    bool
		want    string
		allowed []string
	}{
		{"/a", nil, true, "dev", []string{"dev"}},
		{"/g/a", nil, false, "dev", []string{"dev", "g"}},
		{"/g/a", nil, true, "g", []string{"g"}},
		{"/g/x/a", &yes, false, "g", []string{"g"}},
		{"/g/x/a", &no, true, "dev", []string{"dev", "g"}},
	} {
		tree := newTree()
		if c.group != nil {
			tree.groups["/g"] = core.Group{ID: "/g", EnforceRole: c.group}
		}
		r := (&Config{MesosRole: "dev", NewGroupEnforceRole: c.flag}).rolesFor(c.id, tree, nil)
		if r.defaultRole != c.want || strings.Join(r.allowed, ",") != strings.Join(c.allowed, ",") {
			t.Errorf("case %+v: roles = %+v, want the fallback and allowed roles of the case", c, r)
		}
	}
}
