package containers

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var (
	kills    = flag.Int("containers.kills", 3, "processes to kill in TestDockerKills_Slow")
	killSeed = flag.Uint64("containers.seed", 0, "seed for the kill times; 0 picks a random seed")
	// A daemon that is killed while starting a container can leave the container's interface on the bridge and assign
	// its address to a later container, which then loses connections. No other test may use that daemon afterwards.
	killDaemon = flag.Bool("containers.daemon", false, "TestDockerKills_Slow also kills a daemon that .ci/docker has started")
)

// maxKillDelay is the longest delay from the start of an upgrade to a kill. An upgrade takes about this long.
const maxKillDelay = 2 * time.Second

// cluster is a server and an emulated Mesos, which can be killed while their containers keep running.
type cluster struct {
	*testing.T
	*harness.API
	*harness.Cluster
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := harness.StartCluster(t, harness.ClusterOptions{ServerFlags: []string{"--etcd_lease_ttl", "60s"}})
	c.Nodes[0].Process().Ready()
	return &cluster{T: t, API: c.Nodes[0].API, Cluster: c}
}

// kill kills a process and restarts it. The Docker daemon is restarted by .ci/docker instead.
func (c *cluster) kill(name string) {
	c.Helper()
	switch name {
	case "server":
		c.Nodes[0].Process().Kill()
		c.Nodes[0].Start().Ready()
		return
	case "agent":
		c.Mesos.Kill()
		c.StartMesos()
		return
	}
	text, err := os.ReadFile(filepath.Join(os.Getenv("DOCKER_TESTS_DIR"), "run", "docker.pid"))
	if err != nil {
		c.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		c.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		c.Fatal(err)
	}
	harness.Await(c, startLimit, "the next daemon", func() (bool, string) {
		out, err := exec.Command("docker", "version").CombinedOutput()
		return syscall.Kill(pid, 0) != nil && err == nil, string(out)
	})
}

// upgrade deploys a new version of the pod and of all apps except /steady.
func (c *cluster) upgrade(version string) {
	c.Helper()
	apps := []any{object{"id": "/steady", "cmd": "sleep 100000", "cpus": 0.1, "mem": 32,
		"container": object{"docker": object{"image": image}}}}
	for i := range services {
		kind := []string{"DOCKER", "MESOS"}[i%2]
		apps = append(apps, object{"id": fmt.Sprint("/app", i), "cmd": "exec sleep 100000", "cpus": 0.1, "mem": 32,
			"instances": serviceInstances, "env": object{"VERSION": version}, "backoffSeconds": 0,
			"taskKillGracePeriodSeconds": 1, "networks": []any{object{"mode": "container/bridge"}},
			"container": object{"type": kind, "docker": object{"image": image},
				"portMappings": []any{object{"containerPort": 80, "hostPort": 0}}}})
	}
	c.Must("PUT", "/v2/groups", object{"id": "/", "apps": apps})
	method, path := "PUT", "/v2/pods/pod"
	if version == "0" {
		method, path = "POST", "/v2/pods"
	}
	c.Must(method, path, object{"id": "/pod", "networks": []any{object{"mode": "container/bridge"}},
		"environment": object{"VERSION": version}, "scheduling": object{"backoff": object{"backoff": 0}},
		"containers": []any{object{"name": "c", "image": object{"kind": "DOCKER", "id": image},
			"resources": object{"cpus": 0.1, "mem": 32},
			"exec":      object{"command": object{"shell": "exec sleep 100000"}}}}})
}

// tasks returns the state of each task by ID. The empty ID represents the container that holds the pod's network.
func (c *cluster) tasks() map[string]string {
	c.Helper()
	var apps struct{ Tasks []struct{ ID, State string } }
	c.Get("/v2/tasks", &apps)
	out := map[string]string{"": "TASK_RUNNING"}
	for _, t := range apps.Tasks {
		out[t.ID] = t.State
	}
	var pod struct {
		Instances []struct {
			Containers []struct{ ContainerID, Status string }
		}
	}
	c.Get("/v2/pods/pod::status", &pod)
	for _, i := range pod.Instances {
		for _, t := range i.Containers {
			out[t.ContainerID] = t.Status
		}
	}
	return out
}

// awaitSettled waits until the API lists all expected tasks, each task has one container of the given version, and no
// container is orphaned. It returns the container of /steady.
func (c *cluster) awaitSettled(version string) (steady string) {
	c.Helper()
	const wanted = services*serviceInstances + 1 + 2
	harness.Await(c, rollLimit, "one container for each task of version "+version, func() (bool, string) {
		if text := string(c.Do("GET", "/v2/deployments", nil).Body); text != "[]" {
			return false, text
		}
		tasks, containers, all := c.tasks(), map[string]string{}, inspect(c, c.Dir)
		for _, i := range all {
			state := "not running"
			if v := variable(i, "VERSION"); at(i, "State")["Running"] == true && (v == version || v == "") {
				state = "TASK_RUNNING"
			}
			containers[variable(i, "MESOS_TASK_ID")] = state
			if variable(i, "MARATHON_APP_ID") == "/steady" {
				steady = fmt.Sprint(i["Id"], at(i, "State")["StartedAt"])
			}
		}
		return len(all) == wanted && len(tasks) == wanted && maps.Equal(tasks, containers),
			fmt.Sprintf("tasks %v, %d containers %v", tasks, len(all), containers)
	})
	return steady
}

// TestDockerKills_Slow kills the server, the agent and the Docker daemon at random points during upgrades. Afterwards,
// exactly the expected containers must be running.
func TestDockerKills_Slow(t *testing.T) {
	needDocker(t)
	victims := []string{"server", "agent"}
	if *killDaemon && os.Getenv("DOCKER_TESTS_DIR") != "" {
		victims = append(victims, "dockerd")
	}
	seed := *killSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("-containers.seed %d", seed)
	random := rand.New(rand.NewPCG(seed, seed))
	c := newCluster(t)
	c.upgrade("0")
	steady := c.awaitSettled("0")
	for n := range *kills {
		victim, version := victims[n%len(victims)], fmt.Sprint(n+1)
		c.upgrade(version)
		after := time.Duration(random.Int64N(int64(maxKillDelay)))
		time.Sleep(after)
		t.Logf("%s is killed %v after the beginning of upgrade %s", victim, after, version)
		c.kill(victim)
		if now := c.awaitSettled(version); now != steady {
			t.Fatalf("the container of the unchanged app changed from %s to %s", steady, now)
		}
	}
	c.Must("DELETE", "/v2/groups?force=true", nil)
	harness.Await(t, startLimit, "the end of all containers", func() (bool, string) {
		left := inspect(t, c.Dir)
		return len(left) == 0, fmt.Sprint(len(left), " are left")
	})
}
