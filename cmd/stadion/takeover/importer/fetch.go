package importer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/marathonapi/compat"
	"stadion/offers/mesos"
)

// Options configures a Fetcher.
type Options struct {
	From      string // URL of Marathon, http(s)://[user:password@]host:port
	CAFile    string // PEM file with additional CAs for Marathon's certificate
	TokenFile string // file with a DC/OS token for Marathon
	// Mesos holds the address, the credentials and the TLS settings with which the master is read. The default address
	// is the URL in Marathon's /v2/info.
	Mesos     mesos.Config
	Principal string // principal that Marathon registered with; the default is the one that the master reports
}

// Source holds the responses of Marathon and its Mesos master from which Build creates a state.
type Source struct {
	Info, Groups, Tasks, Deployments []byte
	Pods, PodStatuses                []byte // empty if this Marathon has no pod API
	EventSubscriptions               []byte // empty unless this Marathon has event callbacks enabled
	Plugins                          []byte // nil if /v2/plugins was not found
	// Versions holds the known definitions of each app and pod. Later reads of the same Fetcher add to it.
	Versions map[core.PathID]map[core.Timestamp][]byte
	// Trees holds the versions of the root group, oldest first.
	Trees []TreeVersion
	// Failures holds the lastTaskFailure of each app that has one.
	Failures map[core.PathID]*core.TaskFailure
	// Mesos is nil if the master could not be queried.
	Mesos *MesosView
	// MesosErr is the reason why Mesos is nil.
	MesosErr error
	// Principal is Options.Principal.
	Principal string
	// ReadAt is when the tasks were read.
	ReadAt core.Timestamp
	// ReadDuration is how long it took to read the current definitions and tasks.
	ReadDuration time.Duration
	// Changed lists the apps and pods that were created, changed or deleted since the Fetcher's previous read.
	Changed []core.PathID

	groups      []groupJSON         // the result of decodeGroups; nil until it is called
	tasks       []taskJSON          // the result of decodeTasks; nil until it is called
	inUse       map[versionRef]bool // the versions that tasks run
	omission    string              // see history.omission
	conversions *conversions        // shared by all sources of a Fetcher; may be nil
}

// Fetcher reads a running Marathon and its Mesos master. It sends only GET requests.
type Fetcher struct {
	options  Options
	marathon *client.Client

	master      mesosMaster
	principal   string // as the master reports it
	history     history
	conversions conversions
	current     map[specRef]core.Timestamp // the version of each app and pod at the previous read
}

// ClientOptions returns the options of a client for Marathon. Both file names may be empty. The token is read for each
// request, and is sent in the form that DC/OS requires.
func ClientOptions(caFile, tokenFile string) client.Options {
	return client.Options{CAFile: caFile, IsInCluster: true, Token: client.TokenFromFile(tokenFile), TokenPrefix: "token="}
}

// NewFetcher returns a Fetcher. It does not connect, so an error means that the options are invalid.
func NewFetcher(o Options) (*Fetcher, error) {
	marathon, err := client.New([]string{o.From}, ClientOptions(o.CAFile, o.TokenFile))
	if err != nil {
		return nil, err
	}
	return &Fetcher{options: o, marathon: marathon, history: history{
		versions:  map[core.PathID]map[core.Timestamp][]byte{},
		failures:  map[core.PathID]*core.TaskFailure{},
		bytesLeft: historyBytes,
	}}, nil
}

// Fetch reads everything that Build needs. An unreachable Mesos master is not an error; the report warns about it.
//
// Reading the history is slow, because it takes one request per version. Fetch therefore reads the definitions and
// tasks again after the history, so that they are as recent as possible.
func (f *Fetcher) Fetch(ctx context.Context) (*Source, error) {
	first := &Source{}
	if err := f.fetchResponses(ctx, first); err != nil {
		return nil, err
	}
	info, err := parseInfo(first.Info)
	if err != nil {
		return nil, err
	}

	f.current = f.addDefinitions(first)
	if err := f.fetchHistory(ctx, slices.Collect(maps.Keys(f.current))); err != nil {
		return nil, err
	}

	f.master = mesosMaster{config: f.options.Mesos, framework: info.FrameworkID}
	f.master.config.Master = cmp.Or(f.master.config.Master, info.MesosURL)
	f.principal = f.master.principal(ctx)
	return f.FetchCurrent(ctx, f.ListMesosTasks(ctx))
}

// ListMesosTasks returns the argument for FetchCurrent. It is a separate step because it is slow on a large cluster, and
// Marathon may change while it runs.
func (f *Fetcher) ListMesosTasks(ctx context.Context) MesosTasks {
	// The error can be ignored, because FetchCurrent then lists the tasks again.
	tasks, _ := f.master.listTasks(ctx)
	return tasks
}

// FetchCurrent reads the current definitions and tasks again, and the versions that have been added. Call Fetch first.
func (f *Fetcher) FetchCurrent(ctx context.Context, before MesosTasks) (*Source, error) {
	src := &Source{
		Principal:   f.options.Principal,
		Versions:    f.history.versions,
		Trees:       f.history.trees,
		Failures:    f.history.failures,
		omission:    f.history.omission,
		conversions: &f.conversions,
	}
	started := time.Now()
	if err := f.fetchResponses(ctx, src); err != nil {
		return nil, err
	}
	src.ReadAt = core.NewTimestamp(time.Now())
	src.ReadDuration = time.Since(started)

	// Decoding the two large responses in parallel shortens the time in which Marathon must not change. Build reports their errors.
	var decoding sync.WaitGroup
	decoding.Go(func() { _, _ = src.decodeTasks() })
	current := f.addDefinitions(src)
	decoding.Wait()

	active, inUse := src.scanTasks(current)
	src.inUse = inUse
	src.Mesos, src.MesosErr = f.master.view(ctx, before, active)
	if src.Mesos != nil {
		src.Mesos.Principal = f.principal
	}

	changed := changedSpecs(f.current, current)
	if err := f.fetchMissingVersions(ctx, slices.Concat(changed, src.appsWithStoppedInstances()), inUse); err != nil {
		return nil, err
	}
	for _, ref := range changed {
		src.Changed = append(src.Changed, ref.id)
	}
	slices.Sort(src.Changed)

	f.current = current
	return src, nil
}

// changedSpecs returns the apps and pods that were created, changed or deleted between two reads.
func changedSpecs(before, after map[specRef]core.Timestamp) (changed []specRef) {
	for ref, version := range after {
		if before[ref] != version {
			changed = append(changed, ref)
		}
	}
	for ref := range before {
		if _, exists := after[ref]; !exists {
			changed = append(changed, ref)
		}
	}
	return changed
}

// fetchResponses reads the definitions and then the tasks. This order ensures that no tasks are missing for the apps that
// were read.
func (f *Fetcher) fetchResponses(ctx context.Context, src *Source) (err error) {
	for _, part := range []struct {
		path     string
		into     *[]byte
		required bool
		field    string // that the response must have; empty if the response is a list
	}{
		{"/v2/info", &src.Info, true, "version"},
		{"/v2/plugins", &src.Plugins, false, "plugins"},
		{"/v2/deployments", &src.Deployments, true, ""},
		{"/v2/groups?embed=group.groups&embed=group.apps", &src.Groups, true, "id"},
		{"/v2/pods", &src.Pods, false, ""},
		{"/v2/tasks", &src.Tasks, true, "tasks"},
		{"/v2/pods/::status", &src.PodStatuses, false, ""},
	} {
		if *part.into, err = get(ctx, f.marathon, part.path); err != nil {
			return err
		}
		if part.required && *part.into == nil {
			return fmt.Errorf("GET %s: status 404; check that the URL points to Marathon", part.path)
		}
		if *part.into != nil && !hasShape(*part.into, part.field) {
			return fmt.Errorf("GET %s: the response does not come from Marathon; check the URL and any proxy in between", part.path)
		}
	}

	if src.Pods == nil && gjson.GetBytes(src.PodStatuses, "0.id").Exists() {
		return errors.New("GET /v2/pods: status 404, although Marathon has pods; check that no proxy blocks this path")
	}
	if src.PodStatuses == nil && gjson.GetBytes(src.Pods, "0.id").Exists() {
		return errors.New("GET /v2/pods/::status: status 404, although Marathon has pods; their tasks cannot be " +
			"imported, so check that no proxy blocks this path")
	}

	if compat.HasEventCallbacks(src.Info) {
		src.EventSubscriptions, err = get(ctx, f.marathon, "/v2/eventSubscriptions")
	}
	return err
}

// hasShape reports whether a response is an object that mentions a field, or a list if the field is empty. The JSON of a proxy would
// otherwise decode as a Marathon without apps or tasks. It does not parse the response, which may be large.
func hasShape(response []byte, field string) bool {
	response = bytes.TrimSpace(response)
	if field == "" {
		return bytes.HasPrefix(response, []byte("["))
	}
	return bytes.HasPrefix(response, []byte("{")) && bytes.Contains(response, []byte(`"`+field+`"`))
}

// specRef identifies an app or a pod in Marathon's API.
type specRef struct {
	id  core.PathID
	pod bool
}

func (r specRef) versionsPath() string {
	if r.pod {
		return "/v2/pods" + string(r.id) + "::versions"
	}
	return "/v2/apps" + string(r.id) + "/versions"
}

// addDefinitions adds the current definitions of a source to the history, and returns their versions. It skips malformed
// responses, because Build reports them later.
func (f *Fetcher) addDefinitions(src *Source) map[specRef]core.Timestamp {
	current := map[specRef]core.Timestamp{}
	add := func(definition gjson.Result, pod bool) {
		if v := identify(definition, pod); v.id != "" {
			current[v.specRef] = v.version
			f.history.add(v, definition.Raw)
		}
	}

	groups, _ := src.decodeGroups()
	for _, g := range groups {
		for _, app := range g.Apps {
			add(gjson.ParseBytes(app), false)
		}
	}
	for _, pod := range gjson.ParseBytes(src.Pods).ForEach {
		add(pod, true)
	}
	return current
}

// identify returns the ID and the version of a definition. A missing or invalid field yields the zero value.
func identify(definition gjson.Result, pod bool) versionRef {
	id := strings.Clone(definition.Get("id").Str) // A substring would keep the whole response in memory.
	version, _ := core.ParseTimestamp(definition.Get("version").Str)
	return versionRef{specRef{core.PathID(id), pod}, version}
}

// scanTasks returns the tasks that Marathon lists as active, and the versions that its tasks run. It skips malformed
// responses, because Build reports them later.
func (src *Source) scanTasks(specs map[specRef]core.Timestamp) (active map[core.TaskID]bool, inUse map[versionRef]bool) {
	active = map[core.TaskID]bool{}
	inUse = map[versionRef]bool{}

	tasks, _ := src.decodeTasks()
	for _, t := range tasks {
		if _, isOfPod := specs[specRef{id: t.App, pod: true}]; !isOfPod {
			active[t.ID] = !conditionOf(t.state()).IsTerminal()
			inUse[versionRef{specRef{id: t.App}, t.Version}] = true
		}
	}

	var pods []podStatusJSON
	_ = json.Unmarshal(src.PodStatuses, &pods)
	for _, p := range pods {
		for _, i := range p.Instances {
			inUse[versionRef{specRef{id: p.ID, pod: true}, i.version()}] = true
			for _, c := range i.Containers {
				active[c.Task] = !conditionOf(c.Status).IsTerminal()
			}
		}
	}

	maps.DeleteFunc(inUse, func(v versionRef, _ bool) bool { return v.version == 0 })
	return active, inUse
}

// appsWithStoppedInstances returns the apps that have a volume without a running task. Their last task failures must be
// current, because they decide which instances are launched again.
func (src *Source) appsWithStoppedInstances() []specRef {
	apps := map[specRef]bool{}
	tasks, _ := src.decodeTasks() // Build reports a malformed response.
	for _, t := range tasks {
		if len(t.Volumes) > 0 && conditionOf(t.state()).IsTerminal() {
			apps[specRef{id: t.App}] = true
		}
	}
	return slices.Collect(maps.Keys(apps))
}

// getOptional fetches and decodes a resource that the takeover does not require. If Marathon responds with 404 or 500,
// it returns nil without decoding anything. Status 500 is tolerated because Marathon cannot render some of its own
// stored definitions.
func (f *Fetcher) getOptional(ctx context.Context, path string, into any) error {
	res, err := f.marathon.Send(ctx, http.MethodGet, path, nil)
	switch {
	case err != nil:
		return err
	case res.Status == http.StatusNotFound || res.Status == http.StatusInternalServerError:
		return nil
	case res.Err() != nil:
		return fmt.Errorf("GET %s: %w", path, res.Err())
	}
	return decode("GET "+path, res.Body, into)
}

// get returns the body of a response, or nil for status 404.
func get(ctx context.Context, c *client.Client, path string) ([]byte, error) {
	res, err := c.Send(ctx, http.MethodGet, path, nil)
	if err != nil {
		return nil, err
	}
	if res.Status == http.StatusNotFound {
		return nil, nil
	}
	if err := res.Err(); err != nil {
		return nil, fmt.Errorf("GET %s: %w", path, err)
	}
	return res.Body, nil
}
