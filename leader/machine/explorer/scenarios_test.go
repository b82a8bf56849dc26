package explorer

import (
	"cmp"
	"encoding/json"
	"slices"

	"stadion/core"
	"stadion/deployments"
)

// scenario is a starting state with the events to try in it. The app /db runs firstVersion.
type scenario struct {
	name   string
	events string // keys of the map events, separated by spaces

	policy      string // the policy for automatic rollbacks, or empty for none
	hasCanary   bool   // releases of /db wait for the promotion of one canary
	isRequested bool   // the protection is a parameter of each request instead of a label
	hasWeb      bool   // the app /web depends on /db
	hasJobs     bool   // releases also change one job and delete another
	hasTraffic  bool   // a gateway reports the responses of /db
	hasRoutes   bool   // kills also wait for a gateway
	isWorker    bool   // the apps have neither a port nor a route, so their kills are not delayed

	hasSilentChecks bool // the checks of sick tasks have no result, so only the progress deadline ends their release

	isPod         bool
	isResident    bool
	hasMembers    bool   // the apps have members, which are healthy only while a majority runs
	firstBehavior string // the behavior of a first version that does not work; empty for firstVersion
	isUnique      bool   // the constraint hostname:UNIQUE
	isAutoscaled  bool
	strategy      *core.UpgradeStrategy // nil for Marathon's default
	killSelection core.KillSelection

	hasExternalVolume    bool // all apps mount the same unshared volume
	inactiveAfterSeconds int  // of the unreachableStrategy of such an app; 0 for the default strategy

	count      int // instances of /db at the start; 0 for initialCount
	maxCount   int // the count beyond which /db would not fit; 0 if there is room for every sequence
	agentCount int // 0 for one agent
	room       int // instances per agent; 0 for more than any sequence needs
}

const (
	initialCount = 2
	ampleRoom    = 32

	basicEvents   = "good crash sick cancel stop exit wait "
	appEvents     = basicEvents + "again original restart up down suspend rollback kill "
	pairEvents    = "both-good both-crash good crash original again up cancel stop wait web-up web-exit "
	trafficEvents = "good errors outage silence repeat cancel wait "
	// undoEvents holds releases that add an instance, and every way to undo them.
	undoEvents = "grow-good grow-picky cancel rollback previous down fewer wait "
	// lossEvents holds the loss of an agent, and every way in which that can end.
	lossEvents     = "lose return reboot new-id gone "
	externalEvents = "good restart cancel stop wipe drain wait "

	defaultPolicy = "true"
	// haltPolicy is the policy of the command line, which halts the release of a resident app.
	haltPolicy = "default"
	// timeoutPolicy replaces the progress deadline and the verdicts on unhealthy instances and missing room.
	timeoutPolicy = "failures=3 timeout=60s"
	// latestPromotionMs is how long a user may wait with a promotion, because the timeout includes that wait.
	latestPromotionMs = 30000
)

var (
	startFirst = &core.UpgradeStrategy{MinimumHealthCapacity: 1, MaximumOverCapacity: 1}
	stopFirst  = &core.UpgradeStrategy{}
	inPlace    = &core.UpgradeStrategy{MinimumHealthCapacity: 0.5}
)

var scenarios = []scenario{
	{name: "plain", events: appEvents + "kill-scale kill-delayed delete"},
	{name: "protected", events: appEvents + "resize delete", policy: defaultPolicy},
	{name: "stop-first", events: appEvents, policy: defaultPolicy, strategy: stopFirst},
	{name: "canary", events: appEvents + "promote", hasCanary: true},
	{name: "protected-canary", events: basicEvents + "promote up resize", hasCanary: true, policy: timeoutPolicy, strategy: inPlace},
	{name: "requested", events: basicEvents + "plain-good plain-crash plain-sick again restart up rollback",
		policy: defaultPolicy, isRequested: true},
	{name: "timeout", events: basicEvents + "resize rollback", policy: timeoutPolicy},
	{name: "worker", events: basicEvents + "down kill", policy: defaultPolicy, isWorker: true, hasSilentChecks: true},

	{name: "plain-pair", events: pairEvents, hasWeb: true},
	{name: "protected-pair", events: pairEvents + "web-stop web-restart rollback", hasWeb: true, policy: defaultPolicy},
	{name: "canary-pair", events: pairEvents + "web-stop rollback promote", hasWeb: true, hasCanary: true},

	{name: "traffic", events: trafficEvents + "crash plain-errors stop exit up rollback", hasTraffic: true, policy: defaultPolicy,
		isRequested: true},
	{name: "canary-traffic", events: trafficEvents + "promote", hasTraffic: true, policy: defaultPolicy, hasCanary: true,
		strategy: inPlace},
	{name: "hanging-traffic", events: "good no-response cancel up exit wait", hasTraffic: true, policy: defaultPolicy},
	{name: "resident-traffic", events: trafficEvents, hasTraffic: true, policy: defaultPolicy, isResident: true, strategy: inPlace},

	{name: "routes", events: "stale good sick restart cancel drain up down suspend kill delete", hasRoutes: true, agentCount: 2},
	{name: "protected-routes", events: "stale good crash cancel up down", hasRoutes: true, policy: defaultPolicy},
	{name: "canary-routes", events: "stale good cancel promote drain up down", hasRoutes: true, policy: defaultPolicy, hasCanary: true,
		agentCount: 2},

	{name: "pod", events: basicEvents + "up rollback", isPod: true, hasSilentChecks: true, policy: defaultPolicy},
	{name: "resident", events: basicEvents + "down suspend replace", isResident: true, strategy: inPlace, room: 2},
	{name: "protected-resident", events: basicEvents + "up down rollback kill-scale", isResident: true, strategy: inPlace,
		policy: defaultPolicy},
	{name: "halting", events: "good crash halt stop exit wait retry up down cycle kill restart rollback", isResident: true,
		strategy: inPlace, policy: haltPolicy, isRequested: true},
	{name: "halting-pair", events: "both-good both-crash web-halt stop cancel web-up web-exit wait", hasWeb: true, isResident: true,
		strategy: inPlace, count: 1, policy: haltPolicy, isRequested: true},
	{name: "spare-volume", events: "kill-scale wipe down suspend resume cycle kill-good kill-delayed good sick cancel stop wait",
		isResident: true, strategy: inPlace},
	{name: "undone-resident", events: undoEvents + "stop kill-scale suspend resume", isResident: true, strategy: inPlace, count: 1},
	{name: "protected-undone-resident", events: undoEvents + "kill-scale", isResident: true, strategy: inPlace, count: 1,
		policy: defaultPolicy},
	{name: "undone-resident-pod", events: undoEvents, isResident: true, isPod: true, strategy: inPlace, count: 1},
	{name: "undone-resident-pair", events: undoEvents + "up", isResident: true, strategy: inPlace},
	{name: "waiting-resident", events: "both-grow both-good web-up web-down web-exit web-restart cancel wait", hasWeb: true,
		isResident: true, killSelection: core.OldestFirst, strategy: inPlace, count: 1, policy: defaultPolicy},
	{name: "new-resident", events: "cancel-new good wait", isResident: true, strategy: inPlace},
	{name: "unique", events: "good grow-good cancel rollback up down kill-scale wipe lose reboot wait", isResident: true, isUnique: true,
		strategy: inPlace, count: 1, maxCount: 3, agentCount: 3},
	{name: "three-members", events: "good grow-good cancel stop up down kill-scale wipe wait", isResident: true, strategy: inPlace,
		count: 3},
	{name: "unique-three-members", events: "grow-good previous down kill-scale wipe lose new-id gone wait", isResident: true,
		isUnique: true, strategy: inPlace, count: 3, maxCount: 4, agentCount: 5},
	{name: "lost-resident", events: lossEvents + "wipe-lost grow-good cancel up down suspend resume wait", isResident: true,
		strategy: inPlace, count: 1, maxCount: 3, agentCount: 4, room: 1},
	{name: "lost-protected-resident", events: lossEvents + "grow-good sick cancel down wait", isResident: true, strategy: inPlace,
		policy: defaultPolicy, count: 1, maxCount: 3, agentCount: 4, room: 1},
	{name: "lost-resident-pair", events: lossEvents + "lose-other good up down suspend resume wait", isResident: true, strategy: inPlace,
		maxCount: 3, agentCount: 4, room: 1},

	{name: "members", events: "good sick cancel stop exit-one up down kill-highest cycle wipe wait", hasMembers: true, isResident: true,
		strategy: stopFirst, count: 3, agentCount: 3},
	{name: "halting-members", events: "good crash halt stop retry restart rollback exit exit-one wait", hasMembers: true,
		isResident: true, strategy: stopFirst, count: 3, agentCount: 3, policy: haltPolicy, isRequested: true},
	{name: "protected-members", events: "grow-good crash sick cancel previous exit-one wait", hasMembers: true, isResident: true,
		strategy: inPlace, count: 3, agentCount: 3, policy: defaultPolicy},
	{name: "lost-members", events: lossEvents + "wipe-lost good down wait", hasMembers: true, isResident: true, strategy: inPlace,
		count: 3, agentCount: 4},
	{name: "waiting-members", events: "both-good both-grow web-halt web-down web-exit web-restart cancel", hasMembers: true, hasWeb: true,
		isResident: true, strategy: inPlace, count: 3, maxCount: 4, agentCount: 3, policy: haltPolicy, isRequested: true},
	{name: "sick-members", events: "good sick stop up down wipe wait", hasMembers: true, isResident: true, strategy: inPlace,
		count: 3, agentCount: 3, firstBehavior: "sick", policy: haltPolicy, isRequested: true},
	{name: "commands", events: commandEvents + "good delete lose return reboot new-id gone", isResident: true, strategy: inPlace, count: 1,
		agentCount: 2},
	{name: "member-commands", events: commandEvents + "up down", isResident: true, hasMembers: true, strategy: inPlace, count: 3,
		maxCount: 3, agentCount: 3},

	{name: "external", events: externalEvents + "lose return gone sick kill cycle replace hand-over", hasExternalVolume: true,
		strategy: inPlace,
		count:    1, agentCount: 3},
	{name: "protected-external", events: externalEvents + "lose return crash rollback", hasExternalVolume: true,
		inactiveAfterSeconds: 10, policy: defaultPolicy, count: 1, agentCount: 3},

	{name: "autoscaled", events: basicEvents + "autoscale down", isAutoscaled: true, policy: defaultPolicy},

	{name: "drain", events: basicEvents + "drain up down", agentCount: 2},
	{name: "protected-drain", events: basicEvents + "drain promote up down", agentCount: 2, policy: defaultPolicy, hasCanary: true},
	{name: "stopped-drain", events: "good crash stop retry drain up down exit wait", agentCount: 2, policy: defaultPolicy},
	{name: "full", events: basicEvents + "original down", room: 3},
	{name: "protected-full", events: basicEvents + "down rollback", room: 3, policy: defaultPolicy},
}

// scenarioNamed returns one of the scenarios, and panics if there is none with that name.
func scenarioNamed(name string) *scenario {
	n := slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == name })
	if n < 0 {
		panic("unknown scenario " + name)
	}
	return &scenarios[n]
}

func (s *scenario) rollsBack() bool   { return s.policy != "" && !s.halts() }
func (s *scenario) halts() bool       { return s.policy == haltPolicy }
func (s *scenario) hasGateway() bool  { return s.hasRoutes || s.hasTraffic }
func (s *scenario) isProtected() bool { return s.rollsBack() || s.hasCanary }

func (s *scenario) upgradeStrategy() core.UpgradeStrategy { return *cmp.Or(s.strategy, startFirst) }

// requestedPolicy returns the policy as the parameter of a request.
func (s *scenario) requestedPolicy() *core.RollbackPolicy {
	policy, err := deployments.ParseRollbackPolicy(s.policy)
	if err != nil {
		panic(err)
	}
	return &policy
}

func (s *scenario) labels(id core.PathID) map[string]string {
	labels := map[string]string{}
	if !s.isWorker {
		labels["HAPROXY_GROUP"] = "external"
	}
	if s.rollsBack() && !s.isRequested {
		labels["STADION_ROLLBACK"] = s.policy
	}
	if s.hasCanary && id != webID {
		labels["STADION_CANARY"] = "1"
	}
	if s.isAutoscaled {
		labels["STADION_AUTOSCALE"] = "1-20 cpu=70%"
	}
	return labels
}

// definition returns an app or pod as the API would decode it from a request.
func (s *scenario) definition(id core.PathID, v version, count int) core.RunSpec {
	if s.isPod {
		return s.podDefinition(id, v).WithInstances(count)
	}

	app := *appTemplate
	if s.isResident {
		app = *residentTemplate
	}
	if s.hasExternalVolume {
		app = *externalTemplate
	}
	if s.inactiveAfterSeconds > 0 {
		app.UnreachableStrategy = core.UnreachableStrategy{InactiveAfterSeconds: s.inactiveAfterSeconds,
			ExpungeAfterSeconds: 2 * s.inactiveAfterSeconds}
	}
	if s.hasMembers {
		app.Env = map[string]core.EnvValue{"NODE": {Value: core.MemberPlaceholder}}
	}
	if s.isUnique {
		app.Constraints = []core.Constraint{{Field: "hostname", Operator: "UNIQUE"}}
	}

	app.ID = id
	app.Cmd = new(string(v))
	app.Instances = count
	app.Labels = s.labels(id)
	app.KillSelection = cmp.Or(s.killSelection, app.KillSelection)
	app.UpgradeStrategy = s.upgradeStrategy()
	if !s.isWorker {
		app.PortDefinitions = []core.PortDefinition{{Protocol: "tcp"}}
	}
	if id == webID {
		app.Dependencies = []core.PathID{dbID}
	}
	return &app
}

func (s *scenario) podDefinition(id core.PathID, v version) *core.Pod {
	pod := *podTemplate
	if s.isResident {
		pod = *residentPodTemplate
	}

	pod.ID = id
	pod.Labels = s.labels(id)
	pod.Containers = slices.Clone(pod.Containers)
	for n := range pod.Containers {
		pod.Containers[n].Exec = &core.PodExec{Command: core.ShellOrArgv{Shell: new(string(v))}}
	}
	return &pod
}

func versionOf(spec core.RunSpec) version {
	if pod, isPod := spec.(*core.Pod); isPod {
		return version(*pod.Containers[0].Exec.Command.Shell)
	}
	return version(*spec.(*core.App).Cmd)
}

const appFields = `"role": "test", "cpus": 1, "mem": 128, "networks": [{"mode": "host"}], "killSelection": "YOUNGEST_FIRST",
	"backoffSeconds": 1, "backoffFactor": 1.15, "maxLaunchDelaySeconds": 300,
	"healthChecks": [{"protocol": "COMMAND", "command": {"value": "check"}, "intervalSeconds": 10, "timeoutSeconds": 5,
		"gracePeriodSeconds": 20}]`

var (
	appTemplate      = mustDecode[core.App](`{` + appFields + `}`)
	residentTemplate = mustDecode[core.App](`{` + appFields + `, "unreachableStrategy": "disabled", "container": {"type": "MESOS",
		"volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"type": "root", "size": 100}}]}}`)
	externalTemplate = mustDecode[core.App](`{` + appFields + `, "container": {"type": "MESOS",
		"volumes": [{"containerPath": "data", "mode": "RW",
			"external": {"name": "orders", "provider": "dvdi", "options": {"dvdi/driver": "rexray"}}}]}}`)
	podTemplate = mustDecode[core.Pod](`{"role": "test", "networks": [{"mode": "host"}], "scaling": {"kind": "fixed"},
		"executorResources": {"cpus": 0.1, "mem": 32, "disk": 10},
		"scheduling": {"backoff": {"backoff": 1, "backoffFactor": 1.15, "maxLaunchDelay": 300}, "killSelection": "YOUNGEST_FIRST",
			"upgrade": {"minimumHealthCapacity": 1, "maximumOverCapacity": 1}},
		"containers": [
			{"name": "main", "resources": {"cpus": 1, "mem": 64}, "healthCheck": {"exec": {"command": {"shell": "check"}}}},
			{"name": "sidecar", "resources": {"cpus": 1, "mem": 32}}]}`)
	residentPodTemplate = mustDecode[core.Pod](`{"role": "test", "networks": [{"mode": "host"}], "scaling": {"kind": "fixed"},
		"executorResources": {"cpus": 0.1, "mem": 32, "disk": 10},
		"scheduling": {"backoff": {"backoff": 1, "backoffFactor": 1.15, "maxLaunchDelay": 300}, "killSelection": "YOUNGEST_FIRST",
			"upgrade": {"minimumHealthCapacity": 0.5, "maximumOverCapacity": 0}, "unreachableStrategy": "disabled"},
		"volumes": [{"name": "data", "persistent": {"type": "root", "size": 100}}],
		"containers": [{"name": "main", "resources": {"cpus": 1, "mem": 128}, "healthCheck": {"exec": {"command": {"shell": "check"}}},
			"volumeMounts": [{"name": "data", "mountPath": "data"}]}]}`)
)

func mustDecode[T any](definition string) *T {
	spec := new(T)
	err := json.Unmarshal([]byte(definition), spec)
	if err != nil {
		panic(err)
	}
	return spec
}
