package watch

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"stadion/core"
	"stadion/marathonapi/gateway/agentfeed"
	"stadion/marathonapi/routing"
)

// Agent describes the gateway of a Mesos agent to the leader.
type Agent struct {
	agentfeed.Subscription
	// Names returns the result of the gateway's own test.
	Names func() core.AgentNames
	// TakeResponses is like the field of Member. It is not called if OnlyReports is set.
	TakeResponses func(apps map[core.PathID]bool) map[core.PathID][]core.InstanceResponses
}

// feedState tracks the agents' feed.
type feedState struct {
	cluster   agentfeed.Cluster
	resolveAt time.Time // when the hosts in cluster are resolved again
}

// usesFeed reports whether the routes come from the agents' feed, provided that the server has one.
func (c *Config) usesFeed() bool { return c.Agent != nil && !c.Agent.OnlyReports }

// followFeed receives updates and sends the agent's reports until ctx is canceled.
func (w *Watcher) followFeed(ctx context.Context) {
	r := &agentReporter{watcher: w, startedAt: time.Now()}
	isFailing := false
	subscription := w.config.Agent.Subscription
	subscription.Known = &agentfeed.Digests{}

	serve := func(conn *agentfeed.Conn) error {
		if isFailing {
			w.config.Log.Info("reconnected to the agents' feed")
		}
		isFailing = false

		group, connCtx := errgroup.WithContext(ctx)
		group.Go(func() error { return r.sendReports(connCtx, conn) })
		group.Go(func() error { return w.receiveUpdates(ctx, connCtx, conn, r, subscription.Known) })
		return group.Wait()
	}

	agentfeed.Follow(ctx, w.config.Client, subscription, serve, func(err error) {
		if !isFailing {
			w.config.Log.Warn("cannot follow the agents' feed; keeping the current routes", zap.Error(err))
		}
		isFailing = true

		// The apps that the gateway reads from Marathon replace those of the feed.
		if hasKind(err, core.NotFound) {
			*subscription.Known = agentfeed.Digests{}
		}
		if w.config.usesFeed() {
			w.post(ctx, func() { w.onFeedError(ctx, err) })
		}
	})
}

// receiveUpdates passes updates to the Run goroutine until the connection fails or connCtx is canceled. It records
// them in known.
func (w *Watcher) receiveUpdates(ctx, connCtx context.Context, conn *agentfeed.Conn, r *agentReporter, known *agentfeed.Digests) error {
	for {
		update, err := conn.Receive(connCtx)
		if err != nil {
			return err
		}
		changes, err := update.Changes()
		if err != nil {
			return err
		}

		switch {
		case update.IsAwaited:
			w.post(ctx, func() { w.stream.received.stops++ }) // See acknowledge.
		case w.config.usesFeed():
			known.Record(update)
			r.releasing.Store(new(update.Releasing))
			w.post(ctx, func() { w.applyUpdate(ctx, update, changes) })
		}
	}
}

func (w *Watcher) onFeedError(ctx context.Context, err error) {
	if w.apiCtx != nil {
		return
	}

	w.status.IsConnected = false
	w.status.Failures++
	w.streamErr = fmt.Errorf("follow the agents' feed: %w", err)

	// Marathon has no feed, and it leads before a takeover and after its revert.
	if hasKind(err, core.NotFound) {
		w.config.Log.Info("the server has no feed for agents; reading its apps and events instead")
		w.startReadingAPI(ctx)
	}
}

func (w *Watcher) applyUpdate(ctx context.Context, update *agentfeed.Update, changes []agentfeed.Change) {
	if update.IsFull {
		w.applyFullUpdate(update, changes)
	} else {
		for _, change := range changes {
			w.applyChange(change)
		}
	}

	w.stream.received.eventID = update.Position
	w.followCluster(ctx, update.Cluster)
}

// applyFullUpdate is the feed's counterpart of applyList.
func (w *Watcher) applyFullUpdate(update *agentfeed.Update, changes []agentfeed.Change) {
	w.stopReadingAPI()

	list := &result{hasList: true}
	for _, change := range changes {
		if change.App != nil {
			list.apps = append(list.apps, change.Apply(nil))
		}
	}
	previous := slices.Collect(w.builder.Apps())
	w.applyApps(list, nil)

	listed := list.apps
	for _, state := range previous {
		if update.Keeps(state.ID) && !w.retention.unlistedApps[state.ID] {
			listed = append(listed, state)
		}
	}
	w.reconcileOmissions(previous, listed)

	if w.status.ListedAt.IsZero() {
		w.holdUntil = time.Now().Add(w.intervals.firstLookups)
	}
	w.hasState = true
	w.status.ListedAt = time.Now()
	w.status.IsConnected = true
	w.streamErr = nil
	w.stream.received.stops++
}

func (w *Watcher) applyChange(change agentfeed.Change) {
	if change.App == nil {
		w.removeApp(change.Removed)
		return
	}

	previous := cmp.Or(w.builder.App(change.App.ID), &routing.AppState{})
	state := change.Apply(previous.Tasks)
	inheritHistory(state, previous, true)
	delete(w.retention.unlistedApps, state.ID)

	retained := slices.DeleteFunc(slices.Clone(state.Tasks), func(t routing.TaskState) bool { return !t.IsRetained })
	state.Tasks = slices.DeleteFunc(state.Tasks, func(t routing.TaskState) bool { return t.IsRetained })

	// If an app is created again in an empty store, its earlier tasks serve until a new one does.
	isServed := slices.ContainsFunc(state.Tasks, func(t routing.TaskState) bool { return t.Availability == core.Available })
	if len(retained) > 0 && !isServed {
		w.retainTasks(state, previous, retained)
	} else {
		w.setApp(state)
	}
}

// followCluster applies the name of the framework, and resolves the leaders' hosts in the background when that is due.
func (w *Watcher) followCluster(ctx context.Context, named agentfeed.Cluster) {
	if !isDue(&w.feed.resolveAt, time.Now(), w.intervals.lookup) && named == w.feed.cluster {
		return
	}
	w.feed.cluster = named

	cluster := w.cluster
	cluster.Framework = cmp.Or(named.Framework, defaultFramework)
	if cluster.Framework != w.cluster.Framework {
		w.setCluster(cluster)
	}

	w.workers.Go(func() {
		f := &fetcher{lookupHost: w.config.LookupHost}
		if addrs := f.resolveURL(ctx, named.LeaderURL); addrs != nil {
			cluster.LeaderAddrs = addrs
		}
		if addrs := f.resolveURL(ctx, named.MasterURL); addrs != nil {
			cluster.MesosLeaderAddrs = addrs
		}

		w.post(ctx, func() {
			if named == w.feed.cluster && !reflect.DeepEqual(cluster, w.cluster) {
				w.setCluster(cluster)
			}
		})
	})
}

// agentReporter sends the reports of an agent.
type agentReporter struct {
	watcher   *Watcher
	startedAt time.Time
	releasing atomic.Pointer[[]core.PathID] // nil unless the routes come from the feed
}

// sendReports reports periodically, on request, and whenever the agent has connected to an app that is being released.
func (r *agentReporter) sendReports(ctx context.Context, conn *agentfeed.Conn) error {
	w := r.watcher
	var dueAt time.Time
	for {
		responses := r.takeResponses()
		if isDue(&dueAt, time.Now(), agentfeed.ReportInterval-releaseReportInterval) || len(responses) > 0 {
			report := agentfeed.Report{
				Names:     w.config.Agent.Names(),
				Applied:   w.Status().Applied,
				SampledAt: core.NewTimestamp(r.startedAt).Add(time.Since(r.startedAt)), // This time never goes back.
				Responses: responses,
			}
			if err := conn.Send(ctx, report); err != nil {
				return err
			}
		}

		select {
		case <-time.After(releaseReportInterval):
		case <-w.reportAsAgentNow:
			dueAt = time.Time{}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (r *agentReporter) takeResponses() map[core.PathID][]core.InstanceResponses {
	releasing := r.releasing.Load()
	if releasing == nil {
		return nil
	}
	return r.watcher.config.Agent.TakeResponses(setOf(*releasing))
}
