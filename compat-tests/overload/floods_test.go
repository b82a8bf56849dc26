package overload

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var (
	offers  = flag.Int("overload.offers", 1000, "number of unwanted offers in the flood")
	agents  = flag.Int("overload.agents", 40, "number of agents, each sending ten offers per second")
	updates = flag.Int("overload.updates", 2000, "number of status updates sent after a master failover")
	times   = flag.Int("overload.times", 2, "number of updates per task")
)

const room = 512 // allowed memory growth during a flood, in MiB

// TestOfferFlood_Slow tests F19. The master offers all resources ten times per second regardless of filters, immediately
// rescinds every tenth offer, and keeps sending inverse offers. Each offer must be answered once (I8), and existing
// tasks must not change. An app that is launched during the flood must get each task exactly once, even though some
// accepts arrive too late.
func TestOfferFlood_Slow(t *testing.T) {
	t.Parallel()
	w := newWorld(t, *agents)
	w.fault("record_calls")
	w.api.Must(http.MethodPost, "/v2/apps", app("/steady", 20, nil), 201)
	before := w.awaitRunning("/steady", 20)
	c := w.clients()
	w.fault("ignore_filters")
	w.fault("rescind_new", "n=1000000000", "step=10")
	w.scheduleMaintenance(before)
	from := w.callStats()
	w.awaitCallStats(fmt.Sprintf("%d offers, inverse offers among them", *offers), func(a callStats) bool {
		return a.Offers.Made >= from.Offers.Made+*offers && a.Offers.Rescinded > 0 && a.Inverse.Answered > 1
	})
	c.verify(fmt.Sprintf("%d offers that nobody wants", *offers), room)

	w.fault("rescind_accepted", "n=2")
	w.api.Must(http.MethodPost, "/v2/apps", app("/raced", 20, nil), 201)
	w.awaitRunning("/raced", 20)
	w.fault("ignore_filters", "off=1")
	w.fault("rescind_new", "n=0")
	a := w.awaitCallStats("every offer has its end", func(a callStats) bool {
		return a.Offers.Open == 0 && a.Inverse.Open == 0
	})
	t.Logf("%+v", a)
	if a.Offers.AnsweredTwice+a.Offers.Unknown+a.Inverse.AnsweredTwice+a.Inverse.Unknown > 0 ||
		a.Offers.Made != a.Offers.Answered+a.Offers.Rescinded {
		t.Error("not every offer was accepted, declined or rescinded exactly once")
	}
	if a.Dropped == 0 || a.Launches-a.Dropped != 40 {
		t.Errorf("%d launches, %d of them too late; 40 are wanted", a.Launches, a.Dropped)
	}
	if now := w.awaitRunning("/steady", 20); fmt.Sprint(now) != fmt.Sprint(before) {
		t.Errorf("tasks were %v, are %v", before, now)
	}
	w.awaitSettled()
}

// scheduleMaintenance schedules maintenance in the far future for the agents of the given tasks, which triggers inverse offers.
func (w *world) scheduleMaintenance(tasks map[string]task) {
	w.Helper()
	var state struct {
		Slaves []struct{ ID, Hostname string }
	}
	w.master.Get("/slaves", &state)
	busy := map[string]bool{}
	for _, x := range tasks {
		busy[x.SlaveID] = true
	}
	var ids []object
	for _, s := range state.Slaves {
		if busy[s.ID] {
			ids = append(ids, object{"hostname": s.Hostname, "ip": s.Hostname})
		}
	}
	w.master.Must(http.MethodPost, "/api/v1",
		object{"type": "UPDATE_MAINTENANCE_SCHEDULE", "update_maintenance_schedule": object{
			"schedule": object{"windows": []object{{"machine_ids": ids,
				"unavailability": object{"start": object{"nanoseconds": time.Now().Add(
					10000 * time.Hour).UnixNano()}}}}}}}, 200)
}

// TestDuplicateAndUnexpectedUpdates tests F20. Every update arrives ten times, and then all updates are replayed ten more times in
// random order, including those of terminated tasks. Unknown tasks run and fail, and some belong to another framework. Each
// delivery must be acknowledged once (I9), a repeated update must change nothing, and unknown running tasks must be killed only on
// request (R4).
func TestDuplicateAndUnexpectedUpdates(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3)
	w.fault("record_calls")
	w.fault("duplicate_updates", "n=1000000", "times=9")
	w.api.Must(http.MethodPost, "/v2/apps", app("/steady", 10, nil), 201)
	w.api.Must(http.MethodPost, "/v2/apps", app("/short", 3, nil), 201)
	before, gone := w.awaitRunning("/steady", 10), w.awaitRunning("/short", 3)
	events := w.api.OpenEvents("", nil)
	var removal struct{ DeploymentID string }
	if err := json.Unmarshal(w.api.Must(http.MethodDelete, "/v2/apps/short", nil, 200).Body, &removal); err != nil ||
		removal.DeploymentID == "" {
		t.Fatalf("removal %+v: %v", removal, err)
	}
	atRest := func(a callStats) bool {
		return a.Updates.Unacknowledged == 0 && a.Updates.Acknowledged == a.Updates.Sent
	}
	w.awaitCallStats("every update is acknowledged, and the tasks of /short have ended", func(a callStats) bool {
		return atRest(a) && len(w.history.LiveTasks()) == len(before)
	})
	w.fault("duplicate_updates", "n=0")
	// An update is acknowledged before its event is published, so skip the events about the lifecycle of /short.
	events.Next(patience, "/short is removed", func(e harness.Event) bool {
		return e.Type == "deployment_success" && e.Data["id"] == removal.DeploymentID
	})
	from := w.callStats()
	w.fault("replay_updates", "times=10", "seed=1")
	a := w.awaitCallStats("every repetition is acknowledged", func(a callStats) bool {
		return a.Updates.Sent > from.Updates.Sent && atRest(a)
	})
	t.Logf("%d updates were sent %d times and acknowledged %d times", a.Updates.Made, a.Updates.Sent,
		a.Updates.Acknowledged)

	const id = "-9eb1-11e4-b5a4-02426a2b11c5"
	stray, older, failed, foreign := "steady.instance-00000001"+id+"._app.1", "steady.00000002"+id,
		"steady.instance-00000003"+id+"._app.1", "job-17"
	for task, state := range map[string]string{stray: "TASK_RUNNING", older: "TASK_STAGING", failed: "TASK_FAILED",
		foreign: "TASK_RUNNING"} {
		w.fault("send_unknown_update", "host=127.0.0.1", "task="+task, "state="+state)
	}
	unlaunched := "short.instance-00000004" + id + "._app.1"
	w.fault("start_foreign_task", "host=127.0.0.2", "task="+unlaunched)
	for _, task := range []string{stray, older, unlaunched} {
		harness.Await(t, patience, task+" is listed", func() (bool, string) {
			list := string(w.api.Must(http.MethodGet, "/v2/unknowntasks", nil).Body)
			return strings.Contains(list, task), list
		})
		if w.callStats().Kills[task] > 0 {
			t.Errorf("%s is killed without a cause", task)
		}
		w.api.Must(http.MethodDelete, "/v2/unknowntasks/"+task, nil, 200)
	}
	a = w.awaitCallStats("every update is acknowledged, and the foreign task is killed", func(a callStats) bool {
		return atRest(a) && a.Kills[unlaunched] > 0 && len(w.history.LiveTasks()) == len(before)
	})
	wanted := map[string]bool{stray: true, older: true, unlaunched: true}
	for task := range gone {
		wanted[task] = true
	}
	for task := range wanted {
		if a.Kills[task] == 0 {
			t.Errorf("%s runs unknown and is not killed", task)
		}
	}
	for task := range a.Kills {
		if !wanted[task] {
			t.Errorf("%s is killed", task)
		}
	}
	if a.Updates.AcknowledgedTooOften+a.Updates.Unknown > 0 {
		t.Errorf("update statistics = %+v, want no extra or unknown acknowledgments", a.Updates)
	}

	w.api.Must(http.MethodPost, "/v2/apps", app("/last", 1, nil), 201)
	_, seen := events.Next(patience, "the task of /last runs", func(e harness.Event) bool {
		return e.Type == "status_update_event" && e.Data["appId"] == "/last" && e.Data["taskStatus"] == "TASK_RUNNING"
	})
	told := ""
	for _, e := range seen {
		text := fmt.Sprint(e.Data)
		if (e.Type == "status_update_event" || e.Type == "instance_changed_event") && !strings.Contains(text, "/last") {
			t.Errorf("repeated updates caused the unexpected event %s %s", e.Type, text)
		}
		if e.Type == "unknown_instance_terminated_event" {
			told += text
		}
	}
	if !strings.Contains(told, "instance-00000003") {
		t.Errorf("no event reported the termination of the unknown task; got only %q", told)
	}
	if now := w.awaitRunning("/steady", 10); fmt.Sprint(now) != fmt.Sprint(before) {
		t.Errorf("tasks were %v, are %v", before, now)
	}
	w.awaitSettled()
}

// TestUpdateStorm_Slow tests F21. The master dies, every task accumulates health results, and all agents then reregister
// with a new master. The server must acknowledge every update while it keeps serving clients and stays within a memory
// limit.
func TestUpdateStorm_Slow(t *testing.T) {
	t.Parallel()
	tasks := *updates / *times
	w := newWorld(t, max(tasks/200, 3))
	w.fault("record_calls")
	w.api.Must(http.MethodPost, "/v2/apps", app("/storm", tasks,
		object{"healthChecks": []any{object{"protocol": "COMMAND",
			"command": object{"value": "true"}}}}), 201)
	counts := func(what string, healthy, unhealthy int) {
		t.Helper()
		harness.Await(t, patience, what, func() (bool, string) {
			var a struct {
				App struct {
					TasksHealthy, TasksUnhealthy int
					Deployments                  []any
				}
			}
			w.api.Get("/v2/apps/storm?embed=app.counts&embed=app.deployments", &a)
			return a.App.TasksHealthy == healthy && a.App.TasksUnhealthy == unhealthy && len(a.App.Deployments) == 0,
				fmt.Sprintf("%+v", a)
		})
	}
	counts("all tasks are healthy", tasks, 0)
	w.awaitCallStats("the updates of the start are acknowledged", func(a callStats) bool {
		return a.Updates.Unacknowledged == 0
	})
	w.fault("record_calls")
	c := w.clients()
	w.fault("kill_master")
	w.fault("report_health", "healthy=false", fmt.Sprintf("times=%d", *times))
	w.fault("start_master")
	a := w.awaitCallStats("all updates are acknowledged", func(a callStats) bool {
		return a.Updates.Made >= tasks**times && a.Updates.Unacknowledged == 0
	})
	c.verify(fmt.Sprintf("storm of %d updates of %d tasks", tasks**times, tasks), room+*updates/200) // 5 KiB per update
	t.Logf("%+v", a.Updates)
	if a.Updates.Made != tasks**times || a.Updates.AcknowledgedTooOften+a.Updates.Unknown > 0 || a.Launches > 0 ||
		len(a.Kills) > 0 {
		t.Errorf("call statistics = %+v, want every update created, and no launches, kills or stray acknowledgments", a)
	}
	counts("the last result of each is known", 0, tasks)
}
