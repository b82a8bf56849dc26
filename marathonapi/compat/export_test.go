package compat

import (
	"testing"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/definitions"
)

// Marathon 1.4 rejects its own responses: "uris" next to "fetch", "version" next to other fields, and the empty
// protocol list of an endpoint.
func TestDefinitionOmitsWhatMarathon14Rejects(t *testing.T) {
	config, tree := &definitions.Config{}, &state.New().View
	app, err := config.CreateApp([]byte(`{"id":"/a","fetch":[{"uri":"http://h/f"}],"container":{"docker":{"image":"i"},
		"portMappings":[{"containerPort":80}]},"networks":[{"mode":"container","name":"n"}]}`), tree)
	if err != nil {
		t.Fatal(err)
	}
	pod, err := config.CreatePod([]byte(`{"id":"/p","containers":[{"name":"c","resources":{"cpus":1,"mem":1},
		"exec":{"command":{"shell":"run"}},"endpoints":[{"name":"e"}]}]}`), tree)
	if err != nil {
		t.Fatal(err)
	}
	for spec, fields := range map[core.RunSpec]map[string]string{
		app: {"fetch.0.uri": "http://h/f", "container.docker.network": "USER", "ipAddress.networkName": "n",
			"container.docker.portMappings.0.containerPort": "80",
			"uris": "", "version": "", "role": "", "networks": "", "portDefinitions": "", "ipAddress.discovery": ""},
		pod: {"containers.0.endpoints.0.name": "e", "containers.0.endpoints.0.protocol": "",
			"version": "", "role": ""},
	} {
		body := Definition(spec, core.Compat1_4)
		for path, want := range fields {
			if got := gjson.GetBytes(body, path).String(); got != want {
				t.Errorf("%s = %q, want %q in %s", path, got, want, body)
			}
		}
	}
}
