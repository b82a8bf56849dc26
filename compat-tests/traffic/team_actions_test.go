package traffic

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stadion/compat-tests/testapp"
)

// team owns a group with two shops and a database.
type team struct {
	*session
	random *rand.Rand
	shops  [2]*shop // an action changes the first shop, and the second one is its neighbor
	dir    string   // receives the output of the database and the jobs
	starts int      // of the database
	runs   int      // of jobs
}

// actions lists the changes that a team makes. Each one returns when only good releases are running.
var actions = map[string]func(*team){
	"good release":      (*team).releaseGood,
	"unhealthy release": func(m *team) { m.releaseBroken(testapp.Unhealthy) },
	"unready release":   func(m *team) { m.releaseBroken(testapp.Unready) },
	"crashing release":  (*team).releaseCrashing,
	"mistyped canary":   (*team).releaseMistypedCanary,
	"group canaries":    (*team).promoteOneOfGroup,
	"autoscaling":       (*team).autoscale,
	"killed task":       (*team).killTask,
	"database upgrade":  (*team).upgradeDatabase,
	"job":               (*team).runJob,
}

func startTeam(admin *session, name string, seed uint64) *team {
	m := &team{session: &session{cluster: admin.cluster, t: admin.t, user: name},
		random: rand.New(rand.NewPCG(seed, 0)), dir: admin.t.TempDir()}
	for n, app := range []string{"web", "pay"} {
		m.shops[n] = startShop(m.session, "/"+name+"/shop/"+app)
	}

	m.upgradeDatabase()
	m.awaitDeployments()
	return m
}

// deploy forces a definition, and returns the path of its deployment.
func (m *team) deploy(app object) string { return "/v2/deployments/" + m.put(app, "?force=true") }

func (m *team) awaitDeployments() { m.awaitDeploymentsOf("/" + m.user + "/") }

func (m *team) releaseGood() {
	s := m.shops[0]
	release := s.nameRelease("good")
	s.allow(release)
	m.deploy(s.defineRelease(release, "", nil))
	s.awaitOnly(release, s.instances)
}

// releaseBroken deploys a release that never passes its checks. It then rolls the deployment back, or repairs the shop
// after the deployment was stopped or replaced by another broken release.
func (m *team) releaseBroken(fault testapp.Fault) {
	s := m.shops[0]
	checkStable := s.watchStable()
	release := s.nameRelease(string(fault))
	deployment := m.deploy(s.defineRelease(release, fault, nil))
	s.awaitProcess(release)
	s.observe(5)

	switch m.random.IntN(3) {
	case 0:
		m.t.Log("roll the deployment back")
		m.call("DELETE", deployment, nil)
		s.awaitOnly(s.stable, s.instances)
		return
	case 1:
		m.t.Log("stop the deployment")
		m.call("DELETE", deployment+"?force=true", nil)
	case 2:
		m.t.Log("replace the deployment")
		m.deploy(s.defineRelease(s.nameRelease(string(fault)), fault, object{"HAPROXY_0_VHOST": "typo." + s.host}))
	}
	s.observe(5)
	checkStable()
	m.releaseGood()
}

func (m *team) releaseCrashing() {
	s := m.shops[0]
	checkStable := s.watchStable()
	release := s.nameRelease("crashing")
	s.allow(release)
	deployment := m.deploy(s.defineRelease(release, testapp.Crashes, object{"STADION_ROLLBACK": "true"}))
	await(m.t, "the release of "+s.id+" fails", func() (bool, string) {
		body := m.call("GET", "/v2/status/apps"+s.id, nil)
		return strings.Contains(body, `"state":"Failed"`), body
	})

	m.call("DELETE", deployment, nil)
	m.awaitDeployments()
	checkStable()
	s.awaitOnly(s.stable, s.instances)
}

func (m *team) releaseMistypedCanary() {
	s := m.shops[0]
	checkStable := s.watchStable()
	release := s.nameRelease("canary")
	deployment := m.deploy(s.defineRelease(release, "", object{"STADION_CANARY": "1", "STADION_CANARY_WEIGHT": "0",
		"HAPROXY_0_VHOST": "typo." + s.host, "STADION_AUTOSCALE": "1-1 mem=90%"}))
	s.awaitProcess(release)
	s.observe(5)
	checkStable()
	m.call("DELETE", deployment, nil)
	s.awaitOnly(s.stable, s.instances)
}

// promoteOneOfGroup gives both shops a canary in one deployment, and releases one shop after the other.
func (m *team) promoteOneOfGroup() {
	var releases []string
	var apps []object
	for n, s := range m.shops {
		releases = append(releases, s.nameRelease("canary"))
		apps = append(apps, s.defineRelease(releases[n], "", object{"STADION_CANARY": "1", "STADION_CANARY_WEIGHT": "0"}))
	}
	m.call("PUT", "/v2/groups/"+m.user+"/shop", object{"apps": apps})
	for n, s := range m.shops {
		checkNeighbor := m.shops[1-n].watchStable()
		s.awaitProcess(releases[n])
		s.allow(releases[n])
		m.mustRun("deployment", "weight", s.id, "50")
		s.load.AwaitVersion(m.t, releases[n])
		s.observe(2)
		m.mustRun("promote", s.id, "--wait=false")
		s.awaitOnly(releases[n], s.instances)
		checkNeighbor()
	}
}

func (m *team) autoscale() {
	s := m.shops[0]
	for _, count := range []int{s.instances + 1, s.instances} {
		m.deploy(s.defineRelease(s.stable, "", object{"STADION_AUTOSCALE": fmt.Sprintf("%d-%d mem=90%%", count, count)}))
		m.awaitDeployments()
		s.awaitOnly(s.stable, count)
		m.awaitDeployments()
	}
}

// killTask kills a task through the API, which must take it out of the gateway first.
func (m *team) killTask() {
	s := m.shops[0]
	ids := s.taskIDs()
	task := ids[m.random.IntN(len(ids))]
	m.call("DELETE", "/v2/apps"+s.id+"/tasks/"+task, nil)
	await(m.t, "the task is replaced", func() (bool, string) {
		body := m.call("GET", "/v2/apps"+s.id+"/tasks", nil)
		return !strings.Contains(body, task+`"`) && strings.Count(body, `"alive":true`) == s.instances, body
	})
	s.awaitOnly(s.stable, s.instances)
}

// upgradeDatabase restarts an app that counts its starts on a persistent volume. The count is wrong after a lost volume
// and after a restart that the team has not requested.
func (m *team) upgradeDatabase() {
	m.starts++
	m.deploy(object{"id": "/" + m.user + "/db", "role": m.user, "cpus": 0.01, "mem": 32,
		"cmd": `echo $START >>data/starts; cp data/starts "$OUTPUT"; exec sleep 86400`,
		"env": object{"START": fmt.Sprint(m.starts), "OUTPUT": m.dir},
		"container": object{"type": "MESOS",
			"volumes": []object{{"containerPath": "data", "mode": "RW", "persistent": object{"size": 10}}}}})
	m.awaitLines("starts", m.starts)
}

func (m *team) runJob() {
	m.runs++
	id := fmt.Sprint(m.user, ".job", m.runs)
	m.call("POST", "/v1/jobs", object{"id": id,
		"run": object{"cpus": 0.01, "mem": 32, "disk": 0, "cmd": `echo run >>"$OUTPUT/runs"`, "env": object{"OUTPUT": m.dir}}})
	m.call("POST", "/v1/jobs/"+id+"/runs", object{})
	m.awaitLines("runs", m.runs)
}

func (m *team) awaitLines(file string, want int) {
	await(m.t, fmt.Sprintf("%s of %s has %d lines", file, m.user, want), func() (bool, string) {
		content, _ := os.ReadFile(filepath.Join(m.dir, file)) // A missing file has no lines.
		return strings.Count(string(content), "\n") == want, string(content)
	})
}

// verify runs a change, and checks that it has cost the team no request and no data.
func (m *team) verify(t *testing.T, change func(*team)) {
	// The team outlives the subtest of each change.
	m.t = t
	for _, s := range m.shops {
		defer s.reportFaults()
	}

	change(m)
	m.awaitDeployments()

	for _, s := range m.shops {
		s.awaitOnly(s.stable, s.instances)
	}
	m.awaitLines("starts", m.starts)
	m.awaitLines("runs", m.runs)
}
