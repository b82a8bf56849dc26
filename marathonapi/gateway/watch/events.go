package watch

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/marathonapi/client"
	"stadion/marathonapi/routing"
)

// appPosted holds the fields of api_post_event that the gateway uses.
type appPosted struct {
	App struct {
		ID          core.PathID    `json:"id"`
		Instances   int            `json:"instances"`
		Version     core.Timestamp `json:"version"`
		VersionInfo struct {
			LastConfigChangeAt core.Timestamp `json:"lastConfigChangeAt"`
		} `json:"versionInfo"`
	} `json:"appDefinition"`
}

// taskEvent is an event that changes the tasks of an app.
type taskEvent struct {
	app   core.PathID
	apply func()
}

// streamState tracks the current attempt to read the event stream.
type streamState struct {
	received checkpoint              // the last event, or the first list if no event has arrived
	activeAt time.Time               // when the attempt started or last delivered an event
	cancel   context.CancelCauseFunc // abandons the attempt; nil before the first one
}

// eventHandlers holds the handler for each event type that the gateway subscribes to.
var eventHandlers = map[string]func(*Watcher, client.Event) error{
	"status_update_event":           decodeWith(newStatusUpdate, (*Watcher).onStatusUpdate),
	"health_status_changed_event":   decodeFor((*Watcher).onHealthChange),
	"instance_health_changed_event": decodeFor((*Watcher).onInstanceHealthChange),
	"instance_stopping_event":       decodeWith(newInstanceStopping, (*Watcher).onInstanceStopping),
	"instance_availability_event":   decodeFor((*Watcher).onAvailabilityChange),
	"api_post_event":                decodeFor((*Watcher).onAppPosted),
	"app_terminated_event":          decodeFor(func(w *Watcher, e *core.AppTerminated) { w.scheduleRead(e.AppID) }),
	"group_change_success":          decodeFor((*Watcher).onGroupChange),
	"deployment_info":               decodeFor((*Watcher).onDeploymentStep),
	"deployment_success":            decodeFor((*Watcher).onDeploymentEnd),
	"deployment_failed":             decodeFor((*Watcher).onDeploymentEnd),
	"deployment_weight_event":       decodeFor((*Watcher).onWeightChange),
	"scheduler_reregistered_event":  decodeFor((*Watcher).onReregistration),
}

// newStatusUpdate preallocates one element per list, which is the usual length. The decoder would otherwise allocate ten.
func newStatusUpdate() *core.StatusUpdated {
	return &core.StatusUpdated{IPAddresses: make([]core.IPAddress, 0, 1), Ports: make([]int, 0, 1)}
}

// newInstanceStopping preallocates its list like newStatusUpdate.
func newInstanceStopping() *core.InstanceStopping {
	return &core.InstanceStopping{TaskIDs: make([]core.TaskID, 0, 1)}
}

func decodeFor[T any](handle func(*Watcher, *T)) func(*Watcher, client.Event) error {
	return decodeWith(func() *T { return new(T) }, handle)
}

func decodeWith[T any](newBody func() *T, handle func(*Watcher, *T)) func(*Watcher, client.Event) error {
	return func(w *Watcher, event client.Event) error {
		body := newBody()
		if err := event.DecodeInto(body); err != nil {
			return err
		}
		handle(w, body)
		return nil
	}
}

// streamEvents reads the events after lastID until ctx is canceled. It reconnects after each failure.
func (w *Watcher) streamEvents(ctx context.Context, lastID string) {
	// Without plan-format=light, Marathon includes all apps in each deployment event.
	query := url.Values{"plan-format": {"light"}}
	for eventType := range eventHandlers {
		query.Add("event_type", eventType)
	}

	backoff := w.intervals.minRetry
	for isFirst := true; ; isFirst = false {
		header := http.Header{}
		isResuming := lastID != ""
		if isResuming {
			header.Set("Last-Event-ID", lastID)
		}

		attemptCtx, cancel := context.WithCancelCause(ctx)
		w.post(ctx, func() {
			w.stream.cancel = cancel
			w.stream.activeAt = time.Now()
		})

		stream, err := w.config.Client.OpenStream(attemptCtx, query, header)
		if err == nil {
			w.post(ctx, func() { w.onConnect(isFirst, isResuming) })
			openedAt := time.Now()
			lastID, err = w.readStream(ctx, stream, lastID)
			// A server that accepts the stream and closes it at once must not cause a tight loop.
			if time.Since(openedAt) > backoff {
				backoff = w.intervals.minRetry
			}
		}

		isAbandoned := attemptCtx.Err() != nil
		cancel(nil)
		if ctx.Err() != nil {
			return
		}

		w.post(ctx, func() { w.onDisconnect(err) })
		if isAbandoned {
			continue // A report has just reached the leader through the current server.
		}

		w.config.Client.SwitchServer()
		if !ctxtime.Sleep(ctx, jitter(backoff)) {
			return
		}

		// Keep the maximum backoff short, because a disconnected gateway does not learn that tasks are about to be
		// killed.
		backoff = min(2*backoff, w.intervals.maxRetry/5)
	}
}

// readStream passes events to the Run goroutine until the stream fails. It returns the ID of the last event.
func (w *Watcher) readStream(ctx context.Context, stream *client.Stream, lastID string) (string, error) {
	defer stream.Close()
	for {
		event, err := stream.Next()
		if err != nil {
			return lastID, err
		}
		lastID = cmp.Or(event.ID, lastID)
		w.post(ctx, func() { w.onEvent(event) })
	}
}

func (w *Watcher) onConnect(isFirst, isResuming bool) {
	if w.streamErr != nil {
		w.config.Log.Info("reconnected to the event stream")
	}
	w.status.IsConnected = true
	w.streamErr = nil
	w.reads.retryAt = time.Time{} // A server responds again, so the backoff would only delay the reads.
	w.RequestReport()

	switch {
	case !isResuming:
		// Without an event ID, the server cannot replay the events that occurred while no stream was open.
		w.scheduleList(0)
	case !isFirst:
		// The leader may have changed. The delay lets it announce itself, which spreads the listings of all gateways.
		w.scheduleList(w.intervals.reconnect + rand.N(2*w.intervals.reconnect))
	}
}

func (w *Watcher) onDisconnect(err error) {
	if w.streamErr == nil {
		w.config.Log.Warn("lost the event stream; keeping the current routes", zap.Error(err))
	}

	// A read may be waiting for the same server as the stream. A failed attempt to connect says nothing about that.
	if w.status.IsConnected {
		w.abandonRead()
	}
	w.status.IsConnected = false
	w.streamErr = fmt.Errorf("follow events: %w", err)
	w.status.Failures++
}

func (w *Watcher) onEvent(event client.Event) {
	if event.ID != "" {
		w.reads.position = parsePosition(event.ID)
		w.stream.received.eventID = event.ID
	}
	w.stream.activeAt = time.Now()

	if handle := eventHandlers[event.Type]; handle != nil {
		if err := handle(w, event); err != nil {
			w.config.Log.Warn("cannot decode an event", zap.String("type", event.Type), zap.Error(err))
			// Only a listing can replace the lost event. The delay keeps a series of such events from causing a listing each.
			w.reads.hasGap = true
			w.scheduleList(w.intervals.maxRetry)
		}
	}
}

// listSpacing is the average time between the listings of the registered gateways after a leader change.
const listSpacing = 30 * time.Millisecond

// onReregistration schedules a full listing after a leader change. The delay is random, so that the gateways do not all
// query the new leader at once.
func (w *Watcher) onReregistration(*core.SchedulerRegistered) {
	w.reads.pending.hasCluster = true
	w.reads.hasGap = true

	spread := w.intervals.newLeader
	if w.reports.gateways > 0 {
		spread = min(spread, time.Duration(w.reports.gateways)*listSpacing)
	}

	// Do not postpone a listing that is already due.
	if now := time.Now(); w.reads.listAt.IsZero() || w.reads.listAt.After(now) {
		w.reads.listAt = now.Add(rand.N(spread))
	}
}

func (w *Watcher) onAppPosted(e *appPosted) {
	if !w.applyScaleDown(e) {
		w.scheduleRead(e.App.ID)
	}
}

func (w *Watcher) onGroupChange(e *core.GroupChanged) {
	// Only the first change without a plan sets the deadline, so that frequent changes cannot postpone the listing forever.
	if w.reads.changedVersion <= w.reads.plannedVersion {
		w.reads.groupsAt = time.Now().Add(w.intervals.reconnect)
	}
	w.reads.changedVersion = max(w.reads.changedVersion, e.Version)
}

// onDeploymentStep schedules reads of the apps in the current step. On the first step it schedules all apps in the
// plan, because their definitions change when the deployment starts.
func (w *Watcher) onDeploymentStep(e *core.DeploymentStep) {
	if steps := e.Plan.Steps; len(steps) > 0 && slices.Equal(steps[0].Actions, e.CurrentStep.Actions) {
		w.hasNewDeployment = true
		if w.postponeReadOfScaledApp(e.Plan) {
			return
		}
		w.readPlan(e.Plan)
	}
	w.readStep(e.CurrentStep)
}

func (w *Watcher) onDeploymentEnd(e *core.DeploymentEnd) { w.readPlan(e.Plan) }

func (w *Watcher) readPlan(plan core.Plan) {
	w.reads.plannedVersion = max(w.reads.plannedVersion, plan.Version)
	for _, step := range plan.Steps {
		w.readStep(step)
	}
}

func (w *Watcher) readStep(step core.WireStep) {
	for _, action := range step.Actions {
		w.scheduleRead(cmp.Or(action.App, action.Pod))
	}
}

// onWeightChange schedules reads of all apps that have a canary or a running deployment, because any of them may have a
// new weight.
func (w *Watcher) onWeightChange(*struct{}) {
	for state := range w.builder.Apps() {
		if state.Canary != nil || state.HasDeployment {
			w.scheduleRead(state.ID)
		}
	}
}

// applyTaskEvent applies an event immediately. If a read is in progress, it also saves the event, so that the event can
// be applied again to the result of that read.
func (w *Watcher) applyTaskEvent(app core.PathID, apply func()) {
	if !w.handBack.held[app] {
		apply()
	}

	r := &w.reads
	if !r.isRunning {
		return
	}
	if len(r.eventsToReplay) >= maxReplayEvents {
		r.overflow = true
	} else {
		r.eventsToReplay = append(r.eventsToReplay, taskEvent{app, apply})
	}
}

// stateOrder ranks the task states in the order in which they occur. States that can occur at any time have rank 0.
var stateOrder = map[core.TaskState]int{core.TaskCreated: 1, core.TaskStaging: 1, core.TaskStarting: 2,
	core.TaskRunning: 3, core.TaskKilling: 4}

var terminalStates = []core.TaskState{core.TaskFinished, core.TaskFailed, core.TaskKilled, core.TaskError,
	core.TaskDropped, core.TaskGone}

func (w *Watcher) onStatusUpdate(e *core.StatusUpdated) {
	tasks := w.builder.EditTasks(e.AppID)
	isTerminal := slices.Contains(terminalStates, e.TaskStatus)
	if isTerminal {
		// A response that is older than this event may still list the task, and must not bring it back.
		w.terminated.add(string(e.TaskID))
	}

	// An unknown app is worth a read only if it may have a target. The run of a job has no routes.
	if tasks == nil && (isTerminal || e.AppID.IsRun()) {
		return
	}

	// Stadion announces a kill as soon as the replacement serves, which only a read may show. See onInstanceStopping.
	isAnnouncement := e.TaskStatus == core.TaskKilling && tasks != nil && tasks.App().HasVerdicts
	if isAnnouncement && needsReadBeforeDrain(tasks) && w.readError == nil {
		w.scheduleRead(e.AppID)
		return
	}

	w.applyTaskEvent(e.AppID, func() { w.applyStatus(e) })
	if needsReadAfterStatus(tasks, e, isTerminal) {
		w.scheduleRead(e.AppID)
	}
}

// needsReadAfterStatus reports whether a status update leaves the app's state incomplete. tasks is nil for an unknown app.
func needsReadAfterStatus(tasks *routing.TaskEditor, e *core.StatusUpdated, isTerminal bool) bool {
	// The event may have too little information. For a pod, the event covers only one container. A TASK_LOST event does
	// not say whether the task is permanently gone.
	if tasks == nil || tasks.App().IsPod || e.TaskStatus == core.TaskLost {
		return true
	}

	// The server may have killed this task because its replacement has become ready. Marathon sends no event when a
	// task becomes ready.
	isLeaving := isTerminal || e.TaskStatus == core.TaskKilling
	if isLeaving && tasks.HasUnreadyTask() {
		return true
	}

	// Scaling down kills many tasks, and each read would list all the others. If one of the kills is a failure, the read after
	// the last surplus task or at the end of the deployment shows that.
	app := tasks.App()
	isScalingDown := e.TaskStatus == core.TaskKilled && app.HasDeployment && tasks.InstanceCount() > app.Instances

	// A new app that fails soon after its start returns its routes to other apps. The margin allows for a skewed clock.
	if isTerminal && !isScalingDown && core.NewTimestamp(time.Now()) < app.MayBeNewUntil.Add(time.Minute) {
		return true
	}

	// Without this task, another version may govern the routes.
	hasOtherVersions := app.HasVerdicts && len(app.OldDefinitions) > 0
	return isTerminal && hasOtherVersions && app.IsRouteVersion(e.Version)
}

func (w *Watcher) applyStatus(e *core.StatusUpdated) {
	tasks := w.builder.EditTasks(e.AppID)
	if tasks == nil {
		return
	}

	id := string(e.TaskID)
	// A task in one of these two states may return with its agent, so it is removed but not recorded as terminated.
	isGone := w.terminated.has(id) || e.TaskStatus == core.TaskGoneByOperator || e.TaskStatus == core.TaskUnknown

	switch {
	case tasks.App().IsPod:
		// Drain the pod instance when one of its containers is being killed or has terminated. The exception is a
		// container that finished normally, because the other containers then keep running.
		if e.TaskStatus == core.TaskKilling || (isGone && e.TaskStatus != core.TaskFinished) {
			instance, _ := e.TaskID.Instance()
			w.updateInstance(e.AppID, instance, func(t *routing.TaskState) { t.IsStopping = true })
		}
	case isGone:
		if t, found := tasks.Get(id); found {
			tasks.Remove(id)
			w.markTaskChanged(tasks, w.isDrained(&t))
		}
	default:
		w.updateTask(tasks, e)
	}
}

// updateTask adds or updates the task of a status update, unless the update is older than the known state.
func (w *Watcher) updateTask(tasks *routing.TaskEditor, e *core.StatusUpdated) {
	state := tasks.App()
	t, found := tasks.Get(string(e.TaskID))
	if !found {
		version := cmp.Or(e.Version, state.Version)
		definition, isKnown := state.DefinitionAt(version)
		instance, _ := e.TaskID.Instance()
		t = routing.TaskState{
			ID:         string(e.TaskID),
			Version:    version,
			InstanceID: instance,
			IsReady:    isKnown && !definition.HasReadinessChecks,
		}
		// Stadion's verdict covers the readiness checks. IsReady then only holds back a version that may have other routes.
		if state.HasVerdicts {
			t.Availability = core.Unproven
			t.IsReady = state.IsRouteVersion(version)
		}
	}

	// A replayed event may be older than the result of the read.
	if step := stateOrder[e.TaskStatus]; step != 0 && step < stateOrder[t.State] {
		return
	}

	// A task that was being killed must stay drained if its agent becomes unreachable.
	t.IsStopping = t.IsStopping || t.State == core.TaskKilling
	t.State = e.TaskStatus
	t.IsRetained = false
	t.AgentID = cmp.Or(e.SlaveID, t.AgentID)
	t.Host = cmp.Or(e.Host, t.Host)
	if len(e.Ports) > 0 {
		t.HostPorts = e.Ports
	}
	if len(e.IPAddresses) > 0 {
		t.IPs = routing.ParseIPAddresses(e.IPAddresses)
	}

	if t.State == core.TaskRunning {
		definition, isKnown := state.DefinitionAt(t.Version)
		hasNoChecks := isKnown && definition.HealthChecks == 0 && !definition.HasReadinessChecks
		if state.HasVerdicts && hasNoChecks && !strings.HasPrefix(e.Message, core.NotReadyPrefix) {
			w.setAvailability(state, &t, core.Available) // The server sends no event for a task without checks.
		}
		t.StartedAt = cmp.Or(t.StartedAt, core.NewTimestamp(time.Now()))
		if !t.IsReady {
			w.scheduleRead(state.ID)
		}
	}

	tasks.Put(t)
	w.markTaskChanged(tasks, w.isDrained(&t) && t.State == core.TaskKilling)
}

func (w *Watcher) onAvailabilityChange(e *core.AvailabilityChanged) {
	// The event names a task, but the gateway tracks a pod by its instances.
	if tasks := w.builder.EditTasks(e.AppID); tasks != nil && tasks.App().IsPod {
		w.scheduleRead(e.AppID)
		return
	}

	w.applyTaskEvent(e.AppID, func() {
		tasks := w.builder.EditTasks(e.AppID)
		if tasks == nil {
			return
		}
		t, found := tasks.Get(string(e.TaskID))
		if !found {
			w.scheduleRead(e.AppID)
			return
		}

		w.setAvailability(tasks.App(), &t, e.Availability)
		tasks.Put(t)
		w.isChanged = true
	})
}

// setAvailability records the server's verdict on a task. The first available task of another version may change the
// app's routes and restrictions, so such a task serves only after the app has been read again.
func (w *Watcher) setAvailability(state *routing.AppState, t *routing.TaskState, availability core.Availability) {
	if t.Availability == core.Unproven && !state.IsRouteVersion(t.Version) {
		t.IsReady = false
		w.scheduleRead(state.ID)
	}
	t.Availability = availability
}

func (w *Watcher) onHealthChange(e *core.HealthStatusChanged) {
	needsRead := false
	w.applyTaskEvent(e.AppID, func() {
		w.updateInstance(e.AppID, e.InstanceID, func(t *routing.TaskState) {
			// The event covers only one health check. If the app has several checks, another check may still be
			// failing, so read the app.
			state := w.builder.EditTasks(e.AppID).App()
			definition, _ := state.DefinitionAt(t.Version)
			needsRead = !state.HasVerdicts && (definition.HealthChecks > 1 || state.IsPod)
			if !e.Alive {
				t.SetHealth(routing.Failing)
			} else if !needsRead || t.Health != routing.Failing {
				t.SetHealth(routing.Passing)
			}
		})
	})
	if needsRead {
		w.scheduleRead(e.AppID)
	}
}

func (w *Watcher) onInstanceHealthChange(e *core.InstanceHealthChanged) {
	tasks := w.builder.EditTasks(e.RunSpecID)
	if tasks != nil && tasks.App().IsPod {
		w.scheduleRead(e.RunSpecID)
	}
}

// onInstanceStopping drains an instance. The server may be stopping the instance because a replacement has become ready
// or healthy, or was promoted. For a pod and an app with an unready task or pending routes, only a read shows that. In these
// cases, the drain is deferred until the read finishes, so that the app is never left without a target. If the read fails,
// the drain is deferred further only if the kill waits for this gateway.
func (w *Watcher) onInstanceStopping(e *core.InstanceStopping) {
	tasks := w.builder.EditTasks(e.AppID)
	r := &w.reads
	w.stream.received.stops++

	// After a gap in the stream, the gateway may not know the replacement at all, and the kill must not wait for a
	// delayed listing.
	if r.hasGap {
		w.scheduleList(0)
	}

	mayBeStale := tasks != nil && needsReadBeforeDrain(tasks)
	mayWait := w.readError == nil || w.isAwaited()
	shouldDefer := r.hasGap || r.isClosingGap || (mayBeStale && mayWait)
	if !shouldDefer || len(r.pending.stops) >= maxReplayEvents {
		w.applyTaskEvent(e.AppID, func() { w.markStopping(e) })
		return
	}
	w.deferStop(e)
}

// needsReadBeforeDrain reports whether only a read of the app shows that a stopping instance has been replaced.
func needsReadBeforeDrain(tasks *routing.TaskEditor) bool {
	return tasks.HasUnreadyTask() || tasks.App().IsPod || tasks.App().HasPendingRoutes
}

// deferStop drains an instance after the next read of its app.
func (w *Watcher) deferStop(e *core.InstanceStopping) {
	pending := &w.reads.pending
	if pending.stops == nil {
		pending.stops = make(map[core.InstanceID]*core.InstanceStopping)
	}
	pending.stops[e.InstanceID] = e
	w.scheduleRead(e.AppID)
}

// markStopping sets IsStopping on the tasks listed in the event. A later task of the same instance is not affected.
func (w *Watcher) markStopping(e *core.InstanceStopping) {
	tasks := w.builder.EditTasks(e.AppID)
	if tasks == nil {
		return
	}

	for _, id := range tasks.TaskIDs(e.InstanceID) {
		t, _ := tasks.Get(id)
		isPod := t.ID == string(t.InstanceID)
		isAffected := isPod || len(e.TaskIDs) == 0 || slices.Contains(e.TaskIDs, core.TaskID(t.ID))
		t.IsStopping = t.IsStopping || isAffected
		tasks.Put(t)
		w.markStopChanged(tasks, &t)
	}
}

// updateInstance calls update on each task of an instance. It does nothing if the instance is unknown.
func (w *Watcher) updateInstance(app core.PathID, instance core.InstanceID, update func(*routing.TaskState)) {
	tasks := w.builder.EditTasks(app)
	if tasks == nil {
		return
	}

	for _, id := range tasks.TaskIDs(instance) {
		t, _ := tasks.Get(id)
		update(&t)
		tasks.Put(t)
		w.isChanged = true
	}
}
