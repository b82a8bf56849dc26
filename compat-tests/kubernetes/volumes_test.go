package kubernetes

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"stadion/compat-tests/harness"
)

// volumeProbe is one way to declare a persistent volume.
type volumeProbe struct {
	containerType string   // of an app; empty for a pod
	volumes       []object // of an app
	path          string   // where the probe writes its file
	alias         string   // a second path at which the same directory must be visible
}

// definition returns the API collection and a definition that appends the number of the run to a file and prints it.
func (p volumeProbe) definition(id, engine string, run int) (collection string, definition object) {
	command := fmt.Sprintf(`echo %d >> %s/runs; echo run %[1]d found $(cat %[2]s/runs) and $(cat %s/runs).; exec sleep 1000`,
		run, p.path, p.alias)
	definition = object{"id": id, "role": "team", "labels": object{"STADION_ENGINE": engine}}
	if p.containerType == "" {
		definition["volumes"] = []object{{"name": "d", "persistent": object{"size": 10}}}
		definition["scheduling"] = object{"unreachableStrategy": "disabled",
			"upgrade": object{"minimumHealthCapacity": 0, "maximumOverCapacity": 0}}
		definition["containers"] = []object{{"name": "probe", "resources": object{"cpus": 0.01, "mem": 32},
			"image": object{"kind": "DOCKER", "id": "busybox"}, "exec": object{"command": object{"shell": command}},
			"volumeMounts": []object{{"name": "d", "mountPath": p.path}}}}
		return "/v2/pods", definition
	}
	definition["cmd"], definition["cpus"], definition["mem"] = command, 0.01, 32
	definition["upgradeStrategy"] = object{"minimumHealthCapacity": 0, "maximumOverCapacity": 0}
	definition["container"] = object{"type": p.containerType, "docker": object{"image": "busybox"}, "volumes": p.volumes}
	return "/v2/apps", definition
}

// output waits for a run of the probe and returns the file contents that it printed.
func (p volumeProbe) output(t *testing.T, s *harness.Server, id string, run int) (found string) {
	t.Helper()
	line := regexp.MustCompile(fmt.Sprintf(`run %d found (.*)\.`, run))
	harness.Await(t, moveLimit, fmt.Sprintf("run %d of %s", run, id), func() (bool, string) {
		var list struct{ Tasks, Instances []struct{ ID string } }
		if p.containerType == "" {
			s.Get("/v2/pods"+id+"::status", &list)
		} else {
			s.Get("/v2/apps"+id+"/tasks", &list)
		}
		log := ""
		for _, task := range append(list.Tasks, list.Instances...) {
			response := s.Do("GET", "/v2/tasks/"+task.ID+"/logs", nil)
			log += string(response.Body)
		}
		match := line.FindStringSubmatch(log)
		if match != nil {
			found = match[1]
		}
		return match != nil, log
	})
	return found
}

// importBusybox gives Docker the image that the Kubernetes node already has.
func importBusybox(t *testing.T) {
	t.Helper()
	if os.Getenv("DOCKER_TESTS_DIR") == "" || os.Getenv("KUBERNETES_TESTS_DIR") == "" {
		t.Skip("needs a dedicated cluster and Docker daemon; run make test-e2e E2E=kubernetes")
	}
	layer := os.Getenv("KUBERNETES_TESTS_DIR") + "/layer.tar"
	if out, err := exec.Command("docker", "import", layer, "busybox").CombinedOutput(); err != nil {
		t.Fatalf("docker import: %v: %s", err, out)
	}
}

// K-12: with every way of declaring a persistent volume, a restarted instance finds the same data on Mesos with Docker
// and on Kubernetes.
func TestPersistentVolumesOnBothEngines_Slow(t *testing.T) {
	importBusybox(t)
	const inSandbox = "/mnt/mesos/sandbox/d"
	persistent := object{"containerPath": "d", "mode": "RW", "persistent": object{"size": 10}}
	at := func(hostPath string) object {
		return object{"containerPath": "/data", "hostPath": hostPath, "mode": "RW"}
	}
	probes := map[string]volumeProbe{
		"sandbox":      {"DOCKER", []object{persistent}, inSandbox, inSandbox},
		"pair":         {"DOCKER", []object{persistent, at("d")}, "/data", inSandbox},
		"mesos-pair":   {"MESOS", []object{at("./d/"), persistent}, "/data", inSandbox},
		"subdirectory": {"DOCKER", []object{persistent, at("d/part")}, "/data", inSandbox + "/part"},
		"pod":          {"", nil, "/data", "/data"},
	}
	engines := []string{"mesos", "kubernetes"}
	s := dev(t)
	createVolumes(t, len(probes))
	for run, want := range []string{"0 and 0", "0 1 and 0 1"} {
		for name, probe := range probes {
			for _, engine := range engines {
				id := "/team/" + engine + "-" + name
				if collection, definition := probe.definition(id, engine, run); run == 0 {
					s.Must("POST", collection, definition, 201)
				} else {
					s.Must("PUT", collection+id+"?force=true", definition, 200)
				}
			}
		}
		for name, probe := range probes {
			for _, engine := range engines {
				if got := probe.output(t, s, "/team/"+engine+"-"+name, run); got != want {
					t.Errorf("%s on %s, run %d: found %q, want %q", name, engine, run, got, want)
				}
			}
		}
	}
}
