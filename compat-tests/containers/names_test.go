package containers

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// TestDockerNames checks that containers in every network mode reach other apps by their .mesos names and VIPs. The callers
// start first, and two VIPs share a port that differs from the container's.
func TestDockerNames(t *testing.T) {
	needDocker(t)
	resources := harness.NewPorts(t).Resources()
	s := harness.Dev(t, "--gateway_dns", "127.0.0.1:0", "--resources", resources)
	hostPort := harness.NewPorts(t).Next(t)

	const vipZone = ".marathon.l4lb.thisdcos.directory"
	urls := fmt.Sprintf("one%s:80 two%[1]s:80 one-shop.marathon.mesos:%d", vipZone, hostPort)
	call := "for url in " + urls + "; do until wget -qO- http://$url/name; do sleep 1; done; done > $MESOS_SANDBOX/seen; sleep 1000"
	callers := map[string]object{
		"bridge": {"mode": "container/bridge"},
		"host":   {"mode": "host"},
		"user":   {"mode": "container", "name": network},
	}
	for name, mode := range callers {
		s.Must("POST", "/v2/apps", object{"id": "/" + name, "cpus": 0.1, "mem": 32, "cmd": call, "networks": []object{mode},
			"container": object{"type": "DOCKER", "docker": object{"image": image}}})
	}
	s.Must("POST", "/v2/pods", object{"id": "/pod", "networks": []object{callers["bridge"]}, "containers": []object{{
		"name": "caller", "resources": object{"cpus": 0.1, "mem": 32}, "image": object{"kind": "DOCKER", "id": image},
		"exec": object{"command": object{"shell": call}}}}})
	awaitFiles(t, s.Dir, "", len(callers)+1)

	// The first server has a port that the agent does not offer, so that the callers can know it in advance.
	for name, parameters := range map[string][]object{"one": {{"key": "publish", "value": fmt.Sprint(hostPort, ":8000")}}, "two": {}} {
		s.Must("POST", "/v2/apps", object{"id": "/shop/" + name, "cpus": 0.1, "mem": 32, "networks": []object{callers["bridge"]},
			"cmd": "echo " + name + " > /name; exec httpd -f -p 8000 -h /",
			"container": object{"type": "DOCKER", "docker": object{"image": image, "parameters": parameters},
				"portMappings": []object{{"containerPort": 8000, "hostPort": 0, "labels": object{"VIP_0": "/" + name + ":80"}}}}})
	}
	awaitFiles(t, s.Dir, "one\ntwo\none\n", len(callers)+1)

	caller := docker(t, "ps", "-q", "--filter", "label=MESOS_TASK_ID="+s.RunningTasks(t, "/bridge", 1)[0].ID)
	address := docker(t, "exec", caller, "sh", "-c", "wget -O /dev/null http://two"+vipZone+"/name 2>&1 | grep -o '[0-9.]*:80'")

	s.Kill()
	harness.Await(t, startLimit, "the helper containers exit with the server", func() (bool, string) {
		left := docker(t, "ps", "-aq", "--filter", "label=stadion.relay="+filepath.Join(s.Dir, "data"))
		return left == "", left
	})

	// The callers have survived. The first request uses an address that was resolved earlier, as nginx does.
	harness.Dev(t, "--gateway_dns", "127.0.0.1:0", "--data_dir", filepath.Join(s.Dir, "data"), "--resources", resources)
	for _, host := range []string{address, "two" + vipZone} {
		harness.Await(t, rollLimit, "a surviving container reaches "+host, func() (bool, string) {
			seen := docker(t, "exec", caller, "sh", "-c", "timeout 2 wget -qO- http://"+host+"/name 2>&1 || true")
			return seen == "two", seen
		})
	}
}

// awaitFiles waits until n files with the name "seen" below dir have the wanted content.
func awaitFiles(t *testing.T, dir, want string, n int) {
	t.Helper()
	harness.Await(t, rollLimit, fmt.Sprintf("%d callers have seen %q", n, want), func() (bool, string) {
		var report strings.Builder
		matches := 0
		_ = filepath.WalkDir(dir, func(path string, _ os.DirEntry, _ error) error { // Files may disappear during the walk.
			if filepath.Base(path) != "seen" {
				return nil
			}
			content, err := os.ReadFile(path)
			if err == nil && string(content) == want {
				matches++
			}
			fmt.Fprintf(&report, "%s: %q\n", path, content)
			return nil
		})
		return matches == n, report.String()
	})
}
