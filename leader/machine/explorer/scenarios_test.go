package explorer

import (
	"cmp"
	"encoding/json"
	"slices"

	"stadion/core"
)

// scenario is a starting state with the events to try in it. The app /db runs two instances of firstVersion.
type scenario struct {
	name   string
	events string // keys of the map events, separated by spaces

	rollsBack   bool // releases are rolled back automatically
	hasCanary   bool // releases of /db wait for the promotion of one canary
	isRequested bool // the protection is a parameter of each request instead of a label
	hasWeb      bool // the app /web depends on /db
	hasTraffic  bool // a gateway reports the responses of /db
	hasRoutes   bool // /db has a port, and its kills wait for a gateway

	isPod        bool
	isResident   bool
	isAutoscaled bool
	strategy     *core.UpgradeStrategy // nil for Marathon's default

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

	rollbackLabel = "failures=3 timeout=60s"
	// latestPromotionMs is how long a user may wait with a promotion, because the timeout includes that wait.
	latestPromotionMs = 30000
)

var (
	rollbackPolicy = core.RollbackPolicy{Failures: 3, TimeoutSeconds: 60, HealthySeconds: 10}

	startFirst = &core.UpgradeStrategy{MinimumHealthCapacity: 1, MaximumOverCapacity: 1}
	stopFirst  = &core.UpgradeStrategy{}
	inPlace    = &core.UpgradeStrategy{MinimumHealthCapacity: 0.5}
)

var scenarios = []scenario{
	{name: "plain", events: appEvents + "kill-scale"},
	{name: "protected", events: appEvents + "resize", rollsBack: true},
	{name: "stop-first", events: appEvents, rollsBack: true, strategy: stopFirst},
	{name: "canary", events: appEvents + "promote", hasCanary: true},
	{name: "protected-canary", events: basicEvents + "promote up resize", hasCanary: true, rollsBack: true, strategy: inPlace},
	{name: "requested", events: basicEvents + "plain-good plain-crash plain-sick again restart up rollback",
		rollsBack: true, isRequested: true},

	{name: "plain-pair", events: pairEvents, hasWeb: true},
	{name: "protected-pair", events: pairEvents + "web-stop web-restart rollback", hasWeb: true, rollsBack: true},
	{name: "canary-pair", events: pairEvents + "web-stop rollback promote", hasWeb: true, hasCanary: true},

	{name: "traffic", events: trafficEvents + "crash plain-errors stop exit up rollback", hasTraffic: true, rollsBack: true,
		isRequested: true},
	{name: "canary-traffic", events: trafficEvents + "promote", hasTraffic: true, rollsBack: true, hasCanary: true, strategy: inPlace},
	{name: "hanging-traffic", events: "good no-response cancel up exit wait", hasTraffic: true, rollsBack: true},
	{name: "resident-traffic", events: trafficEvents, hasTraffic: true, rollsBack: true, isResident: true, strategy: inPlace},

	{name: "routes", events: "stale good sick restart cancel drain", hasRoutes: true, agentCount: 2},
	{name: "protected-routes", events: "stale good crash cancel", hasRoutes: true, rollsBack: true},

	{name: "pod", events: basicEvents + "up rollback", isPod: true, rollsBack: true},
	{name: "resident", events: basicEvents + "down suspend replace", isResident: true, strategy: inPlace, room: 2},
	{name: "protected-resident", events: basicEvents + "up down rollback", isResident: true, strategy: inPlace, rollsBack: true},
	{name: "new-resident", events: "cancel-new good wait", isResident: true, strategy: inPlace},
	{name: "autoscaled", events: basicEvents + "autoscale down", isAutoscaled: true, rollsBack: true},

	{name: "drain", events: basicEvents + "drain", agentCount: 2},
	{name: "protected-drain", events: basicEvents + "drain promote", agentCount: 2, rollsBack: true, hasCanary: true},
	{name: "full", events: basicEvents + "original down", room: 3},
	{name: "protected-full", events: basicEvents + "down rollback", room: 3, rollsBack: true},
}

func (s *scenario) isProtected() bool { return s.rollsBack || s.hasCanary }

func (s *scenario) upgradeStrategy() core.UpgradeStrategy { return *cmp.Or(s.strategy, startFirst) }

func (s *scenario) labels(id core.PathID) map[string]string {
	labels := map[string]string{}
	if s.rollsBack && !s.isRequested {
		labels["STADION_ROLLBACK"] = rollbackLabel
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

	app.ID = id
	app.Cmd = new(string(v))
	app.Instances = count
	app.Labels = s.labels(id)
	app.UpgradeStrategy = s.upgradeStrategy()
	if s.hasRoutes {
		app.PortDefinitions = []core.PortDefinition{{Port: 10000, Protocol: "tcp"}}
	}
	if id == webID {
		app.Dependencies = []core.PathID{dbID}
	}
	return &app
}

func (s *scenario) podDefinition(id core.PathID, v version) *core.Pod {
	pod := *podTemplate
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
	podTemplate = mustDecode[core.Pod](`{"role": "test", "networks": [{"mode": "host"}], "scaling": {"kind": "fixed"},
		"scheduling": {"backoff": {"backoff": 1, "backoffFactor": 1.15, "maxLaunchDelay": 300}, "killSelection": "YOUNGEST_FIRST",
			"upgrade": {"minimumHealthCapacity": 1, "maximumOverCapacity": 1}},
		"containers": [
			{"name": "main", "resources": {"cpus": 1, "mem": 64}, "healthCheck": {"exec": {"command": {"shell": "check"}}}},
			{"name": "sidecar", "resources": {"cpus": 1, "mem": 64}}]}`)
)

func mustDecode[T any](definition string) *T {
	spec := new(T)
	err := json.Unmarshal([]byte(definition), spec)
	if err != nil {
		panic(err)
	}
	return spec
}
