// Package spectest provides the definitions that the tests of the Kubernetes packages share.
package spectest

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"stadion/core"
)

// ParseWithDefaults is like Parse, but also sets the defaults of the fields that the export would list.
func ParseWithDefaults(t *testing.T, text []byte) core.RunSpec {
	t.Helper()
	spec := Parse(t, text)
	switch s := spec.(type) {
	case *core.App:
		s.BackoffSeconds = 1
		s.BackoffFactor = 1.15
		s.MaxLaunchDelaySeconds = 300
		s.KillSelection = "YOUNGEST_FIRST"
	case *core.Pod:
		s.Scheduling.Backoff = core.PodBackoff{Backoff: 1, BackoffFactor: 1.15, MaxLaunchDelay: 300}
		s.Scheduling.KillSelection = "YOUNGEST_FIRST"
		s.ExecutorResources = core.ExecutorResources{CPUs: 0.1, Mem: 32, Disk: 10}
	}
	return spec
}

// Network is the network mode of an app from DockerApp.
type Network string

// An app requires the port 8080 on the host network, and maps the port 80 on the bridge.
const (
	Host   Network = "host"
	Bridge Network = "container/bridge"
)

// DockerApp returns an app with a Docker container on a network.
func DockerApp(t *testing.T, network Network, parameters ...core.Parameter) core.RunSpec {
	t.Helper()
	definition := `{"cmd":"x","networks":[{"mode":"host"}],"portDefinitions":[{"port":8080}],"requirePorts":true,
		"container":{"type":"DOCKER","volumes":[],"docker":{"image":"a"}}}`
	if network == Bridge {
		definition = `{"cmd":"x","networks":[{"mode":"container/bridge"}],
			"container":{"type":"DOCKER","volumes":[],"docker":{"image":"a"},"portMappings":[{"containerPort":80,"hostPort":0}]}}`
	}

	app := Parse(t, []byte(definition)).(*core.App)
	app.Container.Docker.Parameters = parameters
	return app
}

// Patches is a file of pod patches for the root and the group /prod.
const Patches = `
/:
  metadata: {labels: {cost-center: shared, tier: all}}
  spec:
    imagePullSecrets: [{name: mirror}]
/prod:
  metadata: {labels: {cost-center: prod}}
  spec:
    serviceAccountName: prod
    securityContext: {fsGroup: 2000}
    tolerations: [{key: dedicated, value: prod, effect: NoSchedule}]
    volumes: [{name: certificates, emptyDir: {}}]
    initContainers:
    - {name: "*", securityContext: {readOnlyRootFilesystem: true}}
    - {name: certificates, image: vault, resources: {limits: {cpu: "2"}}}
    - {name: proxy, image: envoy, restartPolicy: Always, resources: {requests: {cpu: 100m, memory: 64Mi}}}
    containers:
    - {name: logs, image: vector, resources: {requests: {cpu: 200m}}}
    - name: "*"
      securityContext: {runAsUser: 2000}
      volumeMounts: [{name: certificates, mountPath: /certificates}]
`

// FetchingApp is a definition whose pod has an init container.
const FetchingApp = `{"cmd":"x","user":"web","networks":[{"mode":"host"}],"labels":{"cost-center":"free"},
	"fetch":[{"uri":"http://files/a"}]}`

// Update is the flag that makes tests write their golden files.
var Update = flag.Bool("update", false, "regenerate the golden pods")

// Parse parses an app, or a pod if it has containers, and fills in defaults.
func Parse(t testing.TB, text []byte) core.RunSpec {
	t.Helper()
	var spec core.RunSpec = &core.App{
		ID:        "/prod/shop",
		Role:      "web",
		Instances: 1,
		Version:   1_700_000_000_000,
		CPUs:      1,
		Mem:       128,
	}
	if bytes.Contains(text, []byte(`"containers"`)) {
		spec = &core.Pod{
			ID:      "/prod/shop",
			Role:    "web",
			Version: 1_700_000_000_000,
			Scaling: core.PodScaling{Kind: "fixed", Instances: 1},
		}
	}

	if err := json.Unmarshal(text, spec); err != nil {
		t.Fatalf("definition %s: %v", text, err)
	}
	return spec
}

// DockerAppWith returns a Docker app with the given top-level fields and Docker parameters.
func DockerAppWith(t *testing.T, fields, parameters string) core.RunSpec {
	t.Helper()
	return ParseWithDefaults(t, []byte(`{`+fields+`,"networks":[{"mode":"host"}],
		"container":{"type":"DOCKER","volumes":[],"docker":{"image":"a","parameters":[`+parameters+`]}}}`))
}

// WriteFile writes a temporary file and returns its path.
func WriteFile(t *testing.T, contents string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "patches.yaml")
	err := os.WriteFile(file, []byte(contents), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	return file
}
