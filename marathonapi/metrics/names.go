package metrics

import "strings"

// Kind is the type of a metric. It also appears in the metric's name.
type Kind int8

// The kinds of metrics.
const (
	CounterKind Kind = iota
	GaugeKind
	MeterKind
	TimerKind
	HistogramKind
)

// Metric describes one metric. Its Name ends with the kind and the unit, as in "uptime.gauge.seconds", and does not
// include the registry's prefix.
type Metric struct {
	Name string
	Kind Kind
	Help string
}

// table lists Marathon's metrics, followed by those that Stadion adds.
var table = []Metric{
	{"apps.active.gauge", GaugeKind, "Number of apps."},
	{"pods.active.gauge", GaugeKind, "Number of pods."},
	{"groups.active.gauge", GaugeKind, "Number of groups, including the root group."},
	{"deployments.active.gauge", GaugeKind, "Number of running deployments."},
	{"instances.running.gauge", GaugeKind, "Number of running instances."},
	{"instances.staged.gauge", GaugeKind, "Number of instances that were launched but are not running yet."},
	{"instances.launch-overdue.gauge", GaugeKind, "Number of instances whose launch is overdue."},
	{"instances.inflight-kills.gauge", GaugeKind, "Number of instances that are being killed."},
	{"instances.inflight-kill-attempts.gauge", GaugeKind,
		"Number of kill attempts for the instances that are being killed."},
	{"uptime.gauge.seconds", GaugeKind, "Time since the process started."},
	{"leadership.duration.gauge.seconds", GaugeKind, "Time since this server became the leader; 0 on a standby."},
	{"http.requests.active.gauge", GaugeKind, "Number of HTTP requests in progress."},
	{"http.event-streams.active.gauge", GaugeKind, "Number of open event streams."},
	{"debug.offer-matcher.tokens.gauge", GaugeKind, "Number of remaining launch tokens."},
	{"debug.offer-matcher.queue.size.gauge", GaugeKind, "Number of offers waiting to be matched."},
	{"debug.root-group.updates.active.gauge", GaugeKind, "Number of pending updates to the root group."},
	{"jvm.memory.heap.used.gauge.bytes", GaugeKind, "Heap memory in use."},
	{"jvm.memory.heap.committed.gauge.bytes", GaugeKind, "Heap memory obtained from the operating system."},
	{"jvm.memory.heap.max.gauge.bytes", GaugeKind,
		"Memory limit, or the memory obtained from the operating system if there is no limit."},
	{"jvm.memory.total.used.gauge.bytes", GaugeKind, "Total memory obtained from the operating system."},
	{"jvm.threads.active.gauge", GaugeKind, "Number of goroutines."},
	{"jvm.gc.go.collections.count.gauge", GaugeKind, "Number of garbage collections."},

	{"deployments.counter", CounterKind, "Number of deployments started."},
	{"deployments.dismissed.counter", CounterKind,
		"Number of changes rejected because too many deployments were running."},
	{"tasks.launched.counter", CounterKind, "Number of tasks and task groups launched."},
	{"mesos.calls.revive.counter", CounterKind, "Number of times that offers were revived for a role."},
	{"mesos.calls.suppress.counter", CounterKind, "Number of times that offers were suppressed for a role."},
	{"mesos.offer-operations.launch.counter", CounterKind, "Number of LAUNCH operations."},
	{"mesos.offer-operations.launch-group.counter", CounterKind, "Number of LAUNCH_GROUP operations."},
	{"mesos.offer-operations.reserve.counter", CounterKind, "Number of RESERVE operations."},
	{"mesos.offers.incoming.counter", CounterKind, "Number of offers received."},
	{"mesos.offers.used.counter", CounterKind, "Number of offers accepted with an operation."},
	{"mesos.offers.declined.counter", CounterKind, "Number of offers declined."},
	{"mesos.task.oom.memory-limit-exceeded.counter", CounterKind, "Number of tasks that exceeded their memory limit."},
	{"mesos.task.oom.memory-limit-unfulfillable.counter", CounterKind,
		"Number of tasks whose memory request could not be met."},
	{"persistence.gc.runs.counter", CounterKind, "Number of cleanups of old versions."},
	{"http.requests.size.counter.bytes", CounterKind, "Total size of request bodies."},
	{"http.responses.size.counter.bytes", CounterKind, "Total size of uncompressed responses."},
	{"http.responses.size.gzipped.counter.bytes", CounterKind, "Total size of compressed responses."},
	{"http.responses.event-stream.size.counter.bytes", CounterKind, "Total size of event stream responses."},
	{"debug.mesos.offers.unprocessable.counter", CounterKind, "Number of offers declined without being matched."},
	{"debug.mesos.offers.saving-tasks-errors.counter", CounterKind, "Number of launches that could not be stored."},

	{"http.requests.duration.timer.seconds", TimerKind, "Duration of HTTP requests."},
	{"http.requests.get.duration.timer.seconds", TimerKind, "Duration of GET requests."},
	{"http.requests.post.duration.timer.seconds", TimerKind, "Duration of POST requests."},
	{"http.requests.put.duration.timer.seconds", TimerKind, "Duration of PUT requests."},
	{"http.requests.patch.duration.timer.seconds", TimerKind, "Duration of PATCH requests."},
	{"http.requests.delete.duration.timer.seconds", TimerKind, "Duration of DELETE requests."},
	{"http.requests.head.duration.timer.seconds", TimerKind, "Duration of HEAD requests."},
	{"http.requests.options.duration.timer.seconds", TimerKind, "Duration of OPTIONS requests."},
	{"http.requests.other.duration.timer.seconds", TimerKind, "Duration of requests with other methods."},
	{"persistence.gc.scan.duration.timer.seconds", TimerKind, "Duration of scans for old versions."},
	{"persistence.gc.compaction.duration.timer.seconds", TimerKind, "Duration of etcd compactions."},
	{"debug.mesos.offers.matching-duration.timer.seconds", TimerKind, "Time spent matching offers."},
	{"debug.mesos.offers.saving-tasks-duration.timer.seconds", TimerKind, "Time spent storing launches."},
	{"debug.publishing-task-status-update-duration.timer.seconds", TimerKind, "Time spent publishing status updates."},
	{"debug.killing-unknown-task-duration.timer.seconds", TimerKind, "Time spent killing unknown tasks."},
	{"debug.persistence.operations.store.duration.timer.seconds", TimerKind, "Time spent committing batches to etcd."},
	{"debug.persistence.operations.get.duration.timer.seconds", TimerKind, "Time spent loading the state from etcd."},

	{"http.responses.1xx.rate.meter", MeterKind, "Rate of 1xx responses."},
	{"http.responses.2xx.rate.meter", MeterKind, "Rate of 2xx responses."},
	{"http.responses.3xx.rate.meter", MeterKind, "Rate of 3xx responses."},
	{"http.responses.4xx.rate.meter", MeterKind, "Rate of 4xx responses."},
	{"http.responses.5xx.rate.meter", MeterKind, "Rate of 5xx responses."},

	{"stadion.batch.rows.histogram", HistogramKind, "Number of rows per committed batch."},
	{"stadion.batch.events.histogram", HistogramKind, "Number of events per batch."},
	{"stadion.launch.request-to-committed.timer.seconds", TimerKind,
		"Time from receiving a change until it is stored."},
	{"stadion.launch.queued-to-offer.timer.seconds", TimerKind,
		"Time from queueing an instance until an offer matches."},
	{"stadion.launch.offer-to-accept.timer.seconds", TimerKind,
		"Time from a matching offer until the launch is stored and sent."},
	{"stadion.launch.accept-to-running.timer.seconds", TimerKind, "Time from a matching offer until TASK_RUNNING."},
	{"stadion.launch.running-to-healthy.timer.seconds", TimerKind,
		"Time from TASK_RUNNING until all health checks first pass."},
	{"stadion.instances.waiting.gauge", GaugeKind,
		"Number of instances waiting for an offer or for a launch delay to expire."},
	{"stadion.instances.outdated.gauge", GaugeKind,
		"Number of instances with an outdated configuration that no deployment is replacing."},
	{"stadion.gateways.registered.gauge", GaugeKind, "Number of gateways that have registered with the leader."},
	{"stadion.gateways.stale.gauge", GaugeKind,
		"Number of registered gateways that are stale, reach no task or have stopped reporting, and of unreadable marathon-lbs."},
	{"stadion.tokens.expiring.gauge", GaugeKind, "Number of API tokens that are in use and expire within 14 days."},
	{"stadion.instances.stranded.gauge", GaugeKind,
		"Number of instances on an engine that the server is not configured for, such as Mesos without --master."},
	{"stadion.safe-mode.gauge", GaugeKind, "1 while an engine is in safe mode. See GET /v2/safemode."},
	{"stadion.volumes.orphaned.gauge", GaugeKind, "Number of retained orphaned volumes. See GET /v2/volumes."},
	{"stadion.queue.specs.gauge", GaugeKind,
		"Number of apps and pods waiting for offers, excluding those with a launch delay."},
	{"stadion.inbox.commands.gauge", GaugeKind, "Number of commands waiting for the scheduler loop."},
	{"stadion.inbox.events.gauge", GaugeKind,
		"Number of engine events and health check results waiting for the scheduler loop."},
	{"stadion.snapshot.age.gauge.seconds", GaugeKind,
		"Age of the oldest change that is not yet stored and visible to API clients."},
	{"stadion.loop.max-iteration.gauge.seconds", GaugeKind,
		"Longest iteration of the scheduler loop in the last 10 to 20 seconds."},
	{"stadion.gc.longest-pause.gauge.seconds", GaugeKind, "Longest garbage collection pause in the last 20 seconds."},
	{"jobs.active.gauge", GaugeKind, "Number of active job runs."},
	{"jobs.started.counter", CounterKind, "Number of job runs started."},
	{"jobs.failed.counter", CounterKind, "Number of job runs that failed or were stopped."},
	{"stadion.jobs.defined.gauge", GaugeKind, "Number of jobs and workflows."},
	{"stadion.jobs.waiting.gauge", GaugeKind, "Number of job runs waiting for an offer."},
	{"stadion.jobs.history.gauge", GaugeKind,
		"Number of finished job runs that are retained."},
	{"stadion.jobs.lag.timer.seconds", TimerKind, "Delay from a run's scheduled time until the run is stored."},
	{"stadion.jobs.wait.timer.seconds", TimerKind, "Time from creating a run until its first task is running."},
	{"stadion.jobs.skipped.concurrency.counter", CounterKind,
		"Number of runs skipped because another run was still active."},
	{"stadion.jobs.skipped.deadline.counter", CounterKind,
		"Number of runs skipped because their starting deadline had passed."},
	{"stadion.jobs.skipped.limit.counter", CounterKind,
		"Number of runs skipped because their job had too many active runs."},
	{"stadion.jobs.skipped.disabled.counter", CounterKind,
		"Number of manual runs skipped because their job was disabled."},
	{"stadion.jobs.skipped.migration.counter", CounterKind,
		"Number of runs skipped because their job was being migrated."},
	{"stadion.jobs.skipped.no-leader.counter", CounterKind,
		"Number of runs skipped because there was no leader at their scheduled time."},
	{"stadion.store.rows.counter", CounterKind, "Number of rows written to etcd."},
	{"stadion.store.commit-time.counter.microseconds", CounterKind, "Total time spent on commits to etcd."},
	{"stadion.store.unavailable.gauge", GaugeKind, "1 while etcd does not accept writes."},
	{"stadion.store.used.gauge.bytes", GaugeKind,
		"Space in use in etcd, including history that has not been compacted."},
	{"stadion.store.file.gauge.bytes", GaugeKind, "Size of etcd's database file, which counts against its quota."},
	{"stadion.store.quota.gauge.bytes", GaugeKind, "Storage quota of etcd; 0 while it is unknown."},
	{"stadion.store.full.gauge", GaugeKind, "1 while etcd's NOSPACE alarm is raised."},
	{"stadion.state.size.gauge.bytes", GaugeKind, "Size of all apps, pods, jobs and their history."},
	{"stadion.capacity.missing.gauge", GaugeKind, "Number of new agents that the waiting instances need."},
	{"stadion.capacity.idle.gauge", GaugeKind,
		"Number of agents with a capacity rule that have run no tasks for 10 minutes."},
	{"stadion.capacity.problems.gauge", GaugeKind,
		"Number of problems that GET /v2/capacity reports, such as an unreachable master or a failing webhook."},
	{"stadion.state.budget.gauge.bytes", GaugeKind, "State size at which new work is rejected."},
	{"stadion.state.rejected.counter", CounterKind,
		"Number of requests rejected because the state budget was exhausted."},
	{"stadion.alerts.active.gauge", GaugeKind, "Number of firing alerts."},
	{"stadion.alerts.sent.counter", CounterKind, "Number of alert messages delivered to receivers or Alertmanager."},
	{"stadion.alerts.failures.counter", CounterKind, "Number of failed attempts to deliver an alert message."},
	{"stadion.alerts.dropped.counter", CounterKind,
		"Number of alert messages that were abandoned after failed retries or because a limit was reached."},
	{"stadion.secrets.reads.counter", CounterKind, "Number of attempts to read a secret from its provider."},
	{"stadion.secrets.failures.counter", CounterKind, "Number of failed attempts to read a secret."},
	{"stadion.secrets.stale.gauge", GaugeKind, "Number of cached secrets whose provider is unavailable."},
	{"stadion.auth.logins.counter", CounterKind, "Number of sessions created by single sign-on."},
	{"stadion.auth.rejected.counter", CounterKind, "Number of requests and logins rejected because of invalid credentials."},
	{"stadion.usage.failures.counter", CounterKind, "Number of failed requests for CPU and memory usage."},
	{"stadion.autoscale.changes.counter", CounterKind, "Number of instance counts that the autoscaler has changed."},
	{"stadion.autoscale.blocked.gauge", GaugeKind, "Number of apps whose autoscaler is restricted by a safeguard."},
	{"stadion.files.refused.gauge", GaugeKind,
		"Number of credentials, permissions and TLS configurations whose files failed to reload."},
	{"stadion.problems.redundancy.gauge", GaugeKind, "Number of problems of servers and etcd members that are down or cut off."},
	{"stadion.problems.too-few-servers.gauge", GaugeKind, "Number of problems caused by too few servers."},
	{"stadion.problems.disk.gauge", GaugeKind, "Number of servers whose disk is almost full."},
	{"stadion.problems.clone.gauge", GaugeKind, "Number of signs that two machines use the same identity."},
	{"stadion.problems.backup.gauge", GaugeKind, "Number of servers whose scheduled backups fail or are overdue."},
	{"stadion.problems.certificate.gauge", GaugeKind, "Number of certificates of servers that expire soon or have expired."},
	{"stadion.problems.configuration.gauge", GaugeKind, "Number of differences between the servers, and of invalid configuration files."},
	{"stadion.problems.machine.gauge", GaugeKind, "Number of problems of machine services."},
	{"stadion.problems.vault.gauge", GaugeKind, "Number of problems of this server's connection to Vault."},
	{"stadion.problems.gateway.gauge", GaugeKind, "Number of problems with the gateways' certificates, ports and files, up to 6."},
	{"stadion.problems.scheduler.gauge", GaugeKind, "Number of problems of the leader's engines, tasks and storage."},
}

// taskStates lists the values of <state> in mesos.task-updates.<state>.counter.
var taskStates = []string{"task-staging", "task-starting", "task-running", "task-killing", "task-finished",
	"task-failed", "task-killed", "task-error",
	"task-lost", "task-dropped", "task-unreachable", "task-gone", "task-gone-by-operator", "task-unknown"}

// taskUpdateCounters maps a Mesos task state to the name of its counter, without the engine prefix.
var taskUpdateCounters = map[string]string{}

func init() {
	for _, s := range taskStates {
		name := "task-updates." + s + ".counter"
		taskUpdateCounters[strings.ToUpper(strings.ReplaceAll(s, "-", "_"))] = name
		table = append(table, Metric{mesosPrefix + name, CounterKind, "Number of task status updates with this state."})
	}
}

// bucketedTimers lists the timers that are also exported as Prometheus histograms, with "histogram" instead of "timer"
// in the name. A timer's percentiles come from a short-lived sample, so they can miss events between two scrapes.
// Buckets count every event, and can be aggregated across servers.
var bucketedTimers = map[string]bool{
	"http.requests.duration.timer.seconds":                      true,
	"debug.mesos.offers.matching-duration.timer.seconds":        true,
	"debug.persistence.operations.store.duration.timer.seconds": true,
	"stadion.launch.request-to-committed.timer.seconds":         true,
	"stadion.launch.queued-to-offer.timer.seconds":              true,
	"stadion.launch.offer-to-accept.timer.seconds":              true,
	"stadion.launch.accept-to-running.timer.seconds":            true,
	"stadion.launch.running-to-healthy.timer.seconds":           true,
}

// buckets holds the upper bounds of the histogram buckets in seconds. They cover durations from 1 ms (a commit on a
// fast disk) to ten minutes (a slow image pull).
var buckets = []float64{0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 120, 300, 600}
