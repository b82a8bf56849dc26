package containers

import (
	"encoding/json"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// TestDockerChecks verifies that the commands of health checks and checks run inside the app's container.
func TestDockerChecks(t *testing.T) {
	needDocker(t)
	s := harness.Dev(t)
	newApp := func(kind string) object {
		return object{"id": "/" + kind, "cpus": 0.1, "mem": 32, "cmd": "echo > /inside; sleep 1000",
			"container": object{"type": strings.ToUpper(kind), "docker": object{"image": image}},
			"healthChecks": []any{object{"protocol": "COMMAND", "command": object{"value": "cat /inside"},
				"delaySeconds":    0,
				"intervalSeconds": 1, "timeoutSeconds": 10, "gracePeriodSeconds": 30}}}
	}
	docker, mesos := newApp("docker"), newApp("mesos")
	mesos["check"] = object{"exec": object{"command": object{"shell": "cat /inside && exit 7"}}, "delaySeconds": 0,
		"intervalSeconds": 1, "timeoutSeconds": 10} // not allowed for apps of type DOCKER
	s.Must("PUT", "/v2/groups", object{"id": "/", "apps": []any{docker, mesos}})
	for id, check := range map[string]string{"/docker": "", "/mesos": `{"command":{"exitCode":7}}`} {
		harness.Await(t, startLimit, "the results of the checks of "+id, func() (bool, string) {
			body := s.Must("GET", "/v2/apps/"+id, nil).Body
			var a struct {
				App struct {
					TasksHealthy int
					Tasks        []struct{ CheckResult json.RawMessage }
				}
			}
			if err := json.Unmarshal(body, &a); err != nil {
				t.Fatal(err)
			}
			return a.App.TasksHealthy == 1 && string(a.App.Tasks[0].CheckResult) == check, string(body)
		})
	}
}

// TestDockerChecksAreKilled_Slow verifies that a timed-out check is killed. Each check hangs unless it finds that the
// previous one has exited.
func TestDockerChecksAreKilled_Slow(t *testing.T) {
	needDocker(t)
	s := harness.Dev(t)
	const check = "test -s /pid && ! kill -0 $(cat /pid) && exit; echo $$ > /pid; exec sleep 1000"
	s.Must("POST", "/v2/apps", object{"id": "/a", "cpus": 0.1, "mem": 32, "cmd": "sleep 1000",
		"container": object{"type": "DOCKER", "docker": object{"image": image}},
		"healthChecks": []object{{"protocol": "COMMAND", "command": object{"value": check}, "delaySeconds": 0,
			"intervalSeconds": 3, "timeoutSeconds": 2}}})
	awaitText(t, s.API, "/v2/apps/a", `"tasksHealthy":1`)
}
