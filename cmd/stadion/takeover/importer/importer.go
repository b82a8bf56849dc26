package importer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/compat"
	"stadion/marathonapi/definitions"
)

// Build creates a state from a source. It returns an error only if the source is unusable. Definitions and tasks that
// cannot be taken over are listed in the report instead, so callers must also check Report.Err.
func Build(src *Source) (*state.State, *Report, error) {
	return build(src, nil)
}

// BuildUpdate is like Build, but omits the history that the current state does not depend on and that earlier builds have
// already produced. Its duration therefore does not grow with the history. The previous state must be the result of Build
// or BuildUpdate for an earlier source of the same Fetcher.
func BuildUpdate(src *Source, previous *state.View) (*state.State, *Report, error) {
	return build(src, previous)
}

func build(src *Source, previous *state.View) (*state.State, *Report, error) {
	b := &builder{
		previous:      previous,
		conversions:   cmp.Or(src.conversions, &conversions{}),
		hasVersions:   map[core.PathID]bool{},
		src:           src,
		state:         state.New(),
		report:        &Report{},
		agents:        map[string]*core.AgentInfo{},
		reportedTasks: map[core.TaskID]bool{},
		groups:        map[core.PathID]*core.Group{},
	}

	if src.omission != "" {
		b.warn("%s", src.omission)
	}

	for _, step := range []func() error{
		b.readInfo, b.readPlugins, b.readGroups, b.readPods, b.finishTree, b.readAgents, b.readTasks,
		b.readPodStatuses, b.readDeployments, b.readEventCallbacks,
	} {
		if err := step(); err != nil {
			return nil, nil, err
		}
	}

	for _, spec := range slices.Collect(b.state.SpecsBelow(core.Root)) {
		b.setGoals(spec)
		b.reportInstances(spec)
		b.warnOfCollidingLabels(spec)
	}
	b.reportUnlistedTasks()
	b.acceptDeletions()

	for _, warning := range compat.Warnings(&b.state.View) {
		b.report.Unsupported.Add("unsupported:api", "", "%s", warning)
	}
	return b.state, b.report, nil
}

// builder holds the intermediate results of Build.
type builder struct {
	src           *Source
	previous      *state.View // nil unless this is an update
	conversions   *conversions
	hasVersions   map[core.PathID]bool // specs for which addVersions has run
	state         *state.State
	report        *Report
	definitions   definitions.Config
	groups        map[core.PathID]*core.Group // current groups, including the root
	agents        map[string]*core.AgentInfo  // by ID; instances on one agent share the value
	reportedTasks map[core.TaskID]bool        // tasks that have an item in the report
	newestVersion core.Timestamp              // newest version of any group or spec
}

func (b *builder) warn(format string, args ...any) {
	b.report.Warnings = append(b.report.Warnings, fmt.Sprintf(format, args...))
}

func (b *builder) addItem(item Item) {
	if item.Kind == KindTask {
		b.reportedTasks[core.TaskID(item.ID)] = true
	}
	b.report.Items = append(b.report.Items, item)
}

func decode(name string, data []byte, into any) error {
	if err := json.Unmarshal(data, into); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// readInfo stores the framework ID and the compatibility version, and configures how definitions are read.
func (b *builder) readInfo() error {
	info, err := parseInfo(b.src.Info)
	if err != nil {
		return err
	}
	if info.FrameworkID == "" {
		return errors.New("/v2/info has no frameworkId: this Marathon has never registered with Mesos")
	}

	if b.src.Mesos != nil {
		info.Principal = cmp.Or(b.src.Mesos.Principal, info.Principal)
	}
	info.Principal = cmp.Or(b.src.Principal, info.Principal)

	b.report.Info = info
	b.report.CompatVersion = b.compatVersion(info.Version)
	b.state.SetFrameworkID(core.Mesos, info.FrameworkID)
	b.state.SetCompatVersion(b.report.CompatVersion)

	b.definitions = definitions.Config{
		MesosRole:          info.Role,
		DefaultNetworkName: info.defaultNetwork,
		MesosBridgeName:    info.bridgeName,
		Features: map[string]bool{
			definitions.FeatureSecrets:         true,
			definitions.FeatureExternalVolumes: true,
			definitions.FeatureGPUs:            true,
		},
	}
	return nil
}

// compatVersion returns the compatibility version that is closest to Marathon's version.
func (b *builder) compatVersion(version string) core.CompatVersion {
	v, err := core.ParseCompatVersion(version)
	if err == nil {
		return v
	}

	var major, minor int
	_, scanErr := fmt.Sscanf(version, "%d.%d", &major, &minor)
	isEarly1x := major == 1 && minor < 4
	if scanErr == nil && (major == 0 || isEarly1x) {
		v = core.CompatOldest
	}
	b.warn("%v; the compatibility version is set to %s", err, v)
	return v
}

// groupJSON is a group in Marathon's responses.
type groupJSON struct {
	ID           core.PathID                `json:"id"`
	Apps         []json.RawMessage          `json:"apps"`
	Pods         []struct{ ID core.PathID } `json:"pods"`
	Groups       []groupJSON                `json:"groups"`
	Dependencies []core.PathID              `json:"dependencies"`
	EnforceRole  *bool                      `json:"enforceRole"`
	Version      core.Timestamp             `json:"version"`
}

// flatten returns the group and all groups below it.
func (g groupJSON) flatten() []groupJSON {
	all := []groupJSON{g}
	for _, child := range g.Groups {
		all = append(all, child.flatten()...)
	}
	return all
}

func (g groupJSON) group() *core.Group {
	return &core.Group{
		ID:           g.ID,
		Dependencies: append([]core.PathID{}, g.Dependencies...),
		EnforceRole:  g.EnforceRole,
		Version:      g.Version,
	}
}

// decodeGroups returns the root group of a source and all groups below it. It decodes the response only once.
func (src *Source) decodeGroups() ([]groupJSON, error) {
	if src.groups != nil {
		return src.groups, nil
	}

	var root groupJSON
	if err := decode("/v2/groups", src.Groups, &root); err != nil {
		return nil, err
	}
	src.groups = root.flatten()
	return src.groups, nil
}

func (b *builder) readGroups() error {
	groups, err := b.src.decodeGroups()
	if err != nil {
		return err
	}

	b.reportUnknownGroupFields(gjson.ParseBytes(b.src.Groups))
	for _, g := range groups {
		b.newestVersion = max(b.newestVersion, g.Version)
		b.groups[g.ID] = g.group()
		b.state.PutGroup(b.groups[g.ID])
		if g.ID != core.Root {
			b.addItem(Item{Kind: KindGroup, ID: string(g.ID), Outcome: Kept})
		}
		for _, data := range g.Apps {
			b.addSpec(KindApp, data)
			b.reportUnknownFields(schema.App, data)
			b.warnOfNormalizedNetwork(data)
		}
	}
	return nil
}

func (b *builder) readPods() error {
	if len(b.src.Pods) == 0 {
		return nil
	}

	var list []json.RawMessage
	if err := decode("/v2/pods", b.src.Pods, &list); err != nil {
		return err
	}
	for _, data := range list {
		b.addSpec(KindPod, data)
		b.reportUnknownFields(schema.Pod, data)
	}
	return nil
}

// versionFields are the fields that identify one version of a definition.
type versionFields struct {
	Version core.Timestamp    `json:"version"`
	Info    *core.VersionInfo `json:"versionInfo"`
}

// readSpec reads one version of an app or pod, with Marathon's timestamps.
func (b *builder) readSpec(pod bool, data []byte) (definitions.Imported, error) {
	converted := b.conversions.specs.get(data, func() convertedSpec {
		def, err := b.convertSpec(pod, data)
		return convertedSpec{def, err}
	})
	return converted.definition, converted.err
}

func (b *builder) convertSpec(pod bool, data []byte) (definitions.Imported, error) {
	read := b.definitions.ImportApp
	if pod {
		read = b.definitions.ImportPod
	}

	def, err := read(data)
	if err != nil {
		return def, err
	}

	var fields versionFields
	if err := json.Unmarshal(data, &fields); err != nil {
		return def, err
	}
	if fields.Version == 0 || def.Spec.InstanceCount() < 0 {
		return def, errors.New("it has no version or a negative number of instances")
	}

	info := cmp.Or(fields.Info, &core.VersionInfo{LastScalingAt: fields.Version, LastConfigChangeAt: fields.Version})
	def.Spec = def.Spec.WithVersion(fields.Version, *info)
	return def, core.CheckStoredPatterns(def.Spec)
}

// addSpec reads the current definition of an app or pod and adds it to the report.
func (b *builder) addSpec(kind Kind, data []byte) {
	id := gjson.GetBytes(data, "id").Str
	def, err := b.readSpec(kind == KindPod, data)
	if err != nil {
		b.addItem(Item{Kind: kind, ID: id, Outcome: Dropped, Reason: describeError(err)})
		return
	}

	if def.Violations != nil {
		b.warn("%s %s is imported unchanged, although a new %[1]s like it would be rejected: %[3]s", kind, id,
			describeError(def.Violations))
	}
	b.reportPatterns(def.Spec)
	if gjson.GetBytes(data, "storeUrls.0").Exists() {
		b.report.Unsupported.Add("unsupported:storeUrls", def.Spec.SpecID(), "Stadion does not support storeUrls; "+
			"add these URLs to fetch before a task is relaunched")
	}

	b.state.PutSpec(def.Spec)
	b.newestVersion = max(b.newestVersion, def.Spec.SpecVersion())
	b.addItem(Item{Kind: kind, ID: string(def.Spec.SpecID()), Outcome: Kept})
}

// reportPatterns reports each LIKE or UNLIKE pattern of a spec that Stadion cannot compile.
func (b *builder) reportPatterns(spec core.RunSpec) {
	constraints := slices.Clone(spec.PlacementConstraints())
	for _, v := range core.PersistentVolumes(spec) {
		constraints = append(constraints, v.Constraints...)
	}

	for _, c := range constraints {
		if c.HasPattern() && errors.Is(new(core.PatternBudget).Add(c.Value), core.ErrInvalidPattern) {
			b.report.Unsupported.Add("unsupported:pattern", spec.SpecID(), "Stadion does not support the pattern %s; "+
				"the tasks keep running, but no new task can be placed until you change the constraint", c.Value)
		}
	}
}

// finishTree completes the definitions, and stores their history and the versions of the root group.
func (b *builder) finishTree() error {
	if b.newestVersion == 0 {
		return errors.New("/v2/groups has no version")
	}

	current := tree{version: b.newestVersion, groups: b.groups, specs: map[core.PathID]core.RunSpec{}}
	for _, spec := range slices.Collect(b.state.SpecsBelow(core.Root)) {
		if completed := b.withServicePorts(spec, nil); completed != spec {
			spec = completed
			b.state.PutSpec(spec)
		}
		b.addHistory(spec)
		current.specs[spec.SpecID()] = spec
	}

	if b.previous == nil {
		b.storeTrees(current)
		return nil
	}

	for v := range b.src.inUse {
		if !b.hasVersions[v.id] && current.specs[v.id] != nil {
			b.addVersion(v)
		}
	}
	b.storeNextTree(current, b.previous)
	return nil
}

// withServicePorts assigns a service port to every port mapping that has none. It uses preferred[n] for mapping n if
// that element exists, and a free port otherwise.
//
// Such mappings come from ipAddress.discovery, whose ports have no service ports in Marathon 1.4. If the service ports
// were left unassigned, the next update would assign them and thereby restart the app.
func (b *builder) withServicePorts(spec core.RunSpec, preferred []int) core.RunSpec {
	app, isApp := spec.(*core.App)
	if !isApp || app.HostNetworking() || !slices.Contains(app.ServicePorts(), 0) {
		return spec
	}

	container := *app.Container
	container.PortMappings = slices.Clone(container.PortMappings)
	copied := *app
	copied.Container = &container

	next := b.report.Info.firstServicePort
	for n := range container.PortMappings {
		m := &container.PortMappings[n]
		if m.ServicePort != 0 {
			continue
		}
		if n < len(preferred) {
			m.ServicePort = preferred[n]
		} else {
			m.ServicePort = b.state.FreeServicePort(next)
			next = m.ServicePort + 1
		}
	}
	return &copied
}

// addHistory stores the earlier versions and the last task failure of an app or pod.
func (b *builder) addHistory(current core.RunSpec) {
	id := current.SpecID()
	if current.IsPod() || !b.isUnchanged(current) {
		b.addVersions(specRef{id, current.IsPod()})
	}

	if current.IsPod() {
		b.deriveConfigChange(current)
	}
	if f := b.src.Failures[id]; f != nil {
		failure := *f
		failure.AppID = id
		b.state.PutFailure(&failure)
	}
}

// isUnchanged reports whether this is an update and the previous state has the same version of a spec.
func (b *builder) isUnchanged(spec core.RunSpec) bool {
	if b.previous == nil {
		return false
	}
	old, existed := b.previous.Spec(spec.SpecID())
	return existed && old.SpecVersion() == spec.SpecVersion()
}

// addVersions stores all known versions of an app or pod.
func (b *builder) addVersions(ref specRef) {
	if b.hasVersions[ref.id] {
		return
	}

	b.hasVersions[ref.id] = true
	for _, version := range slices.Sorted(maps.Keys(b.src.Versions[ref.id])) {
		b.addVersion(versionRef{ref, version})
	}
}

// addVersion stores an earlier version, unless the state already has it or the source lacks it.
func (b *builder) addVersion(v versionRef) {
	data := b.src.Versions[v.id][v.version]
	if _, isStored := b.state.SpecAt(v.id, v.version); isStored || data == nil {
		return
	}

	old, err := b.readSpec(v.pod, data)
	if err == nil && old.Spec.SpecID() != v.id {
		err = fmt.Errorf("it has the ID %s", old.Spec.SpecID())
	}
	if err != nil {
		b.warn("version %s of %s is not imported: %s", v.version, v.id, describeError(err))
		return
	}

	var servicePorts []int
	current, _ := b.state.Spec(v.id)
	if app, ok := current.(*core.App); ok {
		servicePorts = app.ServicePorts()
	}
	b.state.PutVersion(b.withServicePorts(old.Spec, servicePorts).WithVersion(v.version, old.Spec.SpecVersionInfo()))
}

// deriveConfigChange sets the time of a pod's last configuration change, which Marathon's API does not report. It walks
// back from the current version until the configuration differs. The last version that still has the current
// configuration provides the time.
func (b *builder) deriveConfigChange(pod core.RunSpec) {
	info := pod.SpecVersionInfo()
	for _, old := range slices.Backward(b.state.SpecVersions(pod.SpecID())) {
		if old.SpecVersion() > pod.SpecVersion() {
			continue
		}
		if !pod.SameConfig(old) {
			break
		}
		info.LastConfigChangeAt = old.SpecVersion()
	}
	b.state.PutSpec(pod.WithVersion(pod.SpecVersion(), info))
}

// describeError returns the message of an error together with the fields that it names.
func describeError(err error) string {
	e, ok := errors.AsType[*core.Error](err)
	if !ok {
		return err.Error()
	}
	if len(e.Details) == 0 {
		return strings.TrimSuffix(e.Message+": "+e.DetailText, ": ")
	}

	var fields []string
	for _, d := range e.Details {
		fields = append(fields, d.Path+": "+strings.Join(d.Errors, ", "))
	}
	return strings.Join(slices.Compact(fields), "; ")
}
