package availability

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// team owns a group with two sites and a database.
type team struct {
	*cluster
	name   string
	random *rand.Rand
	sites  [2]*site // an action changes the first site, and the second one is its neighbor
	dir    string   // receives the output of the database and the jobs
	starts int      // of the database
	runs   int      // of jobs
}

// actions lists the changes that a team makes. Each one returns when only good releases are running.
var actions = map[string]func(*team, *testing.T){
	"good release":      (*team).releaseGood,
	"unhealthy release": func(m *team, t *testing.T) { m.releaseBroken(t, unhealthy) },
	"unready release":   func(m *team, t *testing.T) { m.releaseBroken(t, unready) },
	"crashing release":  (*team).releaseCrashing,
	"mistyped canary":   (*team).releaseMistypedCanary,
	"group canaries":    (*team).promoteOneOfGroup,
	"autoscaling":       (*team).autoscale,
	"killed task":       (*team).killTask,
	"database upgrade":  (*team).upgradeDatabase,
	"job":               (*team).runJob,
}

func startTeam(t *testing.T, c *cluster, name string, seed uint64) *team {
	m := &team{cluster: c, name: name, random: rand.New(rand.NewPCG(seed, 0)), dir: t.TempDir()}
	for n, app := range []string{"web", "pay"} {
		s := &site{cluster: c, id: "/" + name + "/shop/" + app, responses: map[string]int{}, faults: map[string]int{}}
		m.sites[n] = s
		s.stable = s.nameRelease(good)
		s.allow()
		m.deploy(t, s.define(t, s.stable, good, nil))
	}
	m.upgradeDatabase(t)
	m.awaitDeployments(t)
	for _, s := range m.sites {
		s.startTraffic(t)
	}
	return m
}

// deploy forces a definition, and returns the path of its deployment.
func (m *team) deploy(t *testing.T, app object) string {
	var result struct{ DeploymentID string }
	body := m.call(t, m.name, "PUT", fmt.Sprint("/v2/apps", app["id"], "?force=true"), app)
	must(t, json.Unmarshal([]byte(body), &result))
	return "/v2/deployments/" + result.DeploymentID
}

func (m *team) awaitDeployments(t *testing.T) {
	await(t, "the deployments of "+m.name+" finish", func() (bool, string) {
		body := m.call(t, m.name, "GET", "/v2/deployments", nil)
		return !strings.Contains(body, "/"+m.name+"/"), body
	})
}

func (m *team) releaseGood(t *testing.T) {
	s := m.sites[0]
	release := s.nameRelease(good)
	s.allow(release)
	m.deploy(t, s.define(t, release, good, nil))
	s.awaitOnly(t, release, instances)
}

// releaseBroken deploys a release that never passes its checks. It then rolls the deployment back, or repairs the site
// after the deployment was stopped or replaced by another broken release.
func (m *team) releaseBroken(t *testing.T, behavior string) {
	s := m.sites[0]
	checkStable := s.watchStable(t)
	release := s.nameRelease(behavior)
	deployment := m.deploy(t, s.define(t, release, behavior, nil))
	s.awaitProcess(t, release)
	s.observe(t, 5)
	switch m.random.IntN(3) {
	case 0:
		t.Log("roll the deployment back")
		m.call(t, m.name, "DELETE", deployment, nil)
		s.awaitOnly(t, s.stable, instances)
		return
	case 1:
		t.Log("stop the deployment")
		m.call(t, m.name, "DELETE", deployment+"?force=true", nil)
	case 2:
		t.Log("replace the deployment")
		m.deploy(t, s.define(t, s.nameRelease(behavior), behavior, object{"HAPROXY_0_VHOST": "typo." + s.host()}))
	}
	s.observe(t, 5)
	checkStable()
	m.releaseGood(t)
}

func (m *team) releaseCrashing(t *testing.T) {
	s := m.sites[0]
	checkStable := s.watchStable(t)
	release := s.nameRelease(crashing)
	s.allow(release)
	deployment := m.deploy(t, s.define(t, release, crashing, object{"STADION_ROLLBACK": "true"}))
	await(t, "the release of "+s.id+" fails", func() (bool, string) {
		body := m.call(t, m.name, "GET", "/v2/status/apps"+s.id, nil)
		return strings.Contains(body, `"state":"Failed"`), body
	})
	m.call(t, m.name, "DELETE", deployment, nil)
	m.awaitDeployments(t)
	checkStable()
	s.awaitOnly(t, s.stable, instances)
}

func (m *team) releaseMistypedCanary(t *testing.T) {
	s := m.sites[0]
	checkStable := s.watchStable(t)
	release := s.nameRelease("canary")
	deployment := m.deploy(t, s.define(t, release, good, object{"STADION_CANARY": "1", "STADION_CANARY_WEIGHT": "0",
		"HAPROXY_0_VHOST": "typo." + s.host(), "STADION_AUTOSCALE": "1-1 mem=90%"}))
	s.awaitProcess(t, release)
	s.observe(t, 5)
	checkStable()
	m.call(t, m.name, "DELETE", deployment, nil)
	s.awaitOnly(t, s.stable, instances)
}

// promoteOneOfGroup gives both sites a canary in one deployment, and releases one site after the other.
func (m *team) promoteOneOfGroup(t *testing.T) {
	var releases []string
	var apps []object
	for n, s := range m.sites {
		releases = append(releases, s.nameRelease("canary"))
		apps = append(apps, s.define(t, releases[n], good, object{"STADION_CANARY": "1", "STADION_CANARY_WEIGHT": "0"}))
	}
	m.call(t, m.name, "PUT", "/v2/groups/"+m.name+"/shop", object{"apps": apps})
	for n, s := range m.sites {
		checkNeighbor := m.sites[1-n].watchStable(t)
		s.awaitProcess(t, releases[n])
		s.allow(releases[n])
		m.runCommand(t, m.name, "deployment", "weight", s.id, "50")
		s.awaitResponse(t, releases[n])
		s.observe(t, 2)
		m.runCommand(t, m.name, "promote", s.id, "--wait=false")
		s.awaitOnly(t, releases[n], instances)
		checkNeighbor()
	}
}

func (m *team) autoscale(t *testing.T) {
	s := m.sites[0]
	for _, count := range []int{instances + 1, instances} {
		m.deploy(t, s.define(t, s.stable, good, object{"STADION_AUTOSCALE": fmt.Sprintf("%d-%d mem=90%%", count, count)}))
		m.awaitDeployments(t)
		s.awaitOnly(t, s.stable, count)
		m.awaitDeployments(t)
	}
}

// killTask kills a task through the API, which must take it out of the gateway first.
func (m *team) killTask(t *testing.T) {
	s := m.sites[0]
	var list struct{ Tasks []struct{ ID string } }
	must(t, json.Unmarshal([]byte(m.call(t, m.name, "GET", "/v2/apps"+s.id+"/tasks", nil)), &list))
	task := list.Tasks[m.random.IntN(len(list.Tasks))].ID
	m.call(t, m.name, "DELETE", "/v2/apps"+s.id+"/tasks/"+task, nil)
	await(t, "the task is replaced", func() (bool, string) {
		body := m.call(t, m.name, "GET", "/v2/apps"+s.id+"/tasks", nil)
		return !strings.Contains(body, task+`"`) && strings.Count(body, `"alive":true`) == instances, body
	})
	s.awaitOnly(t, s.stable, instances)
}

// upgradeDatabase restarts an app that counts its starts on a persistent volume. The count is wrong after a lost volume
// and after a restart that the team has not requested.
func (m *team) upgradeDatabase(t *testing.T) {
	m.starts++
	m.deploy(t, object{"id": "/" + m.name + "/db", "role": m.name, "cpus": 0.01, "mem": 32,
		"cmd": `echo $START >>data/starts; cp data/starts "$OUTPUT"; exec sleep 86400`,
		"env": object{"START": fmt.Sprint(m.starts), "OUTPUT": m.dir},
		"container": object{"type": "MESOS",
			"volumes": []object{{"containerPath": "data", "mode": "RW", "persistent": object{"size": 10}}}}})
	m.awaitLines(t, "starts", m.starts)
}

func (m *team) runJob(t *testing.T) {
	m.runs++
	id := fmt.Sprint(m.name, ".job", m.runs)
	m.call(t, m.name, "POST", "/v1/jobs", object{"id": id,
		"run": object{"cpus": 0.01, "mem": 32, "disk": 0, "cmd": `echo run >>"$OUTPUT/runs"`, "env": object{"OUTPUT": m.dir}}})
	m.call(t, m.name, "POST", "/v1/jobs/"+id+"/runs", object{})
	m.awaitLines(t, "runs", m.runs)
}

func (m *team) awaitLines(t *testing.T, file string, want int) {
	await(t, fmt.Sprintf("%s of %s has %d lines", file, m.name, want), func() (bool, string) {
		content, _ := os.ReadFile(filepath.Join(m.dir, file)) // A missing file has no lines.
		return strings.Count(string(content), "\n") == want, string(content)
	})
}

// verify runs a change, and checks that it has cost the team no request and no data.
func (m *team) verify(t *testing.T, change func(*team, *testing.T)) {
	for _, s := range m.sites {
		defer s.reportFaults(t)
	}
	change(m, t)
	m.awaitDeployments(t)
	for _, s := range m.sites {
		s.awaitOnly(t, s.stable, instances)
	}
	m.awaitLines(t, "starts", m.starts)
	m.awaitLines(t, "runs", m.runs)
}
