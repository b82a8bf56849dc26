package kubernetes

import (
	"slices"
	"testing"
)

// K-09, K-10: all unsupported features are reported together, each with its field and a remedy.
func TestUnsupported(t *testing.T) {
	poor := func(c *Config) { c.DefaultImage, c.HelperImage, c.ImagePullSecrets, c.Users = "", "", nil, nil }
	for name, c := range map[string]struct {
		change     func(*Config)
		definition string
		want       []string
	}{
		"nothing": {nil, `{"cmd":"x","networks":[{"mode":"host"}]}`, nil},
		"an app that fits only one agent": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"constraints":[["hostname","LIKE","a"]],
			"acceptedResourceRoles":["b"],"requirePorts":true,"portDefinitions":[{"port":80}]}`, nil},
		"K-08 a port of Services": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"requirePorts":true,"portDefinitions":[{"port":31000}]}`,
			[]string{`portDefinitions: host ports above 29999 belong to the Services of the cluster: give another one than 31000`}},
		"K-08 a port of Services, mapped": {nil, `{"cmd":"x","networks":[{"mode":"container/bridge"}],"container":{"type":"MESOS","volumes":[],
			"portMappings":[{"containerPort":80,"hostPort":31000}]}}`,
			[]string{`container.portMappings: host ports above 29999 belong to the Services of the cluster: give another one than 31000`}},
		"K-09 no image": {poor, `{"cmd":"x","networks":[{"mode":"host"}]}`,
			[]string{`container.docker.image: Kubernetes runs nothing without an image: name one, or set --kubernetes_default_image`}},
		"K-09 a bad image": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"container":{"type":"MESOS","volumes":[],"docker":{"image":"A b"}}}`,
			[]string{`container.docker.image: "A b" is no name of an image: invalid reference format: repository name (library/A b) must be lowercase`}},
		"K-09 a user": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"user":"bob"}`,
			[]string{`user: bob has no number here: give that of the user, or add the name to --kubernetes_users`}},
		"K-09 an executor": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"executor":"/bin/executor"}`,
			[]string{`executor: Kubernetes has no executors: leave it out, or keep the app on Mesos`}},
		"K-09 parameters": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"container":{"type":"DOCKER","volumes":[],"docker":{"image":"a","parameters":[
			{"key":"ulimit","value":"nofile=9"},{"key":"hostname","value":"a.b"},{"key":"add-host","value":"a:host-gateway"}]}}}`,
			[]string{`container.docker.parameters: add-host=a:host-gateway: "host-gateway" is no address`,
				`container.docker.parameters: hostname=a.b: must not contain dots`,
				`container.docker.parameters: ulimit has no counterpart in Kubernetes: leave it out, or keep the app on Mesos`}},
		"K-10 artifacts": {poor, `{"cmd":"x","networks":[{"mode":"host"}],"container":{"type":"DOCKER","volumes":[],"docker":{"image":"a"}},"fetch":[
			{"uri":"http://a/b"},{"uri":"/opt/a"},{"uri":"file:///opt/b"},{"uri":"s3://a/b"},{"uri":"file:///etc/docker.tar.gz"}]}`,
			[]string{`fetch: /opt/a lies on no node of Kubernetes: serve it by HTTP, or put it into the image`,
				`fetch: Stadion's own image fetches artifacts: set --kubernetes_image`,
				`fetch: file:///etc/docker.tar.gz has credentials of a registry: make a secret of them and name it in --kubernetes_image_pull_secrets`,
				`fetch: file:///opt/b lies on no node of Kubernetes: serve it by HTTP, or put it into the image`,
				`fetch: s3://a/b cannot be fetched: serve it by HTTP`}},
		"K-10 credentials": {poor, `{"cmd":"x","networks":[{"mode":"host"}],"secrets":{"login":{"source":"x"}},
			"container":{"type":"MESOS","volumes":[],"docker":{"image":"a","pullConfig":{"secret":"login"}}}}`,
			[]string{`container.docker.image: login has credentials of a registry: make a secret of them and name it in --kubernetes_image_pull_secrets`}},
		"K-12 volumes": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"secrets":{"a":{"source":"x"}},"env":{"A":{"secret":"a"}},"container":{"type":"MESOS","volumes":[
			{"containerPath":"/a","hostPath":"../a","mode":"RW"},{"containerPath":"b","secret":"a"},
			{"containerPath":"/c","mode":"RW","external":{"name":"My_Disk","provider":"dvdi","options":{"dvdi/driver":"rexray"}}}]}}`,
			[]string{`container.volumes: /a: host path ../a leads out of the sandbox`,
				`container.volumes: /c: no PersistentVolumeClaim can be called "My_Disk": make one for the volume and name it`,
				`secrets.a.source: "x" is no secret of Kubernetes: write NAME/KEY`}},
		"a pod": {poor, `{"containers":[{"name":"a","resources":{"cpus":1,"mem":32},"exec":{"command":{"shell":"x"}}},
			{"name":"b","resources":{"cpus":1,"mem":32},"image":{"kind":"DOCKER","id":"b"},"user":"bob"}],"executorResources":{"cpus":0.1,"mem":32,"disk":10}}`,
			[]string{`containers.a.image: Kubernetes runs nothing without an image: name one, or set --kubernetes_default_image`,
				`containers.b.user: bob has no number here: give that of the user, or add the name to --kubernetes_users`}},
		"a pod without anything to run": {nil, `{"containers":[{"name":"a","resources":{"cpus":1,"mem":32}}],
			"executorResources":{"cpus":0.1,"mem":32,"disk":10}}`,
			[]string{`containers.a.exec: without an image of its own the container has nothing to run: give a command`}},
		"K-12 a resident": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"user":"bob","container":{"type":"MESOS","volumes":[
			{"containerPath":"a","mode":"RW","persistent":{"type":"mount","size":10,"profileName":"fast","constraints":[["path","LIKE","/x"]]}}]}}`,
			[]string{`user: bob has no number here: give that of the user, or add the name to --kubernetes_users`}},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig()
			if c.change != nil {
				c.change(cfg)
			}
			if got := cfg.Unsupported(definition(t, []byte(c.definition))); !slices.Equal(got, c.want) {
				t.Errorf("got\n%q, expected\n%q", got, c.want)
			}
		})
	}
}
