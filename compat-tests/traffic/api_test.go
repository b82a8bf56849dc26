package traffic

import (
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
	"stadion/marathonapi/types"
)

// The rows in this file release through Marathon's API. Beside the gateway, most of them have a load balancer that reads that API.

// startBehindBalancer starts a site whose tasks may keep serving after SIGTERM until a load balancer has noticed.
func (s *site) startBehindBalancer(instances int, maximumOverCapacity float64) {
	s.instances, s.fields = instances, upgradeStrategy(1, maximumOverCapacity)
	maps.Copy(s.fields, object{"taskKillGracePeriodSeconds": 120, "backoffSeconds": 1, "backoffFactor": 1})
	s.start(s.define(oldVersion, nil))
	s.awaitHealthy(instances)
}

// upgradeWithinCapacity replaces a fifth of the tasks at a time (R7, I5).
func upgradeWithinCapacity(s *site) {
	count := chooseSize(5, 20)
	s.startBehindBalancer(count, 0.2)
	balancer := poll(s)

	s.put(s.define(newVersion, nil), "")
	harness.Await(s.t, waitTimeout, "the upgrade finishes", func() (bool, string) {
		app := s.readApp(s.id)
		if app.TasksHealthy < count || len(app.Tasks) > count+count/5 {
			s.t.Fatalf("%d of %d tasks are healthy, want at least %d of at most %d", app.TasksHealthy, len(app.Tasks), count, count+count/5)
		}
		isOld := func(task types.Task) bool { return slices.Contains(s.oldTasks, string(task.ID)) }
		return !slices.ContainsFunc(app.Tasks, isOld), fmt.Sprintf("%+v", app)
	})

	s.wantCleanFinish("new")
	balancer.Verify(s.t, "old", "new")
}

func cancelCrashingVersion(s *site) {
	s.startBehindBalancer(chooseSize(2, 5), 0.2)
	balancer := followEvents(s)
	id := s.put(s.define(version{Name: "new", Fault: testapp.Exits}, nil), "")
	s.awaitTaskFailure()

	rollback := decode[struct{ DeploymentID string }](s.t, s.call("DELETE", "/v2/deployments/"+id, nil, http.StatusOK))
	if rollback.DeploymentID == id || rollback.DeploymentID == "" {
		s.t.Errorf("rollback = %+v, want a new deployment ID", rollback)
	}

	s.wantCleanFinish("old")
	balancer.Verify(s.t, "old")
}

func (s *site) awaitTaskFailure() {
	await(s.t, "a task fails", func() (bool, string) {
		state := s.readApp(s.id).LastTaskFailure.State
		return state == "TASK_FAILED", state
	})
}

// rollBackByLabel returns a row in which a policy rolls back a version that the given fields break.
func rollBackByLabel(policy string, fields object, balance func(*site) *harness.Load) func(*site) {
	return func(s *site) {
		s.startBehindBalancer(2, 1)
		balancer := balance(s)

		app := s.define(newVersion, object{"STADION_ROLLBACK": policy})
		maps.Copy(app, fields)
		id := s.put(app, "")
		if !strings.Contains(policy, "failures=0") {
			s.awaitTaskFailure()
		}

		// The failed release stays listed until its client cancels it.
		s.awaitDeployment(id, "fails", func(d deployment) bool { return d.Failure != "" })
		s.call("DELETE", "/v2/deployments/"+id, nil, http.StatusOK)

		s.wantCleanFinish("old")
		s.wantOldTasks()
		balancer.Verify(s.t, "old")
	}
}

// overrideUpgrade forces another version halfway through an upgrade, and then scales the app during that deployment.
func overrideUpgrade(s *site) {
	s.startBehindBalancer(6, 0.5)
	balancer := poll(s)
	awaitResponse := func(name string) {
		harness.Await(s.t, waitTimeout, name+" responds", func() (bool, string) { return balancer.ResponseCount(name) > 0, "no response" })
	}

	// The load balancer does not know about readiness, so this version must serve pages before it is ready.
	app := s.define(version{Name: "stalled"}, nil)
	app["readinessChecks"] = []object{{"portName": "web", "path": "/ready", "intervalSeconds": 2, "timeoutSeconds": 1}}
	stalled := s.put(app, "")
	s.markReady("stalled", 2)
	awaitResponse("stalled")

	s.call("PUT", "/v2/apps"+s.id, s.define(newVersion, nil), http.StatusConflict)
	s.put(s.define(newVersion, nil), "?force=true")
	awaitResponse("new")
	if list := s.listDeployments(s.id); slices.ContainsFunc(list, func(d deployment) bool { return d.ID == stalled }) {
		s.t.Errorf("the overridden deployment %s is still listed: %+v", stalled, list)
	}

	s.instances += 2
	s.put(object{"id": s.id, "instances": s.instances}, "?force=true")
	s.awaitDeployments()
	s.awaitHealthy(s.instances)

	// As in Marathon, forced scaling has ended the upgrade.
	s.put(s.define(newVersion, nil), "")
	s.wantCleanFinish("new")
	balancer.Verify(s.t, "old", "stalled", "new")
}

// markReady marks count tasks of a version as ready, as soon as they appear.
func (s *site) markReady(name string, count int) {
	marked := map[string]bool{}
	await(s.t, fmt.Sprint(count, " tasks are marked as ready"), func() (bool, string) {
		for _, task := range s.readApp(s.id).Tasks {
			isWanted := len(marked) < count && requestTask(task, "/health").Version == name
			if isWanted && requestTask(task, "/be-ready").Status == http.StatusOK {
				marked[string(task.ID)] = true
			}
		}
		return len(marked) == count, fmt.Sprint(marked)
	})
}

// awaitReadinessAcrossFailover checks that a new task that is not ready blocks the upgrade. A new leader repeats the check and
// continues with the same task, as in Marathon's RestartIntegrationTest.
func awaitReadinessAcrossFailover(s *site) {
	s.fields = upgradeStrategy(1, 0.5)
	s.fields["healthChecks"] = []object{}
	s.put(s.define(version{Name: "old", Fault: testapp.Unready}, nil), "")
	s.markReady("old", 2)
	s.startClients()

	id := s.put(s.define(version{Name: "new", Fault: testapp.Unready}, nil), "")
	halfway := s.awaitUnreadyTask(id)
	s.awaitFailover()
	if got := s.awaitUnreadyTask(id); !slices.Equal(got, halfway) {
		s.t.Errorf("tasks after the failover = %v, want %v", got, halfway)
	}

	s.markReady("new", 2)
	s.awaitDeployments()
	final := s.taskIDs()
	for _, task := range halfway {
		if slices.Contains(final, task) == slices.Contains(s.oldTasks, task) {
			s.t.Errorf("tasks = %v, want the new task of %v and none of %v", final, halfway, s.oldTasks)
		}
	}
	s.wantNoFailures()
}

// awaitUnreadyTask waits until one new task runs beside the old ones and is reported as not ready. It returns the IDs of all tasks.
func (s *site) awaitUnreadyTask(id string) []string {
	s.awaitDeployment(id, "has one new task, which is not ready", func(d deployment) bool {
		for _, action := range d.CurrentActions {
			for _, result := range action.ReadinessCheckResults {
				if !result.Ready && !slices.Contains(s.oldTasks, result.TaskID) {
					return len(s.taskIDs()) == s.instances+1
				}
			}
		}
		return false
	})

	s.wantOldTasks()
	return s.taskIDs()
}

// promoteAfterFailover checks that a canary waits for an operator, even under a new leader.
func promoteAfterFailover(s *site) {
	s.startBehindBalancer(2, 0.5)
	balancer := poll(s)
	id := s.put(s.define(newVersion, object{"STADION_CANARY": "1"}), "")
	awaitCanary := func() {
		s.awaitDeployment(id, "waits for a promotion", func(d deployment) bool { return d.Stall.WaitingFor == "promotion" })
		s.wantVersions("new", "old", "old")
	}
	awaitCanary()
	balancer.Verify(s.t, "old", "new")

	s.awaitFailover()
	awaitCanary()

	balancer = poll(s)
	s.call("POST", "/v2/deployments/"+id+"/promote", nil, http.StatusOK)
	s.wantCleanFinish("new")
	balancer.Verify(s.t, "new")
}

// changeWeightAcrossFailover checks T-20: each change of the weight is published as deployment_weight_event, and a new leader keeps
// the weight and can change it.
func changeWeightAcrossFailover(s *site) {
	s.start(s.define(oldVersion, nil))
	s.load.Stop() // This row sends its own requests.
	id := s.put(s.define(newVersion, object{"STADION_CANARY": "1", "STADION_CANARY_WEIGHT": "10"}), "")
	s.awaitCanaryShare(s.gateway, 10)

	change := func(action string, body, want object) {
		events := s.api().OpenEvents("event_type=deployment_weight_event", nil)
		s.call("POST", "/v2/deployments/"+id+"/"+action, body)
		event, _ := events.Next(waitTimeout, "the weight event", func(e harness.Event) bool { return e.Data["id"] == id })
		if got := event.Data["weights"]; fmt.Sprint(got) != fmt.Sprint(want) {
			s.t.Errorf("weights after %s %v = %v, want %v", action, body, got, want)
		}
	}
	change("weight", object{"percent": 60}, object{s.id: 60})
	s.awaitCanaryShare(s.gateway, 60)

	s.awaitFailover()
	fresh := s.startGateway(s.t) // This gateway can know the weight only from the new leader.
	s.awaitCanaryShare(fresh, 60)
	fresh.Stop()
	s.awaitCanaryShare(s.gateway, 60)

	unfiltered := s.api().OpenEvents("", nil)
	change("weight", object{"percent": 85}, object{s.id: 85})
	s.awaitCanaryShare(s.gateway, 85)
	change("promote", object{}, object{})
	_, earlier := unfiltered.Next(waitTimeout, "the end of the deployment", func(e harness.Event) bool {
		return e.Type == "deployment_success" && e.Data["id"] == id
	})
	if slices.ContainsFunc(earlier, func(e harness.Event) bool { return e.Type == "deployment_weight_event" }) {
		s.t.Error("a stream without event_type received deployment_weight_event, want only Marathon's events")
	}
	s.awaitCanaryShare(s.gateway, 100)
}

// awaitCanaryShare waits until the new version responds to about the given percentage of the requests. The gateway chooses
// at random, so the weights of a row must be far from each other and from the canary's share of the instances.
func (s *site) awaitCanaryShare(g *harness.Gateway, percent int) {
	const requests = 300
	share := float64(percent) / 100
	tolerance := 2 * math.Sqrt(requests*share*(1-share)) // two standard deviations

	await(s.t, fmt.Sprintf("the canary receives %d%% of the requests", percent), func() (bool, string) {
		versions := map[string]int{}
		for n := range requests {
			r := testapp.Request{URL: g.URL, Host: s.host}.Send(n)
			if r.Err != nil {
				return false, r.Err.Error()
			}
			versions[r.Version]++
		}
		return math.Abs(float64(versions["new"])-requests*share) <= tolerance, fmt.Sprint(versions)
	})
}
