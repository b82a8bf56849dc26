package server

import (
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/hostnames"
	"stadion/leader/loop"
	"stadion/leader/machine"
	"stadion/leader/taskfiles"
	"stadion/offers"
	"stadion/offers/inspect"
)

const (
	fetcherLogLines   = 5
	fetcherLogTimeout = 3 * time.Second // well below the 10 seconds after which an agent repeats a status update
	maxFetcherLogs    = 64              // logs that are read at the same time

	// maxExcusedLaunches is the number of launches of a run whose failed downloads do not count as attempts. A run has no
	// progress deadline, so it would otherwise never fail and never cause an alert.
	maxExcusedLaunches = 5
)

// newFileServer returns the server for the files of DOCKER containers.
func newFileServer(o Options, l *Listeners) *taskfiles.Server {
	return taskfiles.NewServer(l.urlForAgents(o.Hostname), o.Machine.Offers.Secrets)
}

// restrictSecretFiles tells the scheduler if the file server would withhold secrets from other machines.
func restrictSecretFiles(o Options, l *Listeners) {
	policy := o.Machine.Offers.Secrets
	if policy != nil && !policy.AllowsOpenMesos && strings.HasPrefix(l.urlForAgents(o.Hostname), "http://") {
		policy.DownloadHosts = hostnames.Own(o.Hostname)
	}
}

// urlForAgents returns the URL at which the fetchers of Mesos reach this server. It uses TLS if they can.
func (l *Listeners) urlForAgents(hostname string) string {
	hasBothSchemes := l.options.Plain && l.options.Cert != ""
	if hasBothSchemes && l.options.ClientCAs == "" { // A fetcher has no client certificate.
		if addr := l.listeners[1].Addr().(*net.TCPAddr); !addr.IP.IsLoopback() {
			return "https://" + net.JoinHostPort(hostname, strconv.Itoa(addr.Port))
		}
	}

	// Without a certificate to match, the address of the listener is more reliable than a name.
	if l.options.Plain && !l.Addr().(*net.TCPAddr).IP.IsUnspecified() {
		return l.localURL()
	}
	return l.scheme + "://" + net.JoinHostPort(hostname, strconv.Itoa(l.port))
}

// fileDelivery sits between the machine and the Mesos driver. It adds the files of DOCKER containers to launches, and
// explains failed downloads. See package taskfiles.
type fileDelivery struct {
	files    *taskfiles.Server
	next     loop.Caller
	snapshot func() *state.Snapshot
	readLog  func(inspect.Task) (string, error) // returns the end of stderr
	report   func(offers.StatusUpdate)
	reads    chan struct{} // has one element for each running readLog
}

func (t *term) newFileDelivery(driver Driver) *fileDelivery {
	return &fileDelivery{
		files:    t.front.files,
		next:     driver,
		snapshot: func() *state.Snapshot { return t.loop.Snapshot() },
		report:   func(u offers.StatusUpdate) { t.loop.Post(machine.EngineEvent{Engine: core.Mesos, Event: u}) },
		reads:    make(chan struct{}, maxFetcherLogs),
		readLog: func(task inspect.Task) (string, error) {
			ctx, cancel := context.WithTimeout(t.scope.ctx, fetcherLogTimeout)
			defer cancel()

			var log strings.Builder
			err := driver.Log(ctx, task, inspect.LogOptions{Streams: []string{"stderr"}, Tail: fetcherLogLines}, &log)
			return log.String(), err
		},
	}
}

// Send implements loop.Caller. The original calls stay unchanged, so that other readers of the batch cannot see the URLs.
func (d *fileDelivery) Send(calls []offers.Call) {
	calls = slices.Clone(calls)
	for n, call := range calls {
		accept, isAccept := call.(offers.Accept)
		if !isAccept {
			continue
		}

		accept.Operations = slices.Clone(accept.Operations)
		for k, op := range accept.Operations {
			accept.Operations[k] = d.files.Attach(op)
		}
		calls[n] = accept
	}
	d.next.Send(calls)
}

// intercept revokes the URLs of a task that is no longer staging. It returns true if the update may be about a failed
// download, and then reports the update itself. Such an update is the task's last, so a delay reorders nothing.
func (d *fileDelivery) intercept(u offers.StatusUpdate) bool {
	if u.State == core.TaskStaging {
		return false
	}
	wasPending := d.files.Revoke(u.TaskID)

	// After a failover, the master's response may arrive before the agent's update, and it lacks the agent's message.
	isUnexplained := u.State == core.TaskFailed && u.Reason == "RECONCILIATION"
	if !taskfiles.IsFetchFailure(u) && !isUnexplained {
		return false
	}
	instance, app := d.findLaunchWithFiles(u.TaskID)
	if app == nil {
		return false
	}

	// Without the log, the failure may also be due to an artifact of the definition, which is the fault of the version.
	cause := ""
	if taskfiles.IsFetchFailure(u) && (wasPending || len(app.Fetch) == 0) {
		cause = taskfiles.UnknownCause
	}

	select {
	case d.reads <- struct{}{}:
	default:
		d.report(withDownloadFailure(u, instance, cause))
		return true
	}

	go func() { // An unreachable agent must not delay the updates of other tasks.
		defer func() { <-d.reads }()

		if log, err := d.readLog(inspect.Task{ID: u.TaskID, AgentID: u.AgentID}); err == nil {
			cause = taskfiles.Diagnose(log)
		}
		d.report(withDownloadFailure(u, instance, cause))
	}()
	return true
}

// findLaunchWithFiles returns the instance and the definition of a task that has not started and downloads files. It returns
// nil for any other task.
func (d *fileDelivery) findLaunchWithFiles(task core.TaskID) (*core.Instance, *core.App) {
	name, err := core.ParseTaskID(task)
	if err != nil {
		return nil, nil
	}

	snap := d.snapshot()
	instance, exists := snap.Instance(name.Instance)
	if !exists || instance.ActiveSince != 0 {
		return nil, nil
	}

	spec, _ := snap.SpecOf(instance)
	if !d.files.Serves(spec) {
		return nil, nil
	}
	return instance, spec.(*core.App)
}

// withDownloadFailure returns the update that the machine gets for a failed download. An empty cause leaves it unchanged.
func withDownloadFailure(u offers.StatusUpdate, instance *core.Instance, cause string) offers.StatusUpdate {
	if cause == "" {
		return u
	}

	u.Reason = offers.ReasonFilesNotDownloaded
	u.Message = cause
	if !instance.Spec.IsRun() || instance.Incarnation <= maxExcusedLaunches {
		u.State = core.TaskDropped
	}
	return u
}
