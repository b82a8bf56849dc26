package migrate

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/definitions"
)

// Source is what a Marathon shows.
type Source struct {
	Info, Groups, Tasks, Deployments []byte
	Pods, PodStatuses                []byte // empty where pods are not known
	Agents                           []byte // /slaves of the Mesos master, for attributes; empty: none are known
	// Running are the tasks of the framework that the Mesos master has, nil when it could not be asked.
	Running map[core.TaskID]bool
	// Version fetches an old version of an app or pod; nil when Marathon does not have it any more.
	Version func(id core.PathID, pod bool, at core.Timestamp) ([]byte, error)
	// Principal that Marathon registered with, as the caller says; part of reservations.
	Principal string
	// Registered is the principal that the Mesos master names; empty: none, or the master could not be asked.
	Registered string
}

// Report tells what was taken over.
type Report struct {
	FrameworkID               string
	Groups, Apps, Pods, Tasks int
	// definitions and tasks that are left out, and why; such tasks are killed as unknown
	Left     []string
	Warnings []string
	agents   map[string]*core.AgentInfo
	adopted  map[core.PathID]int
	versions map[core.PathID]map[core.Timestamp]bool
}

// Build makes a state of a source. The error joins everything that stands in the way, one line each; with force,
// running deployments do not. One odd definition stands in the way of nothing: it is taken as it is, or left out and
// named.
func Build(src Source, force bool) (*state.State, *Report, error) {
	b := &importer{src: src, st: state.New(), shown: map[core.TaskID]bool{},
		endpoints: map[core.InstanceID]map[string]int{},
		r: &Report{agents: map[string]*core.AgentInfo{}, adopted: map[core.PathID]int{},
			versions: map[core.PathID]map[core.Timestamp]bool{}}}
	for _, stage := range []func() error{
		b.info, b.groups, b.pods, b.finishTree, b.agents, b.tasks, b.podInstances, b.oldVersions, b.orderPorts} {
		if err := stage(); err != nil {
			return nil, nil, err
		}
	}
	b.hidden(force)
	if !force {
		b.deployments()
	}
	b.residents()
	if len(b.problems) > 0 {
		return nil, nil, errors.Join(b.problems...)
	}
	return b.st, b.r, nil
}

type importer struct {
	src         Source
	st          *state.State
	r           *Report
	definitions definitions.Config
	shown       map[core.TaskID]bool               // by Marathon
	endpoints   map[core.InstanceID]map[string]int // host ports of pods, by the name of the endpoint
	newest      core.Timestamp
	root        core.RootVersion
	problems    []error
}

// hidden looks for tasks that Mesos runs for Marathon and that Marathon does not show, as to an account that may see
// only a part. They would be killed as unknown.
func (b *importer) hidden(force bool) {
	if b.src.Running == nil {
		b.warn("the Mesos master could not be asked for its tasks: make sure that Marathon has shown them all, since others are killed as unknown")
		return
	}
	var missing []core.TaskID
	for id := range b.src.Running {
		if !b.shown[id] {
			missing = append(missing, id)
		}
	}
	if len(missing) == 0 {
		return
	}
	tell := b.problem
	if force {
		tell = b.warn
	}
	tell("Mesos runs %d tasks for this Marathon that it does not show, as %s: they would be killed. Use an account that may see everything",
		len(missing), slices.Min(missing))
}

func (b *importer) problem(format string, args ...any) {
	b.problems = append(b.problems, fmt.Errorf(format, args...))
}

func (b *importer) warn(format string, args ...any) {
	b.r.Warnings = append(b.r.Warnings, fmt.Sprintf(format, args...))
}

func decode(what string, text []byte, into any) error {
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// info takes the framework id and the flags that say what definitions mean.
func (b *importer) info() error {
	var info struct {
		FrameworkID *string `json:"frameworkId"`
		Config      struct {
			Role      string   `json:"mesos_role"`
			Principal string   `json:"mesos_authentication_principal"`
			Network   string   `json:"default_network_name"`
			Bridge    string   `json:"mesos_bridge_name"`
			Features  []string `json:"features"`
			Enforce   string   `json:"new_group_enforce_role"`
		} `json:"marathon_config"`
	}
	if err := decode("/v2/info", b.src.Info, &info); err != nil {
		return err
	}
	if info.FrameworkID == nil || *info.FrameworkID == "" {
		return errors.New("/v2/info names no frameworkId: this Marathon has never registered with Mesos, there is nothing to take over")
	}
	b.r.FrameworkID = *info.FrameworkID
	b.st.SetFrameworkID(core.Mesos, *info.FrameworkID)
	c := info.Config
	if p := cmp.Or(b.src.Registered, c.Principal); p != "" && b.src.Principal == "" {
		b.src.Principal = p
		b.warn("Marathon registered with the principal %s: start the server with --mesos_authentication_principal %[1]s, "+
			"or Mesos refuses it", p)
	}
	b.definitions = definitions.Config{MesosRole: c.Role, DefaultNetworkName: c.Network, MesosBridgeName: c.Bridge,
		NewGroupEnforceRole: strings.EqualFold(c.Enforce, "top"),
		// it runs already
		Features: map[string]bool{definitions.FeatureSecrets: true, definitions.FeatureExternalVolumes: true,
			definitions.FeatureGPUs: true}}
	return nil
}

// groupText is a group as the API shows it.
type groupText struct {
	ID           core.PathID       `json:"id"`
	Apps         []json.RawMessage `json:"apps"`
	Groups       []groupText       `json:"groups"`
	Dependencies []core.PathID     `json:"dependencies"`
	EnforceRole  *bool             `json:"enforceRole"`
	Version      core.Timestamp    `json:"version"`
}

func (b *importer) groups() error {
	var root groupText
	if err := decode("/v2/groups", b.src.Groups, &root); err != nil {
		return err
	}
	var all []groupText
	var walk func(groupText)
	walk = func(g groupText) {
		all = append(all, g)
		for _, child := range g.Groups {
			walk(child)
		}
	}
	walk(root)
	for _, g := range all { // first, because they say which roles apps may have
		if g.Dependencies == nil {
			g.Dependencies = []core.PathID{}
		}
		b.newest = max(b.newest, g.Version)
		b.st.PutGroup(&core.Group{ID: g.ID, Dependencies: g.Dependencies, EnforceRole: g.EnforceRole,
			Version: g.Version})
		if g.ID != core.Root {
			b.r.Groups++
		}
	}
	for _, g := range all {
		for _, text := range g.Apps {
			b.app(text)
		}
	}
	return nil
}

// stamps are what a definition says of its version.
type stamps struct {
	ID      core.PathID       `json:"id"`
	Version core.Timestamp    `json:"version"`
	Info    *core.VersionInfo `json:"versionInfo"`
}

func (b *importer) app(text []byte) {
	a, err := b.definitions.CreateApp(text, b.st)
	if err != nil {
		a = &core.App{}
	}
	if b.definition("app", text, a, err) {
		b.r.Apps++
	}
}

// definition takes over an app or a pod, with Marathon's own stamps. What a rule refuses runs there all the same, be it
// that the rule is younger than the definition, or a flag or a plugin of that Marathon allows it: then it is read into
// s as it is, for the form in which Marathon shows definitions is the one that is stored.
func (b *importer) definition(kind string, text []byte, s core.RunSpec, refused error) bool {
	var at stamps
	err := json.Unmarshal(text, &at)
	if refused != nil && err == nil {
		err = json.Unmarshal(text, s)
	}
	if refused != nil && err == nil {
		err = b.usable(s)
	}
	if err != nil {
		b.leave(kind+" "+string(at.ID), words(cmp.Or(refused, err)))
		return false
	}
	if refused != nil {
		b.warn("%s %s is taken as it is, though its next change has to mend this: %s", kind, at.ID, words(refused))
	}
	info := core.VersionInfo{LastScalingAt: at.Version, LastConfigChangeAt: at.Version}
	if at.Info != nil {
		info = *at.Info
	}
	b.spec(s.WithVersion(at.Version, info))
	return true
}

// usable tells what the server needs to be true of every stored definition.
func (b *importer) usable(s core.RunSpec) error {
	id, err := core.ParsePath(string(s.SpecID()), core.Root)
	switch _, taken := b.st.Spec(id); {
	case err != nil:
		return err
	case id == core.Root || id != s.SpecID() || taken:
		return errors.New("its id is empty, relative or taken")
	case s.SpecRole() == "" || s.InstanceCount() < 0:
		return errors.New("it has no role or no number of instances")
	}
	return nil
}

func (b *importer) spec(s core.RunSpec) {
	b.st.PutSpec(s)
	b.newest = max(b.newest, s.SpecVersion())
	b.root.Specs = append(b.root.Specs, core.SpecChange{ID: s.SpecID(), Pod: s.IsPod(), To: s.SpecVersion()})
}

func (b *importer) pods() error {
	if len(b.src.Pods) == 0 {
		return nil
	}
	var list []json.RawMessage
	if err := decode("/v2/pods", b.src.Pods, &list); err != nil {
		return err
	}
	for _, text := range list {
		p, err := b.definitions.CreatePod(text, b.st)
		if err != nil {
			p = &core.Pod{}
		}
		if b.definition("pod", text, p, err) {
			b.r.Pods++
		}
	}
	return nil
}

func (b *importer) finishTree() error {
	if b.newest == 0 {
		return errors.New("/v2/groups has no version")
	}
	b.root.Version = b.newest
	b.st.SetRoot(&b.root)
	return nil
}

// deployments must have ended: what a deployment was about to do is not to be seen on the API.
func (b *importer) deployments() {
	var list []struct{ ID string }
	if err := decode("/v2/deployments", b.src.Deployments, &list); err != nil {
		b.problem("%w", err)
	}
	for _, d := range list {
		b.problem("deployment %s runs: wait for its end, or give --force and deploy again afterwards", d.ID)
	}
}

// residents tells of instances that Marathon does not show. What agents hold of them is found when they offer it.
func (b *importer) residents() {
	for s := range b.st.SpecsBelow(core.Root) {
		if n := b.r.adopted[s.SpecID()]; s.Resident() && n < s.InstanceCount() {
			b.warn("%s has persistent volumes and Marathon shows only %d of %d instances: volumes of the others are kept as "+
				"agents offer them, see GET /v2/volumes", s.SpecID(), n, s.InstanceCount())
		}
	}
}

// oldVersions takes over the definitions that tasks run and that are not current.
func (b *importer) oldVersions() error {
	for id, stamps := range b.r.versions {
		current, _ := b.st.Spec(id)
		oldest := current.SpecVersion()
		for at := range stamps {
			if at == current.SpecVersion() {
				continue
			}
			text, err := b.src.Version(id, current.IsPod(), at)
			if err != nil {
				return fmt.Errorf("version %s of %s: %w", at, id, err)
			}
			if text == nil {
				b.warn("%s: tasks run version %s, which Marathon does not have any more", id, at)
				continue
			}
			old, err := b.oldVersion(current, text, at)
			if err != nil {
				b.warn("%s: version %s is not taken over: %s", id, at, words(err))
				continue
			}
			b.st.PutVersion(old)
			if current.SameConfig(old) {
				oldest = min(oldest, at)
			}
		}
		// The API does not tell when a pod's configuration was last changed. Tasks of the same configuration are up to
		// date.
		if current.IsPod() && oldest < current.SpecVersion() {
			b.st.PutSpec(current.WithVersion(current.SpecVersion(),
				core.VersionInfo{LastScalingAt: current.SpecVersion(), LastConfigChangeAt: oldest}))
		}
	}
	return nil
}

// emptyTree is a tree in which no id is taken, so that an old version can be read as if it were new.
type emptyTree struct{ *state.State }

// Spec is never there.
func (emptyTree) Spec(core.PathID) (core.RunSpec, bool) { return nil, false }

func (b *importer) oldVersion(current core.RunSpec, text []byte, at core.Timestamp) (core.RunSpec, error) {
	var s stamps
	if err := json.Unmarshal(text, &s); err != nil {
		return nil, err
	}
	info := core.VersionInfo{LastScalingAt: at, LastConfigChangeAt: at}
	if s.Info != nil {
		info = *s.Info
	}
	if current.IsPod() {
		p, err := b.definitions.CreatePod(text, emptyTree{b.st})
		if err != nil {
			return nil, err
		}
		return p.WithVersion(at, info), nil
	}
	a, err := b.definitions.CreateApp(text, emptyTree{b.st})
	if err != nil {
		return nil, err
	}
	return a.WithVersion(at, info), nil
}

// words are an error with the places it names.
func words(err error) string {
	var e *core.Error
	if !errors.As(err, &e) {
		return err.Error()
	}
	out := []string{e.Message}
	if e.DetailText != "" {
		out = append(out, e.DetailText)
	}
	for _, d := range e.Details {
		out = append(out, d.Path+" "+strings.Join(d.Errors, ", "))
	}
	return strings.Join(slices.Compact(out), "; ")
}
