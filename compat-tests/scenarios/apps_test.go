package scenarios

import (
	"fmt"
	"strconv"
	"strings"

	"stadion/compat-tests/harness"
)

// apps are the scenarios of Marathon's AppDeployIntegrationTest, LaunchQueueIntegrationTest, TaskKillingIntegrationTest
// and marathon_common_tests.
var apps = map[string]func(*scenario){
	"same again":           (*scenario).unchangedUpdate,
	"delay config":         (*scenario).delayEndsWithConfig,
	"delay scale":          (*scenario).delaySurvivesScaling,
	"delay restart":        (*scenario).delayEndsWithRestart,
	"old versions":         (*scenario).versions,
	"kills":                (*scenario).kills,
	"stopped deployment":   (*scenario).stopDeployment,
	"rolled back creation": (*scenario).rollBackCreation,
	"rolled back capacity": func(s *scenario) {
		s.rollBackUpdate(2, object{"cpus": 1000, "cmd": "na", "instances": 1,
			"upgradeStrategy": object{"minimumHealthCapacity": 0, "maximumOverCapacity": 0}})
	},
	"rolled back update":      func(s *scenario) { s.rollBackUpdate(1, object{"cpus": 1000, "cmd": "na"}) },
	"container without image": (*scenario).containerWithoutImage,
	"moved container port":    (*scenario).movedContainerPort,
	"old form by put":         (*scenario).legacyFormatPut,
	"role nobody offers": func(s *scenario) {
		role := s.moveDown()
		s.declined(object{"role": role, "acceptedResourceRoles": []string{role}}, "UnfulfilledRole")
	},
	"more cpus than any": func(s *scenario) { s.declined(object{"cpus": 12345}, "InsufficientCpus") },
	"never killed":       (*scenario).neverKilled,
	"no such user": func(s *scenario) {
		s.fails(object{"user": "nobody-of-this-name"}, "No such user 'nobody-of-this-name'")
	},
	"nothing to fetch": func(s *scenario) {
		s.fails(object{"fetch": []any{object{"uri": "http://127.0.0.1:1/missing"}}},
			"Failed to fetch all URIs for container")
	},
	"as it was read": (*scenario).readAndPutBack,
}

// unchangedUpdate checks that an update without changes creates a deployment that restarts nothing.
func (s *scenario) unchangedUpdate() {
	s.awaitDeployment(s.create(nil))
	before := ids(s.AwaitRunning(s, limit, s.id, 1))
	s.put(object{"id": s.id, "cmd": "exec sleep 1000"})
	if after := ids(s.AwaitRunning(s, limit, s.id, 1)); after != before {
		s.Errorf("%s became %s", before, after)
	}
	// A client may send null for every field, which leaves them all unchanged.
	nothing := object{}
	for _, name := range strings.Fields("cmd user env instances cpus mem disk executor constraints uris ports backoffSeconds container healthChecks dependencies version ipAddress") {
		nothing[name] = nil
	}
	s.put(nothing)
	if after := ids(s.AwaitRunning(s, limit, s.id, 1)); after != before {
		s.Errorf("an empty update changed the tasks from %s to %s", before, after)
	}
}

// backOff creates an app that fails immediately and then backs off for an hour.
func (s *scenario) backOff() {
	s.Helper()
	s.create(object{"cmd": "false", "backoffSeconds": 3600, "maxLaunchDelaySeconds": 3600})
	s.status(s.status(-1, "TASK_RUNNING"), "TASK_FAILED")
	s.queue("backing off", func(q queued) bool { return !q.Delay.Overdue && q.Delay.TimeLeftSeconds > 0 })
}

func (s *scenario) delayEndsWithConfig() {
	s.backOff()
	s.awaitDeployment(s.Must("PUT", "/v2/apps"+s.id+"?force=true", object{"cmd": "exec sleep 1000"}, 200))
	s.AwaitRunning(s, limit, s.id, 1)
}

func (s *scenario) delaySurvivesScaling() {
	s.backOff()
	s.Must("PUT", "/v2/apps"+s.id+"?force=true", object{"instances": 3}, 200)
	s.queue("three, still backing off", func(q queued) bool { return q.Count == 3 && !q.Delay.Overdue })
}

func (s *scenario) delayEndsWithRestart() {
	s.backOff()
	mark := s.log.nextIndex() - 1
	s.Must("POST", "/v2/apps"+s.id+"/restart?force=true", nil, 200)
	s.status(s.status(mark, "TASK_RUNNING"), "TASK_FAILED")
}

// versions checks that the first version is the one in the creation response, and that each version can be read back
// unchanged.
func (s *scenario) versions() {
	first := s.text(s.awaitDeployment(s.create(nil)), "version")
	if got := string(s.Must("GET", "/v2/apps"+s.id+"/versions", nil).Body); got != `{"versions":["`+first+`"]}` {
		s.Errorf("versions are %s, want %s alone", got, first)
	}
	second := s.text(s.put(object{"disk": 1}), "version")
	for version, disk := range map[string]any{first: 0.0, second: 1.0} {
		if got := s.field(s.Must("GET", "/v2/apps"+s.id+"/versions/"+version, nil), "disk"); got != disk {
			s.Errorf("disk of %s is %v, want %v", version, got, disk)
		}
	}
}

// kills checks that a killed task returns as the next incarnation of its instance, that a wiped task returns as a new
// instance, and that a task killed with scale does not return. Event subscribers see TASK_KILLING first (feature
// task_killing).
func (s *scenario) kills() {
	s.awaitDeployment(s.create(object{"instances": 2}))
	before := s.AwaitRunning(s, limit, s.id, 2)
	victim := before[0].ID
	if got := s.text(s.Must("DELETE", "/v2/apps"+s.id+"/tasks/"+victim, nil, 200), "task", "id"); got != victim {
		s.Errorf("killed task = %s, want %s", got, victim)
	}
	killing := s.event(-1, "status_update_event", object{"taskId": victim, "taskStatus": "TASK_KILLING"})
	s.event(killing, "status_update_event", object{"taskId": victim, "taskStatus": "TASK_KILLED"})
	next := incarnation(s, victim, 1)
	harness.Await(s, limit, next+" runs", func() (bool, string) {
		now := ids(s.AwaitRunning(s, limit, s.id, 2))
		return strings.Contains(now, next), now
	})
	instance, _, _ := strings.Cut(before[1].ID, "._app")
	s.Must("DELETE", "/v2/apps"+s.id+"/tasks/"+before[1].ID+"?wipe=true", nil, 200)
	if now := ids(s.Tasks(s.id)); strings.Contains(now, instance) {
		s.Errorf("%s is wiped, yet among %s", instance, now)
	}
	left := s.AwaitRunning(s, limit, s.id, 2)
	s.awaitDeployment(s.Must("DELETE", "/v2/apps"+s.id+"/tasks/"+left[0].ID+"?scale=true", nil, 200))
	if now := s.AwaitRunning(s, limit, s.id, 1); now[0].ID != left[1].ID {
		s.Errorf("%s is left of %v", ids(now), ids(left))
	}
	s.awaitDeployment(s.Must("DELETE", "/v2/apps"+s.id+"/tasks?scale=true", nil, 200))
	s.AwaitRunning(s, limit, s.id, 0)
	if n := s.field(s.Must("GET", "/v2/apps"+s.id, nil), "app", "instances"); n != 0.0 {
		s.Errorf("instances are %v", n)
	}
}

// incarnation returns the ID of a later task of the same instance.
func incarnation(s *scenario, id string, later int) string {
	s.Helper()
	at := strings.LastIndexByte(id, '.')
	n, err := strconv.Atoi(id[at+1:])
	if err != nil {
		s.Fatalf("task id %s: %v", id, err)
	}
	return fmt.Sprintf("%s.%d", id[:at], n+later)
}

var impossible = object{"constraints": []any{[]string{"nonExistent", "CLUSTER", "na"}}, "cmd": "na", "instances": 5}

// stopDeployment checks that deleting a deployment with force stops it and keeps the changes that it has made so far.
func (s *scenario) stopDeployment() {
	id := s.create(impossible).Header.Get("Marathon-Deployment-Id")
	if !s.isListed(id) {
		s.Errorf("deployment %s was returned in the response but is not listed", id)
	}
	s.queue("five of them, not delayed", func(q queued) bool { return q.Count == 5 && q.Delay.Overdue })
	if a := s.Must("DELETE", "/v2/deployments/"+id+"?force=true", nil, 202); len(a.Body) != 0 {
		s.Errorf("response body = %s, want it empty", a.Body)
	}
	s.event(-1, "deployment_failed", object{"id": id})
	if s.isListed(id) {
		s.Errorf("deployment %s is stopped, yet listed", id)
	}
	s.Must("GET", "/v2/apps"+s.id, nil, 200)
}

// rollBackCreation checks that deleting a deployment without force starts a rollback, which removes an app that was
// being created.
func (s *scenario) rollBackCreation() {
	id := s.create(impossible).Header.Get("Marathon-Deployment-Id")
	back := s.awaitDeployment(s.Must("DELETE", "/v2/deployments/"+id, nil, 200))
	if got := s.text(back, "deploymentId"); got != back.Header.Get("Marathon-Deployment-Id") {
		s.Errorf("deployment %s, in the header %s", got, back.Header)
	}
	s.event(-1, "deployment_failed", object{"id": id})
	s.Must("GET", "/v2/apps"+s.id, nil, 404)
}

// rollBackUpdate rolls back an update that fits on no agent and checks that the original number of tasks is running
// afterwards (MARATHON-8537).
func (s *scenario) rollBackUpdate(instances int, update object) {
	first := object{"instances": instances, "backoffFactor": 1}
	if u, ok := update["upgradeStrategy"]; ok {
		first["upgradeStrategy"] = u
	}
	s.awaitDeployment(s.create(first))
	id := s.Must("PUT", "/v2/apps"+s.id, update, 200).Header.Get("Marathon-Deployment-Id")
	s.queue("waiting for offers", func(queued) bool { return true })
	s.awaitDeployment(s.Must("DELETE", "/v2/deployments/"+id, nil, 200))
	s.AwaitRunning(s, limit, s.id, instances)
	if cmd := s.text(s.Must("GET", "/v2/apps"+s.id, nil), "app", "cmd"); cmd != "exec sleep 1000" {
		s.Errorf("cmd is %q", cmd)
	}
}

// containerWithoutImage checks that a Mesos container does not gain a docker section on creation or on update.
func (s *scenario) containerWithoutImage() {
	s.awaitDeployment(s.create(object{"container": object{"type": "MESOS"}, "instances": 0}))
	for range 2 {
		container, _ := s.field(s.Must("GET", "/v2/apps"+s.id, nil), "app", "container").(object)
		if container["type"] != "MESOS" || container["docker"] != nil {
			s.Errorf("container is %v", container)
		}
		s.put(object{"cmd": "exec sleep 100"})
	}
}

func (s *scenario) movedContainerPort() {
	container := func(port int) object {
		return object{"type": "DOCKER", "docker": object{"image": "x"},
			"portMappings": []any{object{"containerPort": port, "protocol": "tcp"}}}
	}
	fields := app(s.id, object{"instances": 0, "container": container(3000),
		"networks": []any{object{"mode": "container/bridge"}}})
	delete(fields, "portDefinitions")
	s.awaitDeployment(s.Must("POST", "/v2/apps", fields, 201))
	s.put(object{"container": container(4000)})
	a := s.Must("GET", "/v2/apps"+s.id, nil)
	if text := string(a.Body); !strings.Contains(text, `"containerPort":4000`) ||
		strings.Contains(text, `"containerPort":3000`) || !strings.Contains(text, `"container/bridge"`) {
		s.Errorf("app = %s, want container/bridge with container port 4000 instead of 3000", text)
	}
}

// legacyFormatPut checks that an app in the Marathon 1.4 format that is created with PUT gets a service port from the
// configured range.
func (s *scenario) legacyFormatPut() {
	s.Must("PUT", "/v2/apps/"+s.id, object{"id": strings.TrimPrefix(s.id, "/"), "mem": 512, "cpus": 1.0, "instances": 0,
		"container": object{"type": "DOCKER", "docker": object{"image": "tomcat:8.0", "network": "HOST"}}}, 201)
	var got struct {
		App struct{ PortDefinitions []struct{ Port int } }
	}
	s.Get("/v2/apps"+s.id, &got)
	if d := got.App.PortDefinitions; len(d) != 1 || d[0].Port < 10000 || d[0].Port > 20000 {
		s.Errorf("port definitions are %v", d)
	}
}

// moveDown turns the scenario's ID into a group with an app under it, and returns the role of that group.
func (s *scenario) moveDown() (role string) {
	role = strings.TrimPrefix(s.id, "/")
	s.id += "/app"
	return role
}

// declined checks that both offer summaries in the queue show why the offers do not fit.
func (s *scenario) declined(fields object, reason string) {
	s.create(fields)
	s.queue("declined for "+reason, func(q queued) bool {
		for _, table := range [][]rejected{q.ProcessedOffersSummary.RejectSummaryLastOffers,
			q.ProcessedOffersSummary.RejectSummaryLaunchAttempt} {
			found := false
			for _, r := range table {
				found = found || r.Reason == reason && r.Declined > 0 && r.Processed > 0
			}
			if !found {
				return false
			}
		}
		return true
	})
}

// neverKilled checks that maxConsecutiveFailures 0 allows any number of failures.
func (s *scenario) neverKilled() {
	s.create(object{"cmd": "exec sleep 1000", "portDefinitions": []any{object{"port": 0}},
		"healthChecks": []any{object{"protocol": "HTTP", "path": "/",
			"portIndex": 0, "gracePeriodSeconds": 0, "intervalSeconds": 1, "timeoutSeconds": 1,
			"maxConsecutiveFailures": 0}}})
	at := -1
	for range 3 {
		at = s.event(at, "failed_health_check_event", object{"appId": s.id})
	}
	if n := s.log.find(s.from, "status_update_event", object{"appId": s.id, "taskStatus": "TASK_KILLED"}); n >= 0 {
		s.Error("killed, though no failure was to be one too many")
	}
	harness.Await(s, limit, "it is unhealthy and runs", func() (bool, string) {
		a := s.Must("GET", "/v2/apps"+s.id, nil)
		return s.field(a, "app", "tasksRunning") == 1.0 && s.field(a, "app", "tasksUnhealthy") == 1.0 &&
			s.field(a, "app", "tasksHealthy") == 0.0, string(a.Body)
	})
}

// fails checks that lastTaskFailure contains the reason that Mesos gave for a failed launch.
func (s *scenario) fails(fields object, reason string) {
	s.create(fields)
	harness.Await(s, limit, "the failure is told", func() (bool, string) {
		a := s.Must("GET", "/v2/apps"+s.id, nil)
		f, _ := s.field(a, "app", "lastTaskFailure").(object)
		message, _ := f["message"].(string)
		return strings.Contains(message, reason), string(a.Body)
	})
}

// readAndPutBack checks that an app that was read can be sent back without its version fields and restarts nothing. With
// partialUpdate=false, it can be sent back unchanged.
func (s *scenario) readAndPutBack() {
	s.awaitDeployment(s.create(object{"labels": object{"a": "b"}, "portDefinitions": []any{object{"port": 0, "name": "x"}}}))
	before := ids(s.AwaitRunning(s, limit, s.id, 1))
	read, _ := s.field(s.Must("GET", "/v2/apps"+s.id, nil), "app").(object)
	s.awaitDeployment(s.Must("PUT", "/v2/apps"+s.id+"?partialUpdate=false", read, 200))
	delete(read, "version")
	delete(read, "versionInfo")
	s.put(read)
	if after := ids(s.AwaitRunning(s, limit, s.id, 1)); after != before {
		s.Errorf("%s became %s", before, after)
	}
}
