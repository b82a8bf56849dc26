package watch

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/marathonapi/routing"
)

const (
	maxSingleReads  = 50    // If more apps than this need a request of their own, all apps are listed instead.
	maxBatchedReads = 2000  // If more apps than this have changed, all apps are listed instead.
	maxReplayEvents = 65536 // If more task events than this arrive during a read, the result of the read is discarded.
	readTimeout     = 2 * time.Minute
)

var (
	errStaleList = errors.New("the API returned a list that is older than the known state")
	errAbandoned = errors.New("abandoned a read from a server that no longer responds")
)

// readState tracks the pending and running reads of the API.
type readState struct {
	pending        request
	scaledApp      core.PathID // joins pending at the next tick; see postponeReadOfScaledApp
	listAt         time.Time   // when the next list is due; zero while one is being read
	retryAt        time.Time   // no read starts before this time
	backoff        time.Duration
	isRunning      bool
	eventsToReplay []taskEvent // the task events since the running read started
	overflow       bool        // more than maxReplayEvents arrived, so replay is incomplete

	startedAt   time.Time               // when the running read started
	cancel      context.CancelCauseFunc // abandons the running read
	isAbandoned bool
	// hasGap is set if events may have been missed, and no listing has started since. During that listing,
	// isClosingGap is set instead.
	hasGap, isClosingGap bool
	covering             checkpoint // the events that need no further read once the running read has succeeded
	covered              checkpoint // the events that need no further read

	position    position // the position of the last event or app list
	isStreaming bool     // the goroutine that reads the event stream has been started
	canBatch    bool     // the last list came from Stadion, which can return several named apps at once
	// changedVersion is the version of the last group change, and plannedVersion is the version of the last deployment
	// plan. A group change is normally followed by a deployment that identifies the changed apps. If no deployment
	// follows by the time groupsAt, all apps are listed.
	changedVersion, plannedVersion core.Timestamp

	readinessAt, unreachableAt, servicesAt, groupsAt time.Time
}

// position is the parsed event ID of an event or app list. It orders them within the history of a Stadion cluster. It
// is zero for Marathon, which sends no event IDs.
type position struct{ term, sequence uint64 }

// parsePosition parses an event ID of the form TERM-SEQUENCE or TERM-SEQUENCE.N.
func parsePosition(eventID string) (p position) {
	batch, _, _ := strings.Cut(eventID, ".")
	term, sequence, _ := strings.Cut(batch, "-")
	var termErr, sequenceErr error
	p.term, termErr = strconv.ParseUint(term, 10, 64)
	p.sequence, sequenceErr = strconv.ParseUint(sequence, 10, 64)
	if termErr != nil || sequenceErr != nil {
		return position{}
	}
	return p
}

func (p position) isBefore(other position) bool {
	if p == (position{}) {
		return false
	}
	if p.term != other.term {
		return p.term < other.term
	}
	return p.sequence < other.sequence
}

// scheduleList schedules a full listing after the given delay, unless a listing is already scheduled for an earlier
// time.
func (w *Watcher) scheduleList(delay time.Duration) {
	if at := time.Now().Add(delay); w.reads.listAt.IsZero() || at.Before(w.reads.listAt) {
		w.reads.listAt = at
	}
}

// scheduleRead makes sure that an app or pod is read again.
func (w *Watcher) scheduleRead(id core.PathID) {
	pending := &w.reads.pending
	if id == "" || pending.apps[id] || w.handBack.held[id] {
		return
	}

	limit := maxSingleReads
	if w.reads.canBatch {
		limit = maxBatchedReads
	}

	switch {
	case len(pending.apps) >= limit:
		w.scheduleList(0)
	case pending.apps == nil:
		pending.apps = map[core.PathID]bool{id: true}
	default:
		pending.apps[id] = true
	}
}

// schedulePolls schedules periodic reads to detect changes for which the server sends no event.
func (w *Watcher) schedulePolls(now time.Time) {
	r := &w.reads
	// The first listing is still due, and it covers everything that a poll would read.
	if !r.isStreaming {
		return
	}

	w.scheduleRead(r.scaledApp)
	r.scaledApp = ""

	if w.config.InCluster && isDue(&r.servicesAt, now, w.intervals.services) {
		r.pending.hasServices = true
	}

	if isDue(&r.readinessAt, now, w.intervals.readiness) {
		for state := range w.builder.UnsettledApps() {
			if hasUnreadyTask(state) {
				w.scheduleRead(state.ID)
			}
		}

		// The callers of a new app start as soon as it runs, and some exit if its VIP has no address.
		if w.config.InCluster && w.isAwaitingClusterIPs() {
			r.pending.hasServices = true
		}
	}

	if isDue(&r.unreachableAt, now, w.intervals.unreachable) {
		for state := range w.builder.UnsettledApps() {
			if hasUnreachableTask(state) {
				w.scheduleRead(state.ID)
			}
		}
	}

	if r.changedVersion > r.plannedVersion && now.After(r.groupsAt) {
		r.plannedVersion = r.changedVersion
		w.scheduleList(0)
	}
}

// isAwaitingClusterIPs reports whether isAwaitingClusterIP holds for an app.
func (w *Watcher) isAwaitingClusterIPs() bool {
	for state := range w.builder.Apps() {
		if isAwaitingClusterIP(state) {
			return true
		}
	}
	return false
}

// isAwaitingClusterIP reports whether an app has a VIP and should have a cluster IP, which the gateway does not know yet.
func isAwaitingClusterIP(state *routing.AppState) bool {
	kind := state.Labels[core.LabelService]
	if len(state.ClusterIPs) > 0 || kind == core.ServiceNone || kind == core.ServiceHeadless {
		return false
	}

	for _, port := range state.Definition.Ports {
		if len(discovery.ParseVIPs(port.Labels)) > 0 {
			return true
		}
	}
	return false
}

func hasUnreachableTask(state *routing.AppState) bool {
	return slices.ContainsFunc(state.Tasks, func(t routing.TaskState) bool {
		return t.IsUnreachable() && !t.IsRetained
	})
}

func hasUnreadyTask(state *routing.AppState) bool {
	return slices.ContainsFunc(state.Tasks, func(t routing.TaskState) bool { return t.IsUnready() })
}

// startRead starts the pending reads in the background, unless a read is running or has failed recently. If it
// postpones them to collect more changes, it returns the time at which they are due.
func (w *Watcher) startRead(ctx context.Context) (batchAt time.Time) {
	r := &w.reads
	now := time.Now()
	req := r.pending
	req.isList = r.isListDue(now)
	if r.isRunning || now.Before(r.retryAt) || req.isEmpty() {
		return time.Time{}
	}

	// A kill may be waiting for the read.
	isUrgent := req.isList || len(req.stops) > 0
	if due := r.startedAt.Add(w.intervals.batch); r.canBatch && !isUrgent && now.Before(due) {
		return due
	}

	f := &fetcher{
		client:     w.config.Client,
		lookupHost: w.config.LookupHost,
		canBatch:   r.canBatch,
		startedAt:  r.position,
		known:      make(map[core.PathID]*routing.AppState),
		result:     result{handBack: w.handBack},
	}
	if req.isList {
		r.listAt = time.Time{}
		req.hasCluster = true
		req.hasServices = w.config.InCluster
		for state := range w.builder.Apps() {
			f.known[state.ID] = state
		}
	}
	for id := range req.apps {
		f.known[id] = w.builder.App(id)
	}

	r.pending = request{}
	r.isRunning = true
	// A listing closes only a gap that opened before it started. A later gap sets hasGap again.
	if req.isList {
		r.isClosingGap = r.hasGap
		r.hasGap = false
	}

	// A read of single apps cannot make up for missed events, so it acknowledges nothing new during a gap. Nor does it
	// cover an app whose read is postponed.
	r.covering = r.covered
	if !r.hasGap && r.scaledApp == "" {
		r.covering = w.stream.received
	}

	abandonCtx, abandon := context.WithCancelCause(ctx)
	r.cancel = abandon
	r.isAbandoned = false
	r.startedAt = now
	w.workers.Go(func() {
		defer abandon(nil)
		readCtx, cancel := context.WithTimeout(abandonCtx, readTimeout)
		defer cancel()
		f.fetch(readCtx, req)
		// A replaced leader may still respond, and its list would undo the events that have been applied since.
		if f.hasList && f.isStale(f.eventID) {
			f.result = result{err: errStaleList}
		}
		if ctx.Err() == nil {
			w.post(ctx, func() { w.finishRead(ctx, req, &f.result) })
		}
	})
	return time.Time{}
}

// abandonRead cancels the running read, if there is one. The read is then retried like any failed read.
func (w *Watcher) abandonRead() {
	if w.reads.isRunning {
		w.reads.isAbandoned = true
		w.reads.cancel(errAbandoned)
	}
}

// finishRead applies the result of a read, and schedules a retry of the parts that failed.
func (w *Watcher) finishRead(ctx context.Context, req request, res *result) {
	r := &w.reads
	replay := r.eventsToReplay
	// Without a complete replay, the result could overwrite newer task states.
	if r.overflow {
		req.isList = true
		res = &result{err: errors.New("too many events arrived while the API was being read")}
	}
	r.isRunning = false
	r.eventsToReplay = nil
	r.overflow = false

	if res.cluster != nil && !reflect.DeepEqual(*res.cluster, w.cluster) {
		w.setCluster(*res.cluster)
	}
	if res.clusterIPs != nil {
		w.setClusterIPs(res)
	}
	if res.needsList {
		w.scheduleList(0)
	}

	if res.hasList {
		w.applyList(ctx, res, replay)
	} else {
		w.applyApps(res, replay)
	}

	if r.isClosingGap && !res.hasList {
		r.hasGap = true
	}
	r.isClosingGap = false

	hasListFailed := req.isList && !res.hasList
	for _, stop := range req.stops {
		isUnread := hasListFailed || slices.Contains(res.failed, stop.AppID)
		switch {
		case r.hasGap || res.needsList:
			// The replacement may still be unknown, so a drain could leave the app without a target.
			w.deferStop(stop)
			w.scheduleList(0)
		case isUnread && w.isAwaited():
			// The kill waits for this gateway, so the instance can serve until a read succeeds.
			w.deferStop(stop)
		default:
			w.markStopping(stop)
		}
	}

	if res.err == nil {
		if !res.needsList {
			r.covered = r.covering
		}
		w.readError = nil
		r.backoff = 0
		return
	}
	w.retryRead(req, res)
}

func (w *Watcher) retryRead(req request, res *result) {
	r := &w.reads
	if w.readError == nil || w.readError.Error() != res.err.Error() {
		w.config.Log.Warn("cannot read from the API; keeping the current routes", zap.Error(res.err))
	}

	w.readError = res.err
	w.status.Failures++
	if errors.Is(res.err, errStaleList) {
		w.status.StaleLists++
	}

	// The stream or a report has already left the server of an abandoned read. Another switch could return to it.
	if !r.isAbandoned {
		w.config.Client.SwitchServer()
	}
	r.backoff = min(max(2*r.backoff, w.intervals.minRetry), w.intervals.maxRetry)
	// Some apps were read, so the API is working. Use the minimum backoff, because a longer one would delay the updates
	// of all other apps.
	if len(res.apps) > 0 || r.isAbandoned {
		r.backoff = w.intervals.minRetry
	}
	r.retryAt = time.Now().Add(jitter(r.backoff))

	if req.isList && !res.hasList {
		w.scheduleList(0)
	}
	if req.hasCluster && res.cluster == nil {
		r.pending.hasCluster = true
	}
	for _, id := range res.failed {
		w.scheduleRead(id)
	}
}

func (w *Watcher) setClusterIPs(res *result) {
	w.clusterIPs = res.clusterIPs
	for state := range w.builder.Apps() {
		if ips := w.clusterIPs[state.ID]; !slices.Equal(ips, state.ClusterIPs) {
			state = state.Clone()
			state.ClusterIPs = ips
			w.setApp(state)
		}
	}
}

// applyList replaces the state of all apps with the result of a full listing.
func (w *Watcher) applyList(ctx context.Context, res *result, replay []taskEvent) {
	w.handBack = res.handBack
	// Marathon has not caught up on a held app, so its list says nothing about that app.
	previous := slices.DeleteFunc(slices.Collect(w.builder.Apps()), func(s *routing.AppState) bool {
		return w.handBack.held[s.ID]
	})
	for n, state := range previous {
		if state.HasVerdicts && !w.handBack.since.IsZero() { // Marathon is expected to omit Stadion's tasks.
			previous[n] = &routing.AppState{ID: state.ID, Definition: state.Definition}
		}
	}

	w.applyApps(res, replay)
	w.reconcileOmissions(previous, res.apps)

	r := &w.reads
	r.canBatch = res.eventID != ""
	listed := parsePosition(res.eventID)
	if r.position == (position{}) || r.position.isBefore(listed) {
		r.position = listed
	}

	// Only a listing ends a hold or confirms a retained target. Marathon is listed more often than Stadion, because a missed
	// event goes unnoticed without event IDs.
	switch {
	case len(w.handBack.held) > 0:
		w.scheduleList(w.intervals.probe)
	case w.status.RetainedTargets > 0:
		w.scheduleList(jitter(w.intervals.unreachable))
	case res.eventID == "":
		w.scheduleList(w.intervals.marathon)
	default:
		w.scheduleList(jitter(w.intervals.stadion))
	}

	w.hasState = true
	w.status.ListedAt = time.Now()
	// Without a stream, the list replaces the events that it reflects.
	if !w.status.IsConnected && parsePosition(w.stream.received.eventID).isBefore(listed) {
		w.stream.received.eventID = res.eventID
		w.stream.received.stops++
	}

	// The stream starts at the position of the first list, so that Stadion replays the events in between.
	if !r.isStreaming {
		r.isStreaming = true
		w.holdUntil = time.Now().Add(w.intervals.firstLookups)
		r.unreachableAt = time.Now().Add(w.intervals.unreachable)
		w.stream.received.eventID = res.eventID
		w.workers.Go(func() { w.streamEvents(ctx, res.eventID) })
	}
}

// applyApps replaces the state of the apps that were read. It then replays the events that arrived during the read.
func (w *Watcher) applyApps(res *result, replay []taskEvent) {
	for _, id := range res.missing {
		w.removeApp(id)
	}

	isRead := make(map[core.PathID]bool, len(res.apps))
	for _, state := range res.apps {
		if w.handBack.held[state.ID] {
			continue
		}
		isRead[state.ID] = true
		delete(w.retention.unlistedApps, state.ID)

		previous := w.builder.App(state.ID)
		state.ClusterIPs = w.clusterIPs[state.ID]
		state.Tasks = slices.DeleteFunc(state.Tasks, func(t routing.TaskState) bool { return w.terminated.has(t.ID) })
		if previous != nil {
			inheritHistory(state, previous, res.hasList)
		}

		// Most reads change nothing, and each changed app adds to the next rebuild.
		if !reflect.DeepEqual(state, previous) {
			w.setApp(state)
		}
	}

	for _, event := range replay {
		if isRead[event.app] {
			event.apply()
		}
	}
}

// inheritHistory copies the check results of each task from its previous state, because the API may no longer
// report them. A new Marathon leader has no health results, and a restored or imported state may lack the checks that a
// task has passed. IsStopping is not copied after a full listing, because the listing may come from a new leader that
// no longer intends to kill the task.
func inheritHistory(state, previous *routing.AppState, isList bool) {
	for n := range state.Tasks {
		task := &state.Tasks[n]
		at, found := previous.FindTask(task.ID)
		if !found || previous.Tasks[at].Launch != task.Launch {
			continue
		}

		old := &previous.Tasks[at]
		// An unproven task gets no requests, so a server that has forgotten the checks would take the whole app offline.
		if task.Availability == core.Unproven && previous.AvailabilityOf(old) != core.Unproven {
			task.Availability = core.Lapsed
			if task.State == core.TaskStaging { // An adopted task is listed as staging until its engine reports it.
				task.State = old.State
				task.StartedAt = old.StartedAt
				task.IPs = old.IPs
			}
		}
		// After a reverted takeover, Stadion's last verdict applies until Marathon has run its own check.
		if old.Availability == core.Available && !state.HasVerdicts {
			task.SetHealth(cmp.Or(task.Health, routing.Passing))
		}

		task.Health = cmp.Or(task.Health, old.Health)
		task.WasHealthy = task.WasHealthy || old.WasHealthy
		task.IsReady = task.IsReady || old.IsReady
		// A pod status may lack task IDs, so inherit the flag only while the instance stays running.
		isSameLaunch := !state.IsPod || (task.IsRunning() && old.IsRunning())
		if old.IsStopping && isSameLaunch && !isList {
			task.IsStopping = true
		}
	}
}
