package translate

import (
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/spectest"
)

// K-09, K-10: all unsupported features are reported together, each with its field and a remedy.
func TestUnsupported(t *testing.T) {
	poor := func(c *Options) { c.DefaultImage, c.HelperImage, c.ImagePullSecrets, c.Users = "", "", nil, nil }
	for name, c := range map[string]struct {
		change     func(*Options)
		definition string
		want       []string
	}{
		"nothing": {nil, `{"cmd":"x","networks":[{"mode":"host"}]}`, nil},
		"an app that fits only one agent": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"constraints":[["hostname","LIKE","a"]],
			"acceptedResourceRoles":["b"],"requirePorts":true,"portDefinitions":[{"port":80}]}`, nil},
		"K-35 a port in the range of Services": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"requirePorts":true,
			"portDefinitions":[{"port":31000}]}`, nil},
		"K-09 no image": {poor, `{"cmd":"x","networks":[{"mode":"host"}]}`,
			[]string{`container.docker.image: an image is required on Kubernetes; specify one or set --kubernetes_default_image`}},
		"K-09 a bad image": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"container":{"type":"MESOS","volumes":[],"docker":{"image":"A b"}}}`,
			[]string{`container.docker.image: "A b" is not a valid image name: invalid reference format: repository name (library/A b) must be lowercase`}},
		"K-09 a user": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"user":"bob"}`,
			[]string{`user: bob has no known user ID; use a numeric ID or add the name to --kubernetes_users`}},
		"K-09 an executor": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"executor":"/bin/executor"}`,
			[]string{`executor: custom executors require Mesos; remove the field or run the app on Mesos`}},
		"K-09 parameters": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"container":{"type":"DOCKER","volumes":[],"docker":{"image":"a","parameters":[
			{"key":"link","value":"db"},{"key":"hostname","value":"a.b"},{"key":"add-host","value":"a:b"}]}}}`,
			[]string{`container.docker.parameters: add-host=a:b: "b" is not a valid IP address`,
				`container.docker.parameters: link: there is no Kubernetes equivalent; connect to the other app by its DNS name`}},
		"K-10 artifacts": {poor, `{"cmd":"x","networks":[{"mode":"host"}],"container":{"type":"DOCKER","volumes":[],"docker":{"image":"a"}},"fetch":[
			{"uri":"http://a/b"},{"uri":"/opt/a"},{"uri":"file:///opt/b"},{"uri":"s3://a/b"},{"uri":"file:///etc/docker.tar.gz"}]}`,
			[]string{`fetch: /opt/a is a local file; serve it over HTTP or add it to the image`,
				`fetch: fetching artifacts requires the Stadion image; set --kubernetes_image`,
				`fetch: file:///etc/docker.tar.gz holds registry credentials; store them in a Secret and add its name to --kubernetes_image_pull_secrets`,
				`fetch: file:///opt/b is a local file; serve it over HTTP or add it to the image`,
				`fetch: s3://a/b has an unsupported URL scheme; serve it over HTTP or HTTPS`}},
		"K-10 credentials": {poor, `{"cmd":"x","networks":[{"mode":"host"}],"secrets":{"login":{"source":"x"}},
			"container":{"type":"MESOS","volumes":[],"docker":{"image":"a","pullConfig":{"secret":"login"}}}}`,
			[]string{`container.docker.image: login holds registry credentials; store them in a Secret and add its name to --kubernetes_image_pull_secrets`}},
		"K-12 volumes": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"secrets":{"a":{"source":"vault:x"}},"env":{"A":{"secret":"a"}},"container":{"type":"MESOS","volumes":[
			{"containerPath":"/a","hostPath":"../a","mode":"RW"},{"containerPath":"b","secret":"a"},
			{"containerPath":"/c","mode":"RW","external":{"name":"My_Disk","provider":"dvdi","options":{"dvdi/driver":"rexray"}}}]}}`,
			[]string{`container.volumes: /a: host path ../a is outside the sandbox`,
				`secrets.a.source: "vault:x" does not refer to a Kubernetes Secret; use NAME/KEY or a path such as /shop/password`}},
		"a pod": {poor, `{"containers":[{"name":"a","resources":{"cpus":1,"mem":32},"exec":{"command":{"shell":"x"}}},
			{"name":"b","resources":{"cpus":1,"mem":32},"image":{"kind":"DOCKER","id":"b"},"user":"bob"}],"executorResources":{"cpus":0.1,"mem":32,"disk":10}}`,
			[]string{`containers.a.image: an image is required on Kubernetes; specify one or set --kubernetes_default_image`,
				`containers.b.user: bob has no known user ID; use a numeric ID or add the name to --kubernetes_users`}},
		"a pod without anything to run": {nil, `{"containers":[{"name":"a","resources":{"cpus":1,"mem":32}}],
			"executorResources":{"cpus":0.1,"mem":32,"disk":10}}`,
			[]string{`containers.a.exec: a container without an image needs a command`}},
		"K-12 a resident": {nil, `{"cmd":"x","networks":[{"mode":"host"}],"user":"bob","container":{"type":"MESOS","volumes":[
			{"containerPath":"a","mode":"RW","persistent":{"type":"mount","size":10,"profileName":"fast","constraints":[["path","LIKE","/x"]]}}]}}`,
			[]string{`user: bob has no known user ID; use a numeric ID or add the name to --kubernetes_users`}},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig()
			if c.change != nil {
				c.change(cfg)
			}
			if got := cfg.Unsupported(spectest.Parse(t, []byte(c.definition))).Strings(); !slices.Equal(got, c.want) {
				t.Errorf("got\n%q, expected\n%q", got, c.want)
			}
		})
	}
}

func TestMessageAboutJobNamesNoFieldOfApps(t *testing.T) {
	cfg := testConfig()
	cfg.DefaultImage = ""
	job := core.Job{Key: core.Metronome.Key("shop.report"), Task: &core.JobTask{Cmd: new("true")}}
	want := []string{"image: an image is required on Kubernetes; specify one or set --kubernetes_default_image"}
	if got := cfg.Unsupported(job.Apps()[0]).Strings(); !slices.Equal(got, want) {
		t.Errorf("Unsupported() = %q, want %q", got, want)
	}
}

func TestMessagesHideCredentials(t *testing.T) {
	spec := spectest.Parse(t, []byte(`{"networks":[{"mode":"host"}],"fetch":[{"uri":"s3://key:hunter1@bucket/a?sig=hunter2"},
		{"uri":"https://me:hunter3@host/docker.tar.gz"}],"container":{"type":"DOCKER","volumes":[],"docker":{
		"image":"me:hunter4@registry/a","parameters":[{"key":"mount","value":"src=v,dst=/v,volume-opt=password=hunter5"}]}}}`))
	cfg := testConfig()
	messages := strings.Join(slices.Concat(cfg.Unsupported(spec).Strings(), cfg.Warnings(spec).Strings()), "\n")
	if strings.Contains(messages, "hunter") || !strings.Contains(messages, "@bucket/a") {
		t.Errorf("Unsupported() and Warnings() =\n%s\nwant the URL of the bucket and no credentials", messages)
	}
}

func TestLimitationsAreValues(t *testing.T) {
	spec := spectest.DockerAppWith(t, `"networks":[{"mode":"host"}]`,
		`{"key":"workdir","value":"a; b"},{"key":"link","value":"db"},{"key":"publish","value":"80:80"}`)

	want := offers.Limitations{
		{Field: parametersField, Reason: "link: there is no Kubernetes equivalent", Remedy: "connect to the other app by its DNS name"},
		{Field: parametersField, Reason: "workdir=a; b: the directory must be an absolute path"},
	}
	if got := testConfig().Unsupported(spec); !slices.Equal(got, want) {
		t.Errorf("Unsupported() = %#v, want %#v", got, want)
	}
	if got := testConfig().Warnings(spec); len(got) != 1 || got[0].Kind != offers.IgnoredByDockerToo {
		t.Errorf("Warnings() = %#v, want one about a setting that Docker ignores too", got)
	}
}
