package metrics

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sort"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const limit = 2 * time.Minute

func TestMain(m *testing.M) { harness.Main(m) }

// alwaysZero lists the metrics that this test does not change, with the reason.
var alwaysZero = map[string]string{
	"http.responses.1xx.rate.meter":                     "the server has no 1xx of its own",
	"http.responses.5xx.rate.meter":                     "a 5xx is an error of the server",
	"instances.launch-overdue.gauge":                    "launches are looked at for the first time after 30 s; a test of leader/machine moves it",
	"mesos.task.oom.memory-limit-exceeded.counter":      "no task exceeds its memory; a test of cmd/stadion moves it",
	"mesos.task.oom.memory-limit-unfulfillable.counter": "no master says so (D-50)",
	"persistence.gc.compaction.duration.timer.seconds":  "etcd is compacted every minute",
	"debug.mesos.offers.unprocessable.counter":          "no offer waits for so long",
	"debug.mesos.offers.saving-tasks-errors.counter":    "etcd takes all writes",
	"debug.killing-unknown-task-duration.timer.seconds": "there is no unknown task; a test of cmd/stadion moves it",
	"debug.offer-matcher.queue.size.gauge":              "offers wait for a moment only",
	"debug.root-group.updates.active.gauge":             "changes wait for a moment only",
	"stadion.inbox.commands.gauge":                      "changes wait for a moment only",
	"stadion.inbox.events.gauge":                        "events wait for a moment only",
	"stadion.snapshot.age.gauge.seconds":                "readers are behind for a moment only",
	"stadion.store.unavailable.gauge":                   "etcd takes all writes",
	"stadion.capacity.missing.gauge":                    "there is no capacity file; TestCapacitySignals covers it",
	"stadion.capacity.idle.gauge":                       "needs 10 minutes; TestOnlyIdleAgentsAreRemoved counts it",
	"stadion.capacity.problems.gauge":                   "there is no capacity file; TestCapacitySignals covers it",
	"stadion.store.full.gauge":                          "etcd has room; a test of cmd/stadion moves it",
	"stadion.state.rejected.counter":                    "the state budget is not exhausted",
	"stadion.files.refused.gauge":                       "no file changes; a test of cmd/stadion moves it",
	"stadion.gc.longest-pause.gauge.seconds":            "there may be no garbage collection for 20 s",
	"stadion.gateways.registered.gauge":                 "no gateway registers; a test of compat-tests/gateway moves it",
	"stadion.gateways.stale.gauge":                      "no gateway registers",
	"stadion.tokens.expiring.gauge":                     "no token is in use",
	"stadion.instances.outdated.gauge":                  "no rollout is stopped; a test of leader/machine moves it",
	"stadion.instances.stranded.gauge":                  "no engine is removed; TestSwitchingMesosOffEarly_Slow covers it",
	"stadion.alerts.active.gauge":                       "alerts are off; TestAlertsAreDeliveredDirectly covers it",
	"stadion.alerts.sent.counter":                       "alerts are off; TestAlertsAreDeliveredDirectly covers it",
	"stadion.alerts.failures.counter":                   "alerts are off; TestAlertsAreDeliveredDirectly covers it",
	"stadion.alerts.dropped.counter":                    "alerts are off; TestDeliveryIsAbandonedAfterAnHour covers it",
	"stadion.secrets.reads.counter":                     "no provider is configured; TestVaultOutage covers it",
	"stadion.secrets.failures.counter":                  "no provider is configured; TestVaultOutage covers it",
	"stadion.secrets.stale.gauge":                       "no provider is configured; TestVaultOutage covers it",
	"stadion.auth.logins.counter":                       "needs OIDC; TestLoginsAreAuditedWithoutSecrets covers it",
	"stadion.auth.rejected.counter":                     "authentication is disabled; TestTokensOnStandby covers it",
	"stadion.usage.failures.counter":                    "every agent responds; TestUsageOfSimulatedAgents covers it",
	"stadion.autoscale.changes.counter":                 "no app is autoscaled; TestAutoscalingByPrometheusQuery covers it",
	"stadion.autoscale.blocked.gauge":                   "no app is autoscaled; TestAutoscalingByPrometheusQuery covers it",
	"stadion.safe-mode.gauge":                           "the master knows all tasks; a test of leader/machine moves it",
	"stadion.volumes.orphaned.gauge":                    "an instance explains every volume; a test of leader/machine moves it",
	"mesos.task-updates.task-staging.counter":           "only a reconciliation in the moment of a launch sees it",
	"mesos.task-updates.task-error.counter":             "needs a master's fault",
	"mesos.task-updates.task-lost.counter":              "not sent to partition-aware frameworks",
	"mesos.task-updates.task-dropped.counter":           "needs a master's fault",
	"mesos.task-updates.task-gone.counter":              "needs a master's fault",
	"mesos.task-updates.task-gone-by-operator.counter":  "needs an operator",
	"mesos.task-updates.task-unknown.counter":           "needs a master's fault",
	"mesos.task-updates.task-unreachable.counter":       "needs a lost agent",
	"stadion.jobs.skipped.concurrency.counter":          "no run of a schedule outlasts its period",
	"stadion.jobs.skipped.deadline.counter":             "no run is late",
	"stadion.jobs.skipped.disabled.counter":             "no job is disabled",
	"stadion.jobs.skipped.limit.counter":                "no job has a hundred runs",
	"stadion.jobs.skipped.migration.counter":            "no job is migrated",
	"stadion.jobs.skipped.no-leader.counter":            "there always is a leader",
	"stadion.problems.backup.gauge":                     "the cluster has no such problem",
	"stadion.problems.certificate.gauge":                "the cluster has no such problem",
	"stadion.problems.clone.gauge":                      "the cluster has no such problem",
	"stadion.problems.configuration.gauge":              "the cluster has no such problem",
	"stadion.problems.disk.gauge":                       "the cluster has no such problem",
	"stadion.problems.gateway.gauge":                    "the cluster has no such problem",
	"stadion.problems.machine.gauge":                    "the cluster has no such problem",
	"stadion.problems.redundancy.gauge":                 "the cluster has no such problem",
	"stadion.problems.scheduler.gauge":                  "the cluster has no such problem",
	"stadion.problems.too-few-servers.gauge":            "the cluster has no such problem",
	"stadion.problems.vault.gauge":                      "the cluster has no such problem",
}

type object = map[string]any

// TestEveryMetricBecomesNonzero triggers every kind of operation and expects a nonzero value for every metric that is not listed in
// alwaysZero.
func TestEveryMetricBecomesNonzero(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	harness.KillLeftovers(t, dir)
	ports := harness.NewPorts(t)
	etcd := harness.StartEtcd(t, ports)
	_, master := harness.Minimesos(t, dir)
	p := harness.Start(t, "server", "--master", master, "--etcd_endpoints", etcd.Endpoint, "--http_address",
		"127.0.0.1", "--http_port", fmt.Sprint(ports.Next(t)), "--hostname", "127.0.0.1",
		"--mesos_role", "stadion", "--mesos_authentication_principal", "stadion", "--enable_features", "task_killing",
		"--max_running_deployments", "2", "--launch_tokens", "1000",
		"--disable_metrics_histogram_reservoir_reset_periodically", "--kill_retry_timeout", "200")
	w := &run{T: t, API: harness.NewAPI(t, p.Ready()), nonzero: map[string]bool{}}
	stream := w.OpenEvents("", nil)
	w.launches()
	w.scrape()
	w.kills()
	w.rejections()
	w.methods()
	w.versions()
	w.until("no offers are wanted", "mesos.calls.suppress.counter") // must precede the job that waits forever
	w.jobs()
	stream.Cancel()
	harness.Await(t, limit, "every metric has moved", func() (bool, string) {
		w.scrape()
		var left []string
		for name, moved := range w.nonzero {
			if !moved && alwaysZero[name] == "" {
				left = append(left, name)
			}
		}
		sort.Strings(left)
		return len(left) == 0, strings.Join(left, " ")
	})
	for name := range alwaysZero {
		if _, there := w.nonzero[name]; !there {
			t.Errorf("%s is not a known metric", name)
		}
	}
}

// run is a server and the metrics that it has reported so far.
type run struct {
	*testing.T
	*harness.API
	nonzero map[string]bool // metrics that have been nonzero, by name without the prefix
}

// scrape reads all metrics.
func (w *run) scrape() {
	w.Helper()
	var m struct {
		Counters, Meters, Timers, Histograms map[string]struct{ Count float64 }
		Gauges                               map[string]struct{ Value float64 }
	}
	res := w.Must(http.MethodGet, "/metrics", nil)
	if err := json.Unmarshal(res.Body, &m); err != nil {
		w.Fatalf("%v in %s", err, res.Body)
	}
	note := func(name string, v float64) {
		name = strings.TrimPrefix(name, "marathon.")
		w.nonzero[name] = w.nonzero[name] || v != 0
	}
	for _, kind := range []map[string]struct{ Count float64 }{m.Counters, m.Meters, m.Timers, m.Histograms} {
		for name, v := range kind {
			note(name, v.Count)
		}
	}
	for name, v := range m.Gauges {
		note(name, v.Value)
	}
}

func (w *run) until(what, name string) {
	w.Helper()
	harness.Await(w, limit, what, func() (bool, string) { w.scrape(); return w.nonzero[name], name })
}

// launches starts an app with a health check, a pod, a resident app, and tasks that fail or finish.
func (w *run) launches() {
	web := object{"id": "/web", "cmd": "exec python3 -S -m http.server $PORT0 --bind $HOST", "cpus": 0.1, "mem": 32,
		"portDefinitions": []any{object{"port": 0}},
		"healthChecks": []any{object{"protocol": "HTTP", "path": "/", "portIndex": 0, "intervalSeconds": 1,
			"timeoutSeconds": 5, "gracePeriodSeconds": 60}}}
	w.Must(http.MethodPost, "/v2/apps", web, 201)
	w.AwaitDeployments(w, limit)
	w.Must(http.MethodPost, "/v2/pods", object{"id": "/pod",
		"containers": []any{object{"name": "one", "exec": object{"command": object{"shell": "sleep 1000"}},
			"resources": object{"cpus": 0.1, "mem": 32}}}}, 201)
	w.AwaitDeployments(w, limit)
	w.Must(http.MethodPost, "/v2/apps", object{"id": "/resident", "cmd": "sleep 1000", "cpus": 0.1, "mem": 32,
		"container": object{"type": "MESOS", "volumes": []any{object{"containerPath": "data", "mode": "RW",
			"persistent": object{"size": 10}}}}}, 201)
	w.AwaitDeployments(w, limit)
	for id, cmd := range map[string]string{"/fails": "exit 7", "/ends": "exit 0"} {
		w.Must(http.MethodPost, "/v2/apps", object{"id": id, "cmd": cmd, "cpus": 0.1, "mem": 32}, 201)
		w.until("a task ends", map[string]string{"/fails": "mesos.task-updates.task-failed.counter",
			"/ends": "mesos.task-updates.task-finished.counter"}[id])
		w.Must(http.MethodDelete, "/v2/apps"+id+"?force=true", nil)
		w.AwaitDeployments(w, limit)
	}
}

// kills kills a task that ignores SIGTERM, so that the kill can be observed in flight.
func (w *run) kills() {
	w.Must(http.MethodPost, "/v2/apps", object{"id": "/stubborn",
		"cmd": "trap '' TERM; while true; do sleep 0.1; done", "cpus": 0.1, "mem": 32,
		"taskKillGracePeriodSeconds": 2}, 201)
	w.AwaitDeployments(w, limit)
	w.Must(http.MethodDelete, "/v2/apps/stubborn/tasks", nil)
	w.until("a kill is in flight", "instances.inflight-kills.gauge")
	w.until("it was sent", "instances.inflight-kill-attempts.gauge")
	w.until("its task is killed", "mesos.task-updates.task-killed.counter")
	w.Must(http.MethodDelete, "/v2/apps/stubborn?force=true", nil)
	w.AwaitDeployments(w, limit)
}

// rejections starts the maximum number of deployments and then one more.
func (w *run) rejections() {
	for n := range 2 {
		w.Must(http.MethodPost, "/v2/apps", object{"id": fmt.Sprintf("/big%d", n), "cmd": "sleep 1", "cpus": 1000,
			"mem": 32}, 201)
	}
	w.scrape()
	w.Must(http.MethodPost, "/v2/apps", object{"id": "/big2", "cmd": "sleep 1", "cpus": 1000, "mem": 32}, 403)
	for n := range 2 {
		w.Must(http.MethodDelete, fmt.Sprintf("/v2/apps/big%d?force=true", n), nil)
	}
	w.AwaitDeployments(w, limit)
}

// methods sends requests with every HTTP method, and requests that cause a redirect and a compressed response.
func (w *run) methods() {
	for _, method := range []string{"GET", "HEAD", "OPTIONS", "PATCH", "PUT", "TRACE"} {
		w.Do(method, "/v2/apps", nil)
	}
	w.Must(http.MethodGet, "/", nil, 302)
	req, err := http.NewRequest(http.MethodGet, w.URL+"/v2/apps", nil)
	if err != nil {
		w.Fatal(err)
	}
	req.Header.Set("Accept-Encoding", "gzip")
	res, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		w.Fatal(err)
	}
	_ = res.Body.Close()
}

// versions makes enough changes to trigger the garbage collection of old versions.
func (w *run) versions() {
	for n := range 110 {
		w.Must(http.MethodPut, "/v2/apps/many", object{"id": "/many", "cmd": fmt.Sprint("sleep ", n), "instances": 0,
			"cpus": 0.1, "mem": 32}, 200, 201)
		if n%20 == 0 {
			w.AwaitDeployments(w, limit)
		}
	}
}

// jobs starts a scheduled job that fails and a job that fits on no agent.
func (w *run) jobs() {
	w.Must(http.MethodPost, "/v1/scheduler/iso8601",
		`{"name":"fails","command":"sleep 1; exit 1","retries":0,"schedule":"R1//PT1H"}`)
	w.Must(http.MethodPost, "/v1/jobs", `{"id":"large","run":{"cmd":"true","cpus":1000,"mem":32,"disk":0}}`)
	w.Must(http.MethodPost, "/v1/jobs/large/runs", nil)
}
