package watch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"sync"

	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

const (
	defaultFramework   = "marathon"
	concurrentRequests = 4
	appsPerBatch       = 50 // keeps the URL within the limits of common proxies
)

var embeds = []string{"apps.tasks", "apps.readiness", "apps.stopping", "apps.deployments", "apps.serving"}

var podEmbeds = []string{"stopping", "serving"}

// request selects the parts of the API that one read covers.
type request struct {
	isList      bool
	hasCluster  bool
	hasServices bool
	apps        map[core.PathID]bool
	// stops holds the events of type instance_stopping_event that are deferred until this read finishes.
	stops map[core.InstanceID]*core.InstanceStopping
}

// isEmpty reports whether the request covers nothing.
func (r *request) isEmpty() bool {
	coversApps := r.isList || len(r.apps) > 0
	coversEnvironment := r.hasCluster || r.hasServices
	return !coversApps && !coversEnvironment
}

// result is the outcome of a read. If err is set, the other fields hold the parts that were read successfully.
type result struct {
	apps       []*routing.AppState
	missing    []core.PathID // requested apps that do not exist
	failed     []core.PathID // apps that must be read again
	hasList    bool
	eventID    string // the event ID returned with the app list
	cluster    *routing.Cluster
	clusterIPs map[core.PathID][]netip.Addr // nil if the Services were not read
	handBack   handBack                     // updated only by a listing
	needsList  bool                         // the requested apps were not read, and a listing must follow
	err        error
}

// fetcher performs one read.
type fetcher struct {
	client     *client.Client
	lookupHost func(context.Context, string) ([]netip.Addr, error)
	canBatch   bool                              // see readState.canBatch
	startedAt  position                          // the last event before the read
	known      map[core.PathID]*routing.AppState // previous app states, used as a cache of old definitions

	mu sync.Mutex // guards result during concurrent requests
	result
}

// List reads the state of all apps and pods once.
func List(ctx context.Context, c *client.Client) ([]*routing.AppState, error) {
	f := &fetcher{client: c}
	f.fetch(ctx, request{isList: true})
	return f.apps, f.err
}

func (f *fetcher) fetch(ctx context.Context, r request) {
	if r.isList {
		f.err = f.fetchList(ctx)
		if f.err != nil {
			return
		}
	} else if len(r.apps) > 0 {
		f.fetchApps(ctx, r.apps)
		// Marathon's state may date from before the takeover, and only a listing decides which apps to hold.
		if f.hasLeftStadion() {
			f.result = result{needsList: true}
		}
	}

	forEach(f.apps, concurrentRequests, func(state *routing.AppState) { f.fetchOldDefinitions(ctx, state) })
	if r.isList {
		f.holdRoutes(ctx)
	}

	if r.hasCluster {
		f.err = cmp.Or(f.err, f.fetchCluster(ctx))
	}
	if r.hasServices {
		f.err = cmp.Or(f.err, f.fetchServices(ctx))
	}
}

func (f *fetcher) fetchList(ctx context.Context) error {
	list, err := f.client.Apps(ctx, client.AppQuery{Embed: embeds})
	if err != nil {
		return fmt.Errorf("list apps: %w", err)
	}
	pods, err := f.client.PodStatuses(ctx, podEmbeds...)
	if err != nil && !isAbsent(err) {
		return fmt.Errorf("list pods: %w", err)
	}

	if err := f.convert(ctx, list.Apps, pods); err != nil {
		return err
	}
	f.hasList = true
	f.eventID = list.EventID()
	return nil
}

// isStale reports whether a response with the given event ID is older than the events that the gateway has applied.
func (f *fetcher) isStale(eventID string) bool { return parsePosition(eventID).isBefore(f.startedAt) }

// fetchBatches reads the wanted apps with few requests. It returns the apps that it has received and the remaining IDs.
//
// An omitted app may be a pod, or be hidden from the gateway, so only a request of its own shows that it has been deleted.
// Those requests also report the errors, which this function therefore ignores.
func (f *fetcher) fetchBatches(ctx context.Context, wanted map[core.PathID]bool) (apps []types.App, remaining []core.PathID) {
	unread := maps.Clone(wanted)
	isPod := func(id core.PathID) bool { return f.known[id] != nil && f.known[id].IsPod }
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(wanted)), isPod)
	if !f.canBatch || len(ids) < 2 {
		return nil, slices.Collect(maps.Keys(unread))
	}

	for batch := range slices.Chunk(ids, appsPerBatch) {
		list, err := f.client.Apps(ctx, client.AppQuery{ExactIDs: batch, Embed: embeds})
		if err != nil || f.isStale(list.EventID()) {
			break
		}

		for _, app := range list.Apps {
			if unread[app.ID] {
				delete(unread, app.ID)
				apps = append(apps, app)
			}
		}

		// A server that ignores the filter has returned all apps, and would do so for every further batch.
		if len(list.Apps) > len(batch) {
			break
		}
	}
	return apps, slices.Collect(maps.Keys(unread))
}

// fetchApps reads the wanted apps and pods. A failure to read one app does not affect the others.
func (f *fetcher) fetchApps(ctx context.Context, wanted map[core.PathID]bool) {
	apps, remaining := f.fetchBatches(ctx, wanted)
	if len(remaining) > maxSingleReads {
		f.needsList = true
		return
	}

	var pods []types.PodStatus
	forEach(remaining, concurrentRequests, func(id core.PathID) {
		app, err := f.fetchApp(ctx, id)
		var pod types.PodStatus
		// Task events do not say whether an ID belongs to an app or a pod.
		if hasKind(err, core.NotFound) {
			pod, err = f.client.PodStatus(ctx, id, podEmbeds...)
		}

		f.mu.Lock()
		defer f.mu.Unlock()
		switch {
		case hasKind(err, core.Forbidden):
			// Keep the app for now. The next full listing removes it if it is no longer visible.
		case isAbsent(err):
			f.missing = append(f.missing, id)
		case err != nil:
			f.fail(id, err)
		case pod.ID == id:
			pods = append(pods, pod)
		case app.ID == id:
			apps = append(apps, app)
		}
	})

	if err := f.convert(ctx, apps, pods); err != nil {
		f.failed = slices.Collect(maps.Keys(wanted))
		f.err = err
	}
}

// fetchApp reads one app. It returns a core.NotFound error if there is no such app.
//
// The API takes the URL of an ID such as /a/versions/b or /a/tasks/b for another route and rejects it. Any team can choose
// such an ID, and a read that keeps failing would make the gateway stale, so the function then searches the list of apps.
func (f *fetcher) fetchApp(ctx context.Context, id core.PathID) (types.App, error) {
	app, err := f.client.App(ctx, id, embeds...)
	if !hasKind(err, core.BadRequest) && !hasKind(err, core.Invalid) {
		return app, err
	}

	list, err := f.client.Apps(ctx, client.AppQuery{ID: string(id), Embed: embeds})
	if err != nil {
		return types.App{}, err
	}
	n := slices.IndexFunc(list.Apps, func(listed types.App) bool { return listed.ID == id })
	if n < 0 {
		return types.App{}, core.Errorf(core.NotFound, "the app %s does not exist", id)
	}
	return list.Apps[n], nil
}

func (f *fetcher) fail(id core.PathID, err error) {
	f.failed = append(f.failed, id)
	f.err = fmt.Errorf("read %s: %w", id, err)
}

// convert converts apps and pods to AppStates and adds them to the result. It first fetches the deployments if
// they are needed.
func (f *fetcher) convert(ctx context.Context, apps []types.App, pods []types.PodStatus) error {
	// The server's verdicts replace everything that the gateway would derive from an app's deployment.
	needsDeployments := func(app types.App) bool { return len(app.Deployments) > 0 && app.Serving == nil }

	var deployments []types.Deployment
	if len(pods) > 0 || slices.ContainsFunc(apps, needsDeployments) {
		var err error
		deployments, err = f.client.Deployments(ctx, "weight")
		if err != nil && !isAbsent(err) {
			return fmt.Errorf("list deployments: %w", err)
		}
	}

	for n := range apps {
		f.apps = append(f.apps, routing.NewAppState(&apps[n], deployments))
	}
	for n := range pods {
		if pods[n].Spec != nil {
			f.apps = append(f.apps, routing.NewPodState(&pods[n], deployments))
		}
	}
	return nil
}

// fetchOldDefinitions fills in state.OldDefinitions with the definitions of the older versions that the app's tasks
// still run.
func (f *fetcher) fetchOldDefinitions(ctx context.Context, state *routing.AppState) {
	for _, task := range state.Tasks {
		if _, isKnown := state.DefinitionAt(task.Version); isKnown || task.Version == 0 {
			continue
		}

		definition, err := f.fetchDefinition(ctx, state, task.Version)
		if isAbsent(err) {
			// A retry would not return this version either. The current definition is the best guess that keeps the task serving.
			definition = state.Definition
		} else if err != nil {
			f.mu.Lock()
			f.fail(state.ID, err)
			f.mu.Unlock()
			return
		}

		if state.OldDefinitions == nil {
			state.OldDefinitions = make(map[core.Timestamp]*routing.Definition)
		}
		state.OldDefinitions[task.Version] = definition
	}
}

func (f *fetcher) fetchDefinition(ctx context.Context, state *routing.AppState, version core.Timestamp) (
	*routing.Definition, error) {
	// A version never changes, so it is read only once.
	if previous := f.known[state.ID]; previous != nil {
		if definition, isKnown := previous.DefinitionAt(version); isKnown {
			return definition, nil
		}
	}

	if state.IsPod {
		pod, err := f.client.PodVersion(ctx, state.ID, version)
		return routing.NewPodDefinition(&pod), err
	}
	app, err := f.client.AppVersion(ctx, state.ID, version)
	return routing.NewAppDefinition(&app), err
}

func (f *fetcher) fetchCluster(ctx context.Context) error {
	info, err := f.client.Info(ctx, "engine")
	if isAbsent(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read /v2/info: %w", err)
	}

	f.cluster = &routing.Cluster{Framework: cmp.Or(info.FrameworkName(), defaultFramework)}
	if info.Leader != nil {
		f.cluster.LeaderAddrs = f.resolveURL(ctx, "http://"+*info.Leader)
	}
	f.cluster.MesosLeaderAddrs = f.resolveURL(ctx, info.MesosLeaderURL())
	return nil
}

// resolveURL returns the addresses of a URL's host, or nil if it cannot be resolved.
func (f *fetcher) resolveURL(ctx context.Context, text string) []netip.Addr {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" {
		return nil
	}

	if ip, err := netip.ParseAddr(u.Hostname()); err == nil {
		return []netip.Addr{ip}
	}
	addrs, _ := lookUp(ctx, f.lookupHost, u.Hostname())
	return addrs
}

func (f *fetcher) fetchServices(ctx context.Context) error {
	var body struct {
		Services []struct {
			ID         core.PathID
			ClusterIPs []string
		}
	}
	if err := f.client.Get(ctx, "/v2/services", &body); err != nil && !isAbsent(err) {
		return fmt.Errorf("list Services: %w", err)
	}

	f.clusterIPs = make(map[core.PathID][]netip.Addr)
	for _, service := range body.Services {
		f.clusterIPs[service.ID] = parseAddrs(service.ClusterIPs)
	}
	return nil
}

// parseAddrs returns the valid IP addresses in a list.
func parseAddrs(list []string) (addrs []netip.Addr) {
	for _, text := range list {
		addr, err := netip.ParseAddr(text)
		if err == nil {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// isAbsent reports whether err means that the resource is missing, forbidden or not implemented. Retrying would not
// help in any of these cases.
func isAbsent(err error) bool {
	return hasKind(err, core.NotFound) || hasKind(err, core.Forbidden) || hasKind(err, core.NotImplemented)
}

func hasKind(err error, kind core.ErrorKind) bool {
	e, ok := errors.AsType[*core.Error](err)
	return ok && e.Kind == kind
}

// forEach calls a function for each item. The limit argument is the maximum number of concurrent calls.
func forEach[T any](items []T, limit int, call func(T)) {
	var workers sync.WaitGroup
	queue := make(chan T)
	for range min(limit, len(items)) {
		workers.Go(func() {
			for item := range queue {
				call(item)
			}
		})
	}

	for _, item := range items {
		queue <- item
	}
	close(queue)
	workers.Wait()
}
