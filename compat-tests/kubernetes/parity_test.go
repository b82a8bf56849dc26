package kubernetes

import (
	"archive/tar"
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

//go:embed probe.sh
var probeScript string

const (
	probeCommand = `. "$MESOS_SANDBOX/probe.sh"`
	// customImage is busybox with the working directory /tmp and the user 1234.
	customImage = "custom"
)

// parityProbe is one kind of container.
type parityProbe struct {
	kind          string // app, pod or job
	containerType string // MESOS or DOCKER
	image, user   string
	isResident    bool
	want          map[string]string // the findings on Mesos that differ from mesosDefaults
}

// mesosDefaults holds the findings of the probe with --mesos_user nobody, according to the source of Mesos.
var mesosDefaults = map[string]string{"user": "65534:65534", "directory": "sandbox", "pid-1": "no",
	"file-plain": "65534:65534 644", "file-tool": "65534:65534 755", "file-private": "65534:65534 600",
	"writes-sandbox": "yes", "writes-shm": "yes", "reads-read-only": "yes", "writes-read-only": "no", "writes-persistent": "no",
	"main-sigterm": "yes", "child-sigterm": "yes", "exit": "7", "$PRICE": "$(HOME) $$5", "ready": "yes"}

var parityProbes = map[string]parityProbe{
	"command": {kind: "app", containerType: "MESOS"},
	"image":   {kind: "app", containerType: "MESOS", image: "busybox"},
	"custom":  {kind: "app", containerType: "MESOS", image: customImage, want: map[string]string{"directory": "/tmp"}},
	"user": {kind: "app", containerType: "MESOS", image: "busybox", user: "daemon", want: map[string]string{"user": "1:1",
		"file-plain": "1:1 644", "file-tool": "1:1 755", "file-private": "1:1 600"}},
	"resident": {kind: "app", containerType: "MESOS", image: "busybox", isResident: true,
		want: map[string]string{"writes-persistent": "yes"}},
	"docker": {kind: "app", containerType: "DOCKER", image: "busybox",
		want: map[string]string{"user": "0:0", "directory": "/", "pid-1": "yes", "child-sigterm": "no"}},
	"pod": {kind: "pod", containerType: "MESOS", image: "busybox"},
	"job": {kind: "job", containerType: "MESOS"},
}

// parityRun is a probe that runs on one engine.
type parityRun struct {
	parityProbe
	id, engine     string
	dir, artifacts string // the directory for reports, and the URL of the artifact server
}

// start deploys the probe. It returns the URL that shows the exit of the first task, and the URL that deletes the probe.
func (r parityRun) start(s *harness.Server) (status, remove string) {
	source, readOnly := r.dir+"-source", r.dir+"-read-only"
	env := object{"REPORT": filepath.Join(r.dir, r.id), "READ_ONLY": readOnly, "PRICE": mesosDefaults["$PRICE"]}
	fetch := []object{{"uri": r.artifacts + "/probe.sh"}, {"uri": r.artifacts + "/plain"},
		{"uri": r.artifacts + "/tool", "executable": true, "extract": false}, {"uri": r.artifacts + "/a.tar", "extract": true}}
	volumes := []object{{"hostPath": r.dir, "containerPath": r.dir, "mode": "RW"},
		{"hostPath": source, "containerPath": readOnly, "mode": "RO"}}
	id, labels := "/team/"+r.id, object{"STADION_ENGINE": r.engine}
	switch r.kind {
	case "job":
		placement := object{"constraints": []object{{"attribute": "@engine", "operator": "IS", "value": r.engine}}}
		s.Must("POST", "/v1/jobs", object{"id": r.id, "run": object{"cmd": probeCommand, "cpus": 0.01, "mem": 32, "disk": 0,
			"env": env, "artifacts": fetch, "volumes": volumes, "restart": object{"policy": "ON_FAILURE"},
			"taskKillGracePeriodSeconds": 60,
			"placement":                  placement}}, 201)
		s.Must("POST", "/v1/jobs/"+r.id+"/runs", nil, 201)
		return "/v2/jobs/metronome/" + r.id, "/v1/jobs/" + r.id + "?stopCurrentJobRuns=true"
	case "pod":
		s.Must("POST", "/v2/pods", object{"id": id, "labels": labels, "environment": env,
			"volumes": []object{{"name": "rw", "host": r.dir}, {"name": "ro", "host": source}},
			"containers": []object{{"name": "probe", "resources": object{"cpus": 0.01, "mem": 32}, "artifacts": fetch,
				"image": object{"kind": "DOCKER", "id": r.image}, "exec": object{"command": object{"shell": probeCommand}},
				"lifecycle": object{"killGracePeriodSeconds": 60}, "volumeMounts": []object{{"name": "rw", "mountPath": r.dir},
					{"name": "ro", "mountPath": readOnly, "readOnly": true}}}}}, 201)
		return "/v2/pods" + id + "::explain", "/v2/pods" + id + "?force=true"
	}
	if r.isResident {
		volumes = append(volumes, object{"containerPath": "data", "mode": "RW", "persistent": object{"size": 10}})
	}
	container := object{"type": r.containerType, "volumes": volumes}
	if r.image != "" {
		container["docker"] = object{"image": r.image}
	}
	app := object{"id": id, "role": "team", "labels": labels, "cmd": probeCommand, "cpus": 0.01, "mem": 32, "env": env,
		"fetch": fetch, "container": container, "taskKillGracePeriodSeconds": 60}
	if r.user != "" {
		app["user"] = r.user
	}
	s.Must("POST", "/v2/apps", app, 201)
	return "/v2/apps" + id + "/explain", "/v2/apps" + id + "?force=true"
}

// awaitFinding waits until the probe has reported a finding, and returns all findings. The name of the engine is removed
// from their values.
func (r parityRun) awaitFinding(t *testing.T, name string) map[string]string {
	t.Helper()
	findings := make(map[string]string)
	harness.Await(t, quietLimit, r.id+" reports "+name, func() (bool, string) {
		text, err := os.ReadFile(filepath.Join(r.dir, r.id))
		for line := range strings.Lines(string(text)) {
			name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
			if strings.HasPrefix(name, "$PORT_") { // each app has its own service port
				name = "$PORT_n"
			}
			findings[name] = strings.ReplaceAll(value, "on-"+r.engine, "")
		}
		return findings[name] != "", fmt.Sprint(string(text), err)
	})
	delete(findings, "$TINI_KILL_PROCESS_GROUP") // set by the emulator, but not by Mesos
	if r.kind == "job" {
		findings["$MARATHON_APP_ID"] = strings.TrimSuffix(findings["$MARATHON_APP_ID"], findings["$STADION_RUN_ID"])
	}
	return findings
}

// awaitExit returns the exit status of the probe's first task, as the API reports it.
func (r parityRun) awaitExit(t *testing.T, s *harness.Server, url string) string {
	t.Helper()
	var match [][]byte
	harness.Await(t, quietLimit, "the first task of "+r.id+" exits", func() (bool, string) {
		body := s.Do("GET", url, nil).Body
		match = regexp.MustCompile(`exited with status (\d+)`).FindSubmatch(body)
		return match != nil, string(body)
	})
	return string(match[1])
}

// serveArtifacts serves the files that the probes fetch, and returns the server's URL.
func serveArtifacts(t *testing.T) string {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	if err := errors.Join(w.WriteHeader(&tar.Header{Name: "private", Mode: 0o600}), w.Close()); err != nil {
		t.Fatal(err)
	}
	files := map[string]string{"/probe.sh": probeScript, "/a.tar": archive.String()}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write([]byte(files[r.URL.Path]))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// prepareParity creates the images, the host directories and the volume that the probes need. It returns the directory
// for their reports.
func prepareParity(t *testing.T) string {
	importBusybox(t)
	cluster, dir := os.Getenv("KUBERNETES_TESTS_DIR"), t.TempDir()
	t.Setenv("CONTAINERD_ADDRESS", cluster+"/run/containerd/containerd.sock") // the Docker daemon has its own /run
	importImage(t, "docker.io/library/fetcher:latest", harness.Binary(t), "stadion", "65532:65532")
	run(t, dir, "sh", "-ec", `docker import -c 'WORKDIR /tmp' -c 'USER 1234' -c 'ENV PATH=/bin' "$0/layer.tar" $1
		docker save $1 | ctr -n k8s.io images import -
		chmod 755 .. .; mkdir -m 777 reports reports-source reports-read-only; mkdir -m 755 volume; touch reports-source/marker
		echo "{apiVersion: v1, kind: PersistentVolume, metadata: {name: parity}, spec: {capacity: {storage: 1Gi},
			accessModes: [ReadWriteOnce], local: {path: $PWD/volume}, nodeAffinity: {required: {nodeSelectorTerms: [
			{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}}}" | tr -d '\t' | kubectl apply -f -`,
		cluster, customImage)
	t.Cleanup(func() { kubectl(t, "delete", "pv", "parity", "--wait=false") })
	return filepath.Join(dir, "reports")
}

// documentedVariables returns a pattern that matches the variables in the manual's table of differences.
func documentedVariables(t *testing.T) *regexp.Regexp {
	page, err := os.ReadFile("../../cmd/stadion/docs/reference-kubernetes.md")
	if err != nil {
		t.Fatal(err)
	}
	_, differences, _ := strings.Cut(string(page), "\n## Differences from Mesos\n")
	differences, _, _ = strings.Cut(differences, "\n## ")

	var names []string
	for _, row := range regexp.MustCompile("(?m)^\\| (`[A-Z][^|]*)").FindAllStringSubmatch(differences, -1) {
		names = append(names, strings.Fields(strings.NewReplacer("`", "", ",", "", "*", ".*").Replace(row[1]))...)
	}
	return regexp.MustCompile(`^\$(` + strings.Join(names, "|") + `)$`)
}

// K-37: each kind of container has the same user, working directory, variables, fetched files, volumes, signals and exit
// status on both engines. Only the variables that the manual lists may differ.
func TestTasksBehaveAlikeOnBothEngines(t *testing.T) {
	dir, artifacts, mayDiffer := prepareParity(t), serveArtifacts(t), documentedVariables(t)
	s := dev(t, "--mesos_user", "nobody", "--kubernetes_image", "fetcher")
	run(t, s.Dir, "chmod", "755", "data") // the user nobody must reach its sandbox
	type started struct {
		parityRun
		name, status, remove, exit string
	}
	var runs []*started
	for name, probe := range parityProbes {
		for _, engine := range []string{"mesos", "kubernetes"} {
			r := &started{parityRun: parityRun{probe, name + "-on-" + engine, engine, dir, artifacts}, name: name}
			r.status, r.remove = r.start(s)
			runs = append(runs, r)
		}
	}
	for _, r := range runs {
		r.exit = r.awaitExit(t, s, r.status)
		r.awaitFinding(t, "ready")
		s.Must("DELETE", r.remove, nil)
	}
	found := make(map[string]map[string]string)
	for _, r := range runs {
		got := r.awaitFinding(t, "main-sigterm")
		got["exit"], found[r.id] = r.exit, got
		want := maps.Clone(mesosDefaults)
		maps.Copy(want, r.want)
		for name := range want {
			if got[name] != want[name] {
				t.Errorf("%s: %s = %q, want %q", r.id, name, got[name], want[name])
			}
		}
	}
	for probe := range parityProbes {
		mesos, kubernetes := found[probe+"-on-mesos"], found[probe+"-on-kubernetes"]
		all := maps.Clone(mesos)
		maps.Copy(all, kubernetes)
		for name := range all {
			want, onMesos := mesos[name]
			got, onKubernetes := kubernetes[name]
			if isSame := onMesos == onKubernetes && (got == want || perTaskVariable.MatchString(name)); !isSame &&
				!mayDiffer.MatchString(name) {
				t.Errorf("%s: %s = %q on Kubernetes, want %q as on Mesos", probe, name, got, want)
			}
		}
	}
}

// perTaskVariable matches the variables whose values differ between any two tasks. Both engines must set them.
var perTaskVariable = regexp.MustCompile(`^\$(HOST|PORT.*|MESOS_(TASK_ID|CONTAINER_NAME)|MARATHON_APP_VERSION|` +
	`MARATHON_APP_LABEL_STADION_ENGINE|STADION_(RUN_ID|SCHEDULED_AT))$`)
