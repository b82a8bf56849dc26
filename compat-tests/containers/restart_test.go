package containers

import (
	"fmt"
	"path/filepath"
	"strconv"
	"testing"

	"stadion/compat-tests/harness"
)

// TestDockerRestart_Slow checks that containers survive a crash of stadion dev, which recovers them with their addresses. A
// graceful shutdown removes all containers, including those of an agent that the last start did not have.
func TestDockerRestart_Slow(t *testing.T) {
	needDocker(t)
	dir, ports := t.TempDir(), harness.NewPorts(t)
	args := []string{"dev", "--data_dir", filepath.Join(dir, "data"), "--http_address", "127.0.0.1",
		"--http_port", strconv.Itoa(ports.Next(t)), "--resources", ports.Resources()}
	start := func(more ...string) *harness.Server {
		p := harness.Start(t, append(args, more...)...)
		return &harness.Server{Process: p, API: harness.NewAPI(t, p.Ready()), Dir: dir}
	}
	img := object{"image": image}
	res := object{"cpus": 0.1, "mem": 32}
	s := start()
	s.Must("PUT", "/v2/groups", object{"id": "/", "apps": []any{
		object{"id": "/docker", "cmd": "sleep 1000", "cpus": 0.1, "mem": 32, "instances": 2,
			"networks": []any{object{"mode": "container/bridge"}}, "container": object{"docker": img}},
		object{"id": "/mesos", "cmd": "sleep 1000", "cpus": 0.1, "mem": 32,
			"container": object{"type": "MESOS", "docker": img}},
	}})
	s.Must("POST", "/v2/pods", object{"id": "/pod", "networks": []any{object{"mode": "container/bridge"}},
		"containers": []any{object{"name": "c", "image": object{"kind": "DOCKER", "id": image}, "resources": res,
			"exec": object{"command": object{"shell": "sleep 1000"}}}}})
	const wanted = 5 // includes the pod's network container
	// world describes the running containers and the addresses of the tasks.
	world := func(s *harness.Server) (string, int) {
		out := ""
		list := inspect(t, dir)
		for _, c := range list {
			out += fmt.Sprintln(c["Id"], at(c, "State")["StartedAt"])
		}
		var apps struct {
			Tasks []struct {
				ID, State   string
				IPAddresses []any
			}
		}
		s.Get("/v2/tasks", &apps)
		running := 0
		for _, task := range apps.Tasks {
			out += fmt.Sprintln(task)
			if task.State == "TASK_RUNNING" {
				running++
			}
		}
		if running < 3 { // the list does not include pods
			return out, 0
		}
		return out, len(list)
	}
	before := ""
	settled := func() (ok bool, seen string) {
		n := 0
		before, n = world(s)
		return n == wanted, before
	}
	harness.Await(t, startLimit, "all containers", settled)
	first := before
	for range 2 {
		s.Kill()
		s = start()
		harness.Await(t, startLimit, "the same containers", func() (bool, string) {
			ok, seen := settled()
			return ok && seen == first, seen + "\nbefore:\n" + first
		})
	}
	s.Stop()
	if left := inspect(t, dir); len(left) > 0 {
		t.Errorf("%d containers are left", len(left))
	}
	s = start()
	harness.Await(t, startLimit, "all containers again", settled)
	s.Kill()
	start("--agents", "0").Stop()
	if left := inspect(t, dir); len(left) > 0 {
		t.Errorf("%d containers of the removed agent are left", len(left))
	}
}
