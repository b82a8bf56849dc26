package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/marathonapi/compat"
	"stadion/offers/mesos"
)

const (
	// maxVersions is the number of recent versions that are read for each app and pod. It equals the default of
	// --zk_max_versions. Older versions are read only if tasks still run them.
	maxVersions = 50
	// parallelRequests limits the load that reading the history puts on Marathon.
	parallelRequests = 8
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
	// Versions holds earlier definitions of each app and pod.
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
}

// Fetcher reads a running Marathon and its Mesos master. It sends only GET requests.
type Fetcher struct {
	options  Options
	marathon *client.Client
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
	return &Fetcher{options: o, marathon: marathon}, nil
}

// Fetch reads everything that Build needs. An unreachable Mesos master is not an error; the report warns about it.
//
// Reading the history is slow, because it takes one request per version. Fetch therefore reads the definitions and
// tasks again after the history, so that they are as recent as possible.
func (f *Fetcher) Fetch(ctx context.Context) (*Source, error) {
	src := &Source{
		Principal: f.options.Principal,
		Versions:  map[core.PathID]map[core.Timestamp][]byte{},
		Failures:  map[core.PathID]*core.TaskFailure{},
	}
	if err := f.fetchCurrent(ctx, src); err != nil {
		return nil, err
	}
	if err := f.fetchHistory(ctx, src); err != nil {
		return nil, err
	}
	if err := f.fetchTrees(ctx, src); err != nil {
		return nil, err
	}

	info, err := parseInfo(src.Info)
	if err != nil {
		return nil, err
	}
	if compat.HasEventCallbacks(src.Info) {
		if src.EventSubscriptions, err = get(ctx, f.marathon, "/v2/eventSubscriptions"); err != nil {
			return nil, err
		}
	}

	master := mesosMaster{config: f.options.Mesos, framework: info.FrameworkID}
	master.config.Master = cmp.Or(master.config.Master, info.MesosURL)
	// The error can be ignored, because master.view fails too if the problem persists.
	before, _, _ := master.listTasks(ctx)
	if err := f.fetchCurrent(ctx, src); err != nil {
		return nil, err
	}
	src.ReadAt = core.NewTimestamp(time.Now())
	src.Mesos, src.MesosErr = master.view(ctx, before)
	return src, f.fetchVersionsInUse(ctx, src)
}

// fetchCurrent reads the definitions and then the tasks. This order ensures that no tasks are missing for the apps that
// were read.
func (f *Fetcher) fetchCurrent(ctx context.Context, src *Source) (err error) {
	for _, part := range []struct {
		path     string
		into     *[]byte
		required bool
	}{
		{"/v2/info", &src.Info, true},
		{"/v2/plugins", &src.Plugins, false},
		{"/v2/deployments", &src.Deployments, true},
		{"/v2/groups?embed=group.groups&embed=group.apps", &src.Groups, true},
		{"/v2/pods", &src.Pods, false},
		{"/v2/tasks", &src.Tasks, true},
		{"/v2/pods/::status", &src.PodStatuses, false},
	} {
		if *part.into, err = get(ctx, f.marathon, part.path); err != nil {
			return err
		}
		if part.required && *part.into == nil {
			return fmt.Errorf("GET %s: status 404; check that the URL points to Marathon", part.path)
		}
	}

	if src.PodStatuses == nil && slices.ContainsFunc(src.specRefs(), func(r specRef) bool { return r.pod }) {
		return errors.New("GET /v2/pods/::status: status 404, although Marathon has pods; their tasks cannot be " +
			"imported, so check that no proxy blocks this path")
	}
	return nil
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

// specRefs lists the apps and pods of a source. It skips malformed responses, because Build reports them later.
func (src *Source) specRefs() (refs []specRef) {
	add := func(definitions []json.RawMessage, pod bool) {
		for _, definition := range definitions {
			var s versionFields
			if json.Unmarshal(definition, &s) == nil && s.ID != "" {
				refs = append(refs, specRef{s.ID, pod})
			}
		}
	}

	var root groupJSON
	if json.Unmarshal(src.Groups, &root) == nil {
		for _, g := range root.flatten() {
			add(g.Apps, false)
		}
	}

	var pods []json.RawMessage
	if json.Unmarshal(src.Pods, &pods) == nil {
		add(pods, true)
	}
	return refs
}

// fetchHistory reads the newest versions of every app and pod, and the last task failure of every app.
func (f *Fetcher) fetchHistory(ctx context.Context, src *Source) error {
	var mu sync.Mutex
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelRequests)

	for _, ref := range src.specRefs() {
		g.Go(func() error {
			versions, err := f.fetchVersions(ctx, ref)
			if err != nil {
				return err
			}
			failure, err := f.fetchFailure(ctx, ref)
			mu.Lock()
			defer mu.Unlock()
			src.Versions[ref.id] = versions
			if failure != nil {
				src.Failures[ref.id] = failure
			}
			return err
		})
	}
	return g.Wait()
}

// fetchVersions returns the newest versions of one app or pod.
func (f *Fetcher) fetchVersions(ctx context.Context, ref specRef) (map[core.Timestamp][]byte, error) {
	var list struct{ Versions []core.Timestamp }
	var into any = &list
	if ref.pod {
		into = &list.Versions
	}
	if err := f.getOptional(ctx, ref.versionsPath(), into); err != nil {
		return nil, err
	}

	slices.Sort(list.Versions)
	versions := map[core.Timestamp][]byte{}
	for _, version := range list.Versions[max(0, len(list.Versions)-maxVersions):] {
		var definition json.RawMessage
		if err := f.getOptional(ctx, ref.versionsPath()+"/"+version.String(), &definition); err != nil {
			return nil, err
		}
		if definition != nil {
			versions[version] = definition
		}
	}
	return versions, nil
}

// fetchFailure returns the last task failure of an app, or nil if it has none.
func (f *Fetcher) fetchFailure(ctx context.Context, ref specRef) (*core.TaskFailure, error) {
	if ref.pod {
		return nil, nil
	}
	var response struct {
		App struct{ LastTaskFailure *core.TaskFailure }
	}
	err := f.getOptional(ctx, "/v2/apps"+string(ref.id)+"?embed=app.lastTaskFailure", &response)
	return response.App.LastTaskFailure, err
}

// fetchVersionsInUse reads the versions that tasks run and that the history does not include.
func (f *Fetcher) fetchVersionsInUse(ctx context.Context, src *Source) error {
	for ref, versions := range src.versionsInUse() {
		if src.Versions[ref.id] == nil {
			src.Versions[ref.id] = map[core.Timestamp][]byte{}
		}
		for version := range versions {
			if src.Versions[ref.id][version] != nil {
				continue
			}

			var definition json.RawMessage
			if err := f.getOptional(ctx, ref.versionsPath()+"/"+version.String(), &definition); err != nil {
				return err
			}
			if definition != nil {
				src.Versions[ref.id][version] = definition
			}
		}
	}
	return nil
}

// versionsInUse returns the versions that the tasks of a source run. It skips malformed responses, because Build
// reports them later.
func (src *Source) versionsInUse() map[specRef]map[core.Timestamp]bool {
	inUse := map[specRef]map[core.Timestamp]bool{}
	add := func(ref specRef, version core.Timestamp) {
		if version == 0 {
			return
		}
		if inUse[ref] == nil {
			inUse[ref] = map[core.Timestamp]bool{}
		}
		inUse[ref][version] = true
	}

	var list struct{ Tasks []taskJSON }
	_ = json.Unmarshal(src.Tasks, &list)
	for _, t := range list.Tasks {
		add(specRef{id: t.App}, t.Version)
	}

	var pods []podStatusJSON
	_ = json.Unmarshal(src.PodStatuses, &pods)
	for _, p := range pods {
		for _, i := range p.Instances {
			add(specRef{id: p.ID, pod: true}, i.version())
		}
	}
	return inUse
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
