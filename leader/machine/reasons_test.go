package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

// situationCase brings an app into a state in which it waits.
type situationCase struct {
	name    string
	prepare func(*rig)
	want    explain.WaitingFor
	text    string // expected substring
}

const (
	gated    = `{"id":"/web","portDefinitions":[{"port":0,"name":"http"}],"readinessChecks":[{"name":"gate","protocol":"HTTP","path":"/","portName":"http","intervalSeconds":2,"timeoutSeconds":1,"httpStatusCodesForReady":[200]}]}`
	waitLong = `"unreachableStrategy":{"inactiveAfterSeconds":600,"expungeAfterSeconds":900}`
)

var inConnection = []situationCase{
	{"no master", func(r *rig) {
		r.put(`{"id":"/web"}`)
		r.do(EngineEvent{Event: offers.Disconnected{}})
	}, "connection", "no connection to the Mesos master"},
	{"no master to kill with", func(r *rig) {
		r.deployRunning(`{"id":"/web"}`)
		r.put(`{"id":"/web","instances":0}`)
		r.do(EngineEvent{Event: offers.Disconnected{}})
	}, "connection", "tasks cannot be started or stopped"},
	{"refused role", func(r *rig) {
		r.put(`{"id":"/web","role":"dev"}`)
		r.do(EngineEvent{Event: offers.RoleRejected{Roles: []string{"dev"}, Message: "not yours"}})
	}, "role", "rejects role dev: not yours"},
	{"exhausted quota", func(r *rig) {
		r.put(`{"id":"/web","role":"team","cpus":1}`)
		r.do(EngineEvent{Event: offers.Quotas{"team": {{Resource: "cpus", Limit: 2.5, Consumed: 2}}}})
	}, "quota", "quota of role team limits cpus to 2.5, of which 2"},
	{"missing isolator", func(r *rig) {
		r.survey(surveyedAgent("a", 0))
		r.put(appWithFile)
	}, "isolator", "the isolator volume/secret, which agent a lacks"},
	{"postponed launch", func(r *rig) {
		r.put(`{"id":"/web"}`)
		r.offer("a")
		r.status(r.ids("/web")[0], "TASK_STAGING", reason(offers.LaunchPostponed), message("exceeded quota"))
	}, "admission", "exceeded quota"},
	{"sufficient quota", func(r *rig) {
		r.put(`{"id":"/web","role":"team","cpus":0.1}`)
		r.do(EngineEvent{Event: offers.Quotas{"team": {{Resource: "cpus", Limit: 0.3, Consumed: 0.2}, {Resource: "gpus", Consumed: 1}},
			"other": {{Resource: "cpus"}}}})
	}, "offers", "no offers have been received"},
}

var inDeployments = []situationCase{
	{"a canary", func(r *rig) {
		r.deployRunning(`{"id":"/web","instances":3}`)
		r.put(`{"id":"/web","instances":3,"cmd":"new","labels":{"STADION_CANARY":"1"}}`)
		r.launchAndRun("/web", "b")
		r.wait(10 * time.Second)
		for _, id := range r.ids("/web") {
			if r.get(id).KillReason != "" {
				r.status(id, "TASK_KILLED")
			}
		}
	}, "promotion", "/promote?app=/web, or roll back with DELETE"},
	{"stale gateways", func(r *rig) { r.releaseBehindStaleGateways(routed) }, "gateway", "DELETE /v2/gateways/a"},
	{"an earlier step", func(r *rig) {
		r.change(core.Change{Put: []core.RunSpec{testApp(r.t, `{"id":"/db"}`),
			testApp(r.t, `{"id":"/web","dependencies":["/db"]}`)}})
	}, "deployment", "step 2 of 3 first: [/db]; /db is waiting for offers: no offers have been received"},
	{"finished before another app of its step", func(r *rig) {
		r.change(core.Change{Put: []core.RunSpec{testApp(r.t, `{"id":"/db","mem":100000}`),
			testApp(r.t, `{"id":"/web"}`)}})
		r.launchAndRun("/web", "a")
	}, "", "nothing is pending"},
	{"a task that does not end, scaled down", func(r *rig) {
		id := r.deployRunning(`{"id":"/web"}`)[0]
		r.put(`{"id":"/web","instances":0}`)
		r.status(id, "TASK_KILLING")
	}, "kill", "1 instances were asked to stop but are still running, including web.instance-"},
	{"a task that does not end, upgraded", func(r *rig) {
		r.deployRunning(`{"id":"/web"}`)
		r.put(`{"id":"/web","cmd":"new"}`)
		r.launchAndRun("/web", "b")
		r.wait(10 * time.Second)
	}, "kill", "on a; if this lasts longer than the kill grace period"},
	{"the writer of an external volume", func(r *rig) {
		const fields = waitLong + `,"container":{"volumes":[{"containerPath":"data","external":{"name":"orders"},"mode":"RW"}]}}`
		r.status(r.deployRunning(`{"id":"/web",` + fields)[0], "TASK_UNREACHABLE")
		r.put(`{"id":"/web","cmd":"new",` + fields)
	}, "reservation", "on the unreachable agent a may still be writing to its external volume"},
	{"a task that does not end, killed by a client", func(r *rig) {
		r.mustRequest(KillInstances{IDs: r.deployRunning(`{"id":"/web"}`)})
	}, "kill", "asked to stop"},
	{"readiness", func(r *rig) { r.deployRunning(gated) }, "readiness", "not passed their readiness check"},
	{"readiness that says why", func(r *rig) {
		id := r.deployRunning(gated)[0]
		r.do(ReadinessReport{Instance: id, Task: r.get(id).Tasks[0].ID, Name: "gate", Status: 503, Body: "warming up"})
	}, "readiness", "which returned 503 warming up"},
	{"health of Mesos", func(r *rig) {
		r.deployRunning(`{"id":"/web","healthChecks":[{"protocol":"COMMAND","command":{"value":"true"}}]}`)
	}, "health", "1 of 1 running instances have not passed"},
	{"health within the grace period", func(r *rig) {
		r.probe(r.deployRunning(checked)[0], ProbeFailed, "connection refused")
	},
		"health", "connection refused (within gracePeriodSeconds)"},
	{"health after a success", func(r *rig) {
		id := r.deployRunning(checked)[0]
		r.probe(id, ProbeHealthy)
		r.probe(id, ProbeFailed, "503 Service Unavailable")
	}, "health", ": 503 Service Unavailable"},
	{"new ones without a check", func(r *rig) {
		r.deployRunning(`{"id":"/web","backoffSeconds":4}`)
		r.put(`{"id":"/web","cmd":"new","backoffSeconds":4}`)
		r.launchAndRun("/web", "b")
	}, "health", "must stay up for backoffSeconds"},
	{"not started yet", func(r *rig) {
		r.put(`{"id":"/web"}`)
		r.offer("a")
	}, "start", "1 of 1 instances have been launched but are not running yet"},
	{"an image that is fetched", func(r *rig) {
		r.put(`{"id":"/web"}`)
		r.offer("a")
		r.status(r.ids("/web")[0], "TASK_STAGING")
	}, "start", "(Staging for 2s)"},
	{"the next try of one that failed", func(r *rig) {
		r.put(`{"id":"/web"}`)
		r.offer("a")
		r.status(r.ids("/web")[0], "TASK_FAILED", message("out of luck"))
		r.wait(5 * time.Second)
		r.offer("a")
	}, "start", "; the last attempt failed on a: out of luck"},
	{"an image that cannot be fetched", func(r *rig) {
		r.put(`{"id":"/web"}`)
		r.offer("a")
		r.status(r.ids("/web")[0], "TASK_STARTING")
		r.status(r.ids("/web")[0], "TASK_STARTING", reason("CONTAINER_LAUNCH_FAILED"), message("ErrImagePull: no such host"))
	}, "start", "(Starting for 2s): ErrImagePull: no such host"},
}

// otherEngine adds a second engine. If unsupported is not empty, it names a field that this engine does not support.
func (r *rig) otherEngine(unsupported string) {
	e := offers.Engine{Name: "other"}
	if unsupported != "" {
		e.Unsupported = func(core.RunSpec) []string { return []string{unsupported} }
	}
	r.cfg.Offers.Engines = append(r.cfg.Offers.Engines, e)
	r.m = New(r.cfg, r.m.state)
	r.do(Begin{Seed: 1})
	r.subscribe()
}

var inLaunching = []situationCase{
	{"no offers", func(r *rig) { r.put(`{"id":"/web"}`) }, "offers", "no offers have been received for role *"},
	{"secret", func(r *rig) {
		r.enableSecrets()
		r.put(appWithSecret)
		r.do(SecretReport{Source: dbSecret, Error: "Vault is sealed"})
	}, "secret", "Z: Vault is sealed"},
	{"target", func(r *rig) { r.put(`{"id":"/web","labels":{"STADION_BOUND_TO":"/server"}}`) },
		"target", "it is bound to /server, which does not exist"},
	{"no principal", func(r *rig) {
		r.cfg.Offers.Principal = ""
		r.m = New(r.cfg, r.m.state)
		r.do(Begin{Seed: 1})
		r.subscribe()
		r.put(db)
		r.sendOffers(r.dbOffer("a"))
	}, "principal", "--mesos_authentication_principal"},
	{"delay", func(r *rig) {
		r.status(r.deployRunning(`{"id":"/web","backoffSeconds":20}`)[0], "TASK_FAILED", message("exit 1"))
	}, "delay", "another 18.5s; the last attempt failed on a: exit 1; to retry now, use DELETE /v2/queue/web/delay"},
	{"between two attempts", func(r *rig) {
		r.status(r.deployRunning(`{"id":"/web","backoffSeconds":1}`)[0], "TASK_FAILED", message("exit 1"))
	}, "delay", "is waiting for an agent; the last attempt failed on a: exit 1"},
	{"launch tokens", func(r *rig) {
		r.cfg.LaunchTokens = 1
		r.m = New(r.cfg, r.m.state)
		r.do(Begin{Seed: 1})
		r.subscribe()
		r.put(`{"id":"/web","instances":2}`)
		r.offer("a")
	}, "launches", "--launch_tokens"},
	{"the agent with its volumes", func(r *rig) {
		r.status(r.resident(db), "TASK_KILLED")
		r.sendOffers(r.dbOffer("b"))
	}, "agent", "agent a holds its volumes but is not available"},
	{"volumes that were destroyed", func(r *rig) {
		r.status(r.resident(db), "TASK_KILLED")
		r.wait(time.Minute)
		r.sendOffers(r.dbOffer("a"))
	}, "reservation", "agent a no longer has its reservation; check whether"},
	{"volumes that a terminating executor still holds", func(r *rig) {
		r.status(r.resident(db), "TASK_KILLED")
		r.sendOffers(r.dbOffer("a"))
	}, "reservation", "agent a has not offered its reservation yet"},
	{"a claim that is being deleted", func(r *rig) { startOnClaim(r).reportClaim(core.ClaimTerminating) },
		"claim", "the PersistentVolumeClaim db-claim is being deleted"},
	{"volumes that an unknown task uses", func(r *rig) {
		r.status(r.resident(db), "TASK_KILLED")
		r.m.state.PutUnknownTask(core.UnknownTask{ID: "db.newer", Spec: "/db"})
		r.sendOffers(r.dbOffer("a"))
	}, "reservation", "an unknown task of /db may be using its volumes"},
	{"no room to grow", func(r *rig) {
		r.resident(db)
		r.put(dbWithMem(128 + 1<<20))
		r.sendOffers(r.dbOffer("a"))
	}, "resize", "of memory on agent a, which holds the volumes, but the agent has offered no room"},
	{"a refused reservation", func(r *rig) {
		r.put(db)
		r.sendOffers(r.dbOffer("a"))
		r.sendOffers(r.dbOffer("a"))
	}, "reservation", "requested on a but has not been offered; if this persists, " +
		"check the master's log for a rejected RESERVE or CREATE of role db"},
	{"a volume whose id would be too long", func(r *rig) {
		r.put(strings.Replace(db, `"containerPath":"data"`, `"containerPath":"`+strings.Repeat("d", 250)+`"`, 1))
		r.sendOffers(r.dbOffer("a"))
	}, "definition", "shorten the app ID or the volume path"},
	{"a field that its engine has no counterpart for (K-09, K-10)", func(r *rig) {
		r.otherEngine("user: give its number")
		r.put(`{"id":"/web","labels":{"STADION_ENGINE":"other"}}`)
		r.offer("a")
	}, "definition", "its definition cannot be launched: other does not support user: give its number"},
	{"an engine that is not connected (K-22)", func(r *rig) {
		r.otherEngine("")
		r.put(`{"id":"/web","labels":{"STADION_ENGINE":"other"}}`)
		r.offer("a")
	}, "connection", "no connection to other, so tasks cannot be started"},
	{"an engine that this server lost with its flags (K-20)", func(r *rig) {
		r.put(`{"id":"/web","labels":{"STADION_ENGINE":"other"}}`)
		r.offer("a")
	}, "definition", "the engine other is not enabled on this server"},
	{"an engine without offers (K-22)", func(r *rig) {
		r.otherEngine("")
		r.do(EngineEvent{Engine: "other", Event: offers.Subscribed{FrameworkID: "fw-other"}})
		r.m.confirmMaster(r.m.connection("other"))
		r.put(`{"id":"/web","labels":{"STADION_ENGINE":"other"}}`)
		r.offer("a")
	}, "offers", "no node is available; check that a node is ready"},
	{"too little memory", func(r *rig) {
		r.put(`{"id":"/web","mem":512}`)
		r.offer("small", ampleResources()[0], offers.Resource{Name: "mem", Value: 64}, ampleResources()[3])
		r.offer("medium", ampleResources()[0], offers.Resource{Name: "mem", Value: 384}, ampleResources()[3])
	}, "resources", "no agent matches (2 checked); the closest match is medium: it lacks 128 MiB of memory"},
	{"a constraint", func(r *rig) {
		r.deployRunning(`{"id":"/web","constraints":[["hostname","UNIQUE"]]}`)
		r.force(`{"id":"/web","instances":3,"constraints":[["hostname","UNIQUE"]]}`)
		r.offer("a")
	}, "resources", "closest match is a: remove the constraint hostname UNIQUE"},
	{"a port that no agent has", func(r *rig) {
		r.put(`{"id":"/web","requirePorts":true,"portDefinitions":[{"port":80,"protocol":"tcp"}]}`)
		r.offer("a")
	}, "resources", "closest match is a: port 80 is outside the agent's port ranges; use a port in 31000-31999"},
	{"a port of a mapping that no agent has", func(r *rig) {
		r.put(`{"id":"/web","networks":[{"mode":"container/bridge"}],"container":{"type":"MESOS","portMappings":[{"containerPort":80,"hostPort":80}]}}`)
		r.offer("a")
	}, "resources", "closest match is a: port 80 is outside the"},
	{"a port that another app has", func(r *rig) {
		r.deployRunning(`{"id":"/other","requirePorts":true,"portDefinitions":[{"port":31000,"protocol":"tcp"}]}`)
		r.put(`{"id":"/web","requirePorts":true,"portDefinitions":[{"port":31000,"protocol":"tcp"}]}`)
		r.offer("a", ampleResources()[0], ampleResources()[1], offers.Resource{Name: "ports", Type: offers.Ranges,
			Ranges: []offers.Range{{Begin: 31001, End: 31999}}})
	}, "resources", "closest match is a: port 31000 is in use by /other; free the port"},
	{"nothing single is enough", func(r *rig) {
		r.put(`{"id":"/web","cpus":100,"mem":1000000}`)
		r.offer("a")
	}, "resources", "closest match is a: it lacks 36 cpus and 934464 MiB of memory"},
	{"a constraint and a resource", func(r *rig) {
		r.put(`{"id":"/web","cpus":100,"constraints":[["hostname","LIKE","b.*"]]}`)
		r.offer("a")
	}, "resources", "closest match is a: remove the constraint hostname LIKE b.* and it lacks 36 cpus"},
	{"two constraints and its region", func(r *rig) {
		r.put(`{"id":"/web","constraints":[["hostname","LIKE","b.*"],["hostname","UNIQUE"],["hostname","UNLIKE","a"]]}`)
		r.agent("a").Region = "eu"
		r.offer("a")
	}, "resources", "closest match is a: remove the constraint hostname LIKE b.* and the constraint hostname UNLIKE a " +
		"and add a constraint that allows region eu"},
	{"maintenance, a constraint, a resource and a port", func(r *rig) {
		r.put(`{"id":"/web","mem":65537,"constraints":[["hostname","IS","b"]],
			"requirePorts":true,"portDefinitions":[{"port":80}]}`)
		o := r.offerOf("a")
		o.Unavailability = &offers.Unavailability{Start: r.now - 1000}
		r.sendOffers(o)
	}, "resources", "closest match is a: take the agent out of maintenance and remove the constraint hostname IS b " +
		"and it lacks 1 MiB of memory and port 80 is outside the"},
	{"a volume that is too large", func(r *rig) {
		r.put(strings.Replace(db, `"size":100`, `"size":100512`, 1))
		r.sendOffers(r.dbOffer("a"))
	}, "resources", "closest match is a: it lacks 512 MiB of disk of type root for volume data"},
	{"a volume of a type that no agent has", func(r *rig) {
		r.put(strings.Replace(db, `"type":"root","size":100`, `"type":"mount","size":1024`, 1))
		r.sendOffers(r.dbOffer("a"))
	}, "resources", "closest match is a: it lacks 1024 MiB of disk of type mount for volume data"},
	{"a volume and a resource", func(r *rig) {
		r.put(strings.NewReplacer(`"id":`, `"cpus":65,"id":`,
			`"type":"root","size":100`, `"type":"path","size":1024,"profileName":"fast"`).Replace(db))
		r.sendOffers(r.dbOffer("a"))
	}, "resources", "closest match is a: it lacks 1 cpus and 1024 MiB of disk of type path with profile fast for volume data"},
	{"maintenance", func(r *rig) {
		r.put(`{"id":"/web"}`)
		o := r.offerOf("a")
		o.Unavailability = &offers.Unavailability{Start: r.now - 1000}
		r.sendOffers(o)
	}, "resources", "closest match is a: take the agent out of maintenance"},
	{"reserved resources only", func(r *rig) {
		r.put(`{"id":"/web","acceptedResourceRoles":["other"]}`)
		r.offer("a")
	}, "resources", "closest match is a: accept resources of any role"},
}

var inRunning = []situationCase{
	{"the first seconds of a master that knows nothing of us", func(r *rig) {
		id := r.deployRunning(`{"id":"/web"}`)[0]
		r.register()
		r.status(id, "TASK_UNKNOWN", reason("RECONCILIATION"))
	}, "reconciliation", "safe mode will begin if the master knows none of the agents either"},
	{"a master that knows nothing of us", func(r *rig) {
		id := r.deployRunning(`{"id":"/web"}`)[0]
		r.register()
		r.status(id, "TASK_UNKNOWN", reason("RECONCILIATION"))
		r.wait(6 * time.Second)
	}, "safe-mode", "the master http://m:5050 knows none of the 1 agents"},
	{"a rollout that was stopped", func(r *rig) {
		r.deployRunning(`{"id":"/web","instances":2}`)
		res, _ := r.put(`{"id":"/web","instances":2,"cmd":"new"}`)
		r.mustRequest(CancelDeployment{ID: res.Deployment, Force: true})
		r.wait(ms(r.cfg.ScaleIntervalMs)) // the scale check removes the new instances, which still wait for offers
	}, "update", "instances run an outdated configuration and no deployment is replacing them; PUT"},
	{"a rollout that was stopped before its new instances were healthy", func(r *rig) {
		const half = `{"id":"/web","instances":2,"upgradeStrategy":{"minimumHealthCapacity":0.5,"maximumOverCapacity":0}`
		r.deployRunning(half + "}")
		res, _ := r.put(half + `,"cmd":"new","healthChecks":[{"protocol":"COMMAND","command":{"value":"true"}}]}`)
		for _, id := range r.ids("/web") {
			if r.get(id).KillReason != "" {
				r.status(id, "TASK_KILLED")
			}
		}
		r.launchAndRun("/web", "b")
		r.mustRequest(CancelDeployment{ID: res.Deployment, Force: true})
	}, "health", "on b; 1 of 2 instances run an outdated configuration and no deployment is replacing them; PUT the"},
	{"all is well", func(r *rig) { r.deployRunning(`{"id":"/web"}`) }, "", "nothing is pending: 1 of 1 instances are running"},
	{"suspended", func(r *rig) { r.put(`{"id":"/web","instances":0}`) }, "", "nothing is pending: 0 of 0"},
	{"it runs again", func(r *rig) {
		r.status(r.deployRunning(`{"id":"/web","backoffSeconds":1}`)[0], "TASK_FAILED", message("exit 1"))
		r.wait(2 * time.Second)
		r.launchAndRun("/web", "a")
	}, "", "nothing is pending: 1 of 1 instances are running; the last failure was 4s ago: exit 1"},
	{"an unreachable agent", func(r *rig) {
		r.status(r.deployRunning(`{"id":"/web",` + waitLong + `}`)[0], "TASK_UNREACHABLE")
	}, "agent", "on a (for 2s): it will be replaced in 9m58.5s, according to unreachableStrategy"},
	{"an unreachable agent for ever", func(r *rig) {
		r.status(r.resident(db), "TASK_UNREACHABLE")
	}, "agent", "1 of 1 instances are on unreachable agents, including db.instance-"},
	{"an upgrade of a resident out of reach", func(r *rig) {
		r.status(r.resident(db), "TASK_UNREACHABLE")
		r.put(strings.Replace(db, `{`, `{"cmd":"new",`, 1))
	}, "agent", "on a has been unreachable for 2s; restore the agent"},
	{"a resident whose reservation lacks a port", func(r *rig) {
		id := r.resident(db)
		// Validation rejects this change, but an imported state can contain it.
		spec, _ := r.m.state.Spec("/db")
		spec.(*core.App).PortDefinitions = []core.PortDefinition{{Port: 10000, Protocol: "tcp"}}
		r.crash()
		r.status(id, "TASK_RUNNING")
		r.status(id, "TASK_KILLED")
		r.sendOffers(r.dbOffer("a", id))
	}, "resources", "reservation does not include the new ports"},
	{"a resident whose constraint forbids its agent", func(r *rig) {
		id := r.resident(db)
		r.put(strings.Replace(db, `{`, `{"constraints":[["hostname","IS","b"]],`, 1))
		r.status(id, "TASK_KILLED")
		r.sendOffers(r.dbOffer("a", id), r.dbOffer("b"))
	}, "resources", "its volumes are on a, where it does not fit: remove the constraint hostname IS b"},
	{"a port of an instance that rests", func(r *rig) { r.wantReservedPort(false) },
		"resources", "port 31000 is reserved with the volumes of /db; use another port"},
	{"a port of an orphan", func(r *rig) { r.wantReservedPort(true) },
		"resources", "of /db; use another port, or, if nobody needs their data, destroy it with DELETE /v2/volumes/db%23data%23"},
	{"a stopped rollout after a failover", func(r *rig) {
		r.deployRunning(`{"id":"/web"}`)
		res, _ := r.put(`{"id":"/web","cmd":"new"}`)
		r.mustRequest(CancelDeployment{ID: res.Deployment, Force: true})
		r.crash()
	}, "update", "run an outdated configuration"},
	{"too many unreachable at once", func(r *rig) {
		r.cfg.MaxReplacements = 1
		r.m = New(r.cfg, r.m.state)
		r.do(Begin{Seed: 1})
		r.subscribe()
		for _, id := range r.deployRunning(`{"id":"/web","instances":2}`) {
			r.status(id, "TASK_UNREACHABLE")
		}
		r.launchAndRun("/web", "b")
	}, "agent", "because too many instances are unreachable at once"},
	{"a master that has forgotten it", func(r *rig) {
		id := r.deployRunning(`{"id":"/web"}`)[0]
		r.subscribe()
		r.status(id, "TASK_UNKNOWN", reason("RECONCILIATION"))
	}, "reconciliation", "the master does not know the tasks of 1 of 1 instances yet"},
}

// wantReservedPort makes /web wait for a port that is reserved for /db, which is scaled down or, if orphaned is set, no
// longer known.
func (r *rig) wantReservedPort(orphaned bool) {
	id := r.resident(db)
	offer := r.dbOffer("a", id)
	reserved := offer.Resources[len(offer.Resources)-2]
	reserved.Name, reserved.Type, reserved.Ranges = "ports", offers.Ranges, []offers.Range{{Begin: 31000, End: 31000}}
	offer.Resources[3].Ranges[0].Begin++
	offer.Resources = append(offer.Resources, reserved)
	r.put(strings.Replace(db, `{`, `{"instances":0,`, 1))
	if r.status(id, "TASK_KILLED"); orphaned {
		r.loseState()
	}
	r.put(`{"id":"/web","role":"db","requirePorts":true,"portDefinitions":[{"port":31000}]}`)
	r.sendOffers(offer)
}

// TestReasonsOfPods checks that pods report the same waiting reasons as apps.
func TestReasonsOfPods(t *testing.T) {
	for _, c := range []situationCase{
		{"no offers", func(r *rig) {
			r.change(core.Change{Put: []core.RunSpec{testPod(r.t, twoContainers)}})
		}, "offers", "no offers have been received"},
		{"one container does not run yet", func(r *rig) {
			r.change(core.Change{Put: []core.RunSpec{testPod(r.t, twoContainers)}})
			r.offer("a")
			r.podStatus(r.ids("/pod")[0], "one", "TASK_RUNNING")
		}, "start", "1 of 1 instances have been launched but are not running yet"},
		{"one container is not healthy", func(r *rig) {
			r.podStatus(r.pod(checkedPod), "one", "TASK_RUNNING", health(core.Healthy))
		}, "health", "1 of 1 running instances"},
		{"one container has failed, the others have not ended yet", func(r *rig) {
			r.podStatus(r.pod(twoContainers), "one", "TASK_FAILED")
		}, "kill", "asked to stop"},
		{"all is well", func(r *rig) { r.pod(twoContainers) }, "", "nothing is pending: 1 of 1 instances are running"},
		{"one container has finished", func(r *rig) {
			r.podStatus(r.pod(twoContainers), "one", "TASK_FINISHED")
		}, "", "nothing is pending: 1 of 1 instances are running"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			c.prepare(r)
			if e := r.explain("/pod"); e.WaitingFor != c.want || !strings.Contains(e.Text, c.text) {
				t.Errorf("waiting for %q (%s), want the reason and text of the case", e.WaitingFor, e.Text)
			}
		})
	}
}

// TestReasons triggers every waiting reason and checks its report in explain, in the deployment's stall and in the log
// (D-02, D-48, D-49, D-53, D-54, D-64).
func TestReasons(t *testing.T) {
	driven := map[explain.WaitingFor]bool{}
	for _, c := range slices.Concat(inConnection, inDeployments, inLaunching, inRunning) {
		driven[c.want] = true
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			c.prepare(r)
			r.wait(1500 * time.Millisecond)
			id := core.PathID("/web")
			if _, ok := r.m.state.Spec(id); !ok {
				id = "/db"
			}
			e := r.explain(id)
			if e.WaitingFor != c.want || !strings.Contains(e.Text, c.text) {
				t.Errorf("explain: %q: %s", e.WaitingFor, e.Text)
			}
			advisesWipe := id == "/db" && e.Diagnosis.FindAdvice(core.AdviceWipe) != nil
			if advisesWipe || strings.Contains(fmt.Sprint(e.Text, e.Notes, e.Diagnosis), "wipe=true") {
				t.Errorf("the explanation advises a wipe: %s %+v", e.Text, e.Diagnosis)
			}
			if c.want != "" && (e.Diagnosis == nil || e.Diagnosis.Sentence == "") {
				t.Errorf("no sentence (U-15): %+v", e.Diagnosis)
			}
			if strings.Contains(c.text, "is a: port 80") && (e.Diagnosis.Outlook != "" ||
				!strings.Contains(e.Diagnosis.Sentence, "port 80 is outside the")) {
				t.Errorf("diagnosis = %+v, want it not to suggest waiting for the port", e.Diagnosis)
			}
			want := []string(nil)
			if e.WaitingFor != "" {
				want = []string{fmt.Sprintf("%s is waiting for %s: %s", id, e.WaitingFor, e.Text)}
			}
			if got := logLinesAbout(explain.NewWatch(r.cfg.Offers).Poll(&r.m.state.View, r.now, true), id); !slices.Equal(got,
				want) {
				t.Errorf("log: %q, explain: %q", got, want)
			}

			// A negative timeout also turns a planned wait into a stall.
			r.m.cfg.StallTimeoutMs = -24 * 60 * 60 * 1000
			for d := range r.m.state.Deployments() {
				for _, a := range d.CurrentActions() {
					r.m.markDirty(a.Spec)
				}
			}
			r.do(Tick{})
			for d := range r.m.state.Deployments() {
				s, ok := r.m.state.Stall(d.ID)
				x := explain.Stall(&r.m.state.View, r.cfg.Offers, s, r.now, nil, false)
				if !ok || x.WaitingFor == "" || s.Spec == id && x.Text != e.Text {
					t.Errorf("stall: %+v %q: %s", s, x.WaitingFor, x.Text)
				}
				if b := explain.Stall(&r.m.state.View, r.cfg.Offers, s, r.now, nil,
					true); b.WaitingFor != x.WaitingFor && x.WaitingFor != "definition" {
					t.Errorf("stall: %q, briefly %q", x.WaitingFor, b.WaitingFor)
				}
			}
		})
	}
	for _, name := range explain.Reasons() {
		if !driven[name] {
			t.Errorf("nothing is pending for %s", name)
		}
	}
}

// TestExplainRemovedUnreachableApp checks that the explanation for a removed app describes the release of its reservations and not
// a launch.
func TestExplainRemovedUnreachableApp(t *testing.T) {
	for last, want := range map[string]string{"TASK_UNREACHABLE": "restore the agent so that the volumes can be released",
		"TASK_FAILED": "will be released when they are offered"} {
		r := newRig(t)
		r.status(r.resident(db), last)
		r.change(deletion("/db"))
		e := explain.Stall(&r.m.state.View, r.cfg.Offers, state.Stall{Spec: "/db"}, r.now, nil, true)
		if !strings.HasSuffix(e.Text, want) {
			t.Errorf("%s: explanation = %s, which has the wrong ending", last, e.Text)
		}
	}
}

// TestWatchContainsPanics checks that a panic while logging waiting reasons does not crash the leader (D-16).
func TestWatchContainsPanics(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web"}`)
	cfg := r.cfg.Offers
	cfg.Engines = []offers.Engine{{Unsupported: func(core.RunSpec) []string { panic("a defect") }}}
	if got := logLinesAbout(explain.NewWatch(cfg).Poll(&r.m.state.View, r.now, true), "/web"); len(got) != 1 ||
		!strings.HasSuffix(got[0], "a defect") {
		t.Errorf("log: %q", got)
	}
}

// logLinesAbout returns the log lines about a spec, except those about unused offers.
func logLinesAbout(lines []explain.WaitLine, id core.PathID) (out []string) {
	for _, l := range lines {
		if l.Spec == id && strings.Contains(l.Text, " is waiting for ") {
			out = append(out, l.Text)
		}
	}
	return out
}
