package kubernetes

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// createVolumes creates n persistent volumes, because this cluster has no provisioner.
// Like a new file system, each contains lost+found.
func createVolumes(t *testing.T, n int) (dir string) {
	t.Helper()
	// Pods may still write when the test ends, so the directory is removed with the cluster.
	dir, err := os.MkdirTemp(os.Getenv("KUBERNETES_TESTS_DIR"), "volumes")
	if err != nil {
		t.Fatal(err)
	}
	for i := range n {
		name := fmt.Sprintf("%s-%d", strings.NewReplacer("/", "-", "_", "-").Replace(strings.ToLower(t.Name())), i)
		run(t, dir, "mkdir", "-p", fmt.Sprint(i, "/lost+found"))
		apply := exec.Command("kubectl", "apply", "-f", "-")
		apply.Stdin = strings.NewReader(fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolume, metadata: {name: %s}, spec:
			{capacity: {storage: 8Gi}, accessModes: [ReadWriteOnce], hostPath: {path: %s/%d, type: DirectoryOrCreate}}}`,
			name, dir, i))
		if out, err := apply.CombinedOutput(); err != nil {
			t.Fatalf("applying the manifest: %v: %s", err, out)
		}
		t.Cleanup(func() { kubectl(t, "delete", "pv", name, "--wait=false") })
	}
	return dir
}

// K-12: an app with a persistent volume finds its files after every restart.
func TestResident(t *testing.T) {
	s := dev(t)
	dir := createVolumes(t, 1)
	const app = "/v2/apps/team/db"
	s.Must("POST", "/v2/apps", object{"id": "/team/db", "role": "team",
		"cmd":  "test ! -e data/lost+found && date >> data/starts && exec sleep 1000",
		"cpus": 0.01, "mem": 16, "container": object{"type": "MESOS", "volumes": []any{
			object{"containerPath": "data", "mode": "RW", "persistent": object{"size": 10}}}}}, 201)
	running := func(n int) {
		t.Helper()
		harness.Await(t, 3*time.Minute, fmt.Sprintf("%d instances run", n), func() (bool, string) {
			var got struct{ App struct{ TasksRunning int } }
			s.Get(app, &got)
			var why any
			s.Get(app+"/explain", &why)
			return got.App.TasksRunning == n, fmt.Sprint(got, why)
		})
	}

	// A task counts as running before its command has written the line.
	awaitStart := func(starts int) {
		t.Helper()
		running(1)
		harness.Await(t, time.Minute, fmt.Sprintf("exactly %d starts are recorded", starts), func() (bool, string) {
			text, err := os.ReadFile(filepath.Join(dir, "0", "data", "starts"))
			return strings.Count(string(text), "\n") == starts, fmt.Sprint(string(text), err)
		})
	}
	for starts := 1; starts <= 3; starts++ {
		awaitStart(starts)
		s.Must("PUT", app+"?force=true", object{"instances": 0}, 200)
		running(0)
		s.Must("PUT", app+"?force=true", object{"instances": 1}, 200)
	}

	// The pod keeps running while its node has no room for a new size, and is replaced once a size fits.
	awaitStart(4)
	s.Must("PUT", app+"?force=true", object{"mem": 1 << 24}, 200)
	harness.Await(t, time.Minute, "the lack of room is explained", func() (bool, string) {
		body := string(s.Must("GET", app+"/explain", nil, 200).Body)
		return strings.Contains(body, "It keeps running at its old size"), body
	})

	for n, mem := range []int{48, 24} {
		s.Must("PUT", app+"?force=true", object{"mem": mem}, 200)
		harness.Await(t, 3*time.Minute, fmt.Sprintf("the app restarts once with %d MiB", mem), func() (bool, string) {
			text, err := os.ReadFile(filepath.Join(dir, "0", "data", "starts"))
			claims := kubectl(t, "get", "pvc", "-A", "-o", "jsonpath={..annotations.stadion\\.io/volume-in-directory}")
			isRecorded := strings.Contains(claims, fmt.Sprintf(`"Value":%d,`, mem))
			return isRecorded && strings.Count(string(text), "\n") == 5+n, fmt.Sprint(string(text), err, claims)
		})
	}
}

// K-12: a user other than root finds a new claim empty and writable, although the kubelet creates its directory as
// root.
func TestClaimLayout_Slow(t *testing.T) {
	s := dev(t)
	dir := t.TempDir()
	run(t, dir, "sh", "-ec", "chmod 755 .; mkdir -m 700 lost+found")
	// Unlike a hostPath volume, a local volume gets the group of the pod, as a cloud disk does.
	run(t, "", "kubectl", "apply", "-f", writeFile(t, t.TempDir(), "volume.yaml", fmt.Sprintf(
		`{apiVersion: v1, kind: PersistentVolume, metadata: {name: claim-layouts}, spec: {capacity: {storage: 10Mi},
		accessModes: [ReadWriteOnce], local: {path: %s}, nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions:
		[{key: kubernetes.io/hostname, operator: In, values: [node1]}]}]}}}}`, dir)))
	t.Cleanup(func() { kubectl(t, "delete", "pv", "claim-layouts", "--wait=false") })
	s.Must("POST", "/v2/apps", object{"id": "/team/db", "role": "team", "user": "nobody", "cpus": 0.01, "mem": 16,
		"cmd": `found=$(ls -A data); echo $(id -u) found $found. > data/report; exec sleep 1000`,
		"container": object{"type": "MESOS", "volumes": []any{
			object{"containerPath": "data", "mode": "RW", "persistent": object{"size": 10}}}}}, 201)
	harness.Await(t, moveLimit, "the task reports an empty volume", func() (bool, string) {
		got, err := os.ReadFile(filepath.Join(dir, "data/report"))
		return strings.TrimSpace(string(got)) == "65534 found .", fmt.Sprint(string(got), err)
	})
}
