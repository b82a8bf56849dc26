package interruptions

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	pollInterval    = 100 * time.Millisecond
	maxPollInterval = time.Second
	// cancelTimeout is how long a request is held after Ctrl-C. If the command has not abandoned it by then, it proceeds.
	cancelTimeout = 2 * time.Second
	// quietTime is how long a server gets to do something that it must not do.
	quietTime = 2 * healthyTime
	// killedByFailpoint is the exit code of a server that has reached its failpoint.
	killedByFailpoint = 128 + 9
)

// trial runs one operation in a group of its own, and interrupts it at one point.
type trial struct {
	operation
	point   point
	ref     reference
	cluster *cluster
	t       *testing.T

	group          string
	args           []string
	tokenID, token string
	before         revisions
	tasksBefore    []task

	proxy     *proxy
	command   *command
	startedAt time.Time
	isReached bool
	// wasAccepted is true if the group had already changed when the point was reached.
	wasAccepted   bool
	rivals        revisions // the members that the second pipeline has deployed successfully
	rivalCommands []*command

	changedAt map[string]time.Time // when each member was first seen to differ from before
	atExit    observation
	atRest    observation

	violations []violation
}

// prepare deploys the history of the group, and creates the token of the command.
func (tr *trial) prepare(t *testing.T) {
	tr.t = t
	c := tr.cluster
	tr.group = c.newGroup()
	for _, commit := range tr.history {
		c.deployCommit(t, harness.Binary(t), tr.group, commit)
	}

	tr.before = tr.history[len(tr.history)-1]
	harness.Await(t, commandTimeout, "the history is deployed", func() (bool, string) {
		o, err := c.observe(tr.group)
		return err == nil && !o.isDeploying && maps.Equal(o.members, tr.before), fmt.Sprint(o.members, err)
	})
	tr.tasksBefore = c.readTasks(t, tr.group)

	api := harness.NewAPI(t, c.administratorURL())
	request := object{"name": tr.group, "permissions": []string{"view,create,update,delete,force /" + tr.group}}
	var created struct{ ID, Token string }
	harness.NoError(t, json.Unmarshal(api.Must(http.MethodPost, "/v2/tokens", request).Body, &created))
	tr.tokenID, tr.token = created.ID, created.Token

	var web struct{ App struct{ Version string } }
	api.Get("/v2/apps/"+tr.group+"/web", &web)
	dir := writeFiles(c.t, tr.group, tr.files) // The files must outlive this subtest.
	for _, word := range strings.Fields(tr.operation.command) {
		tr.args = append(tr.args, strings.NewReplacer("GROUP", "/"+tr.group, "DIR", dir, "VERSION", web.App.Version).Replace(word))
	}
}

// run runs the command with its interruption, and waits until the group is at rest.
func (tr *trial) run(t *testing.T) {
	tr.t = t
	tr.rivals, tr.changedAt = revisions{}, map[string]time.Time{}
	if tr.point.fault == crash {
		tr.cluster.armServer(t, tr.point.failpoint(), tr.point.count)
	}

	tr.proxy = startProxy(t, tr.cluster.node.URL, tr.point)
	tr.startedAt = time.Now()
	tr.command = startCommand(t, harness.Binary(t), []string{"STADION_URL=" + tr.proxy.URL, "STADION_TOKEN=" + tr.token}, tr.args...)
	tr.followCommand()
	tr.atExit = tr.observe()
	tr.awaitRest()
}

// followCommand handles the interruption, and returns when the command has exited.
func (tr *trial) followCommand() {
	for {
		select {
		case a := <-tr.proxy.arrivals:
			tr.interruptCommand(a)
		case <-tr.command.exited:
			return
		case <-time.After(pollInterval / 10):
			if tr.awaitsCrash() && tr.cluster.node.Process().HasExited() {
				tr.recoverFromCrash()
			}
		}
	}
}

func (tr *trial) interruptCommand(a arrival) {
	defer close(a.proceed)
	tr.proxy.gate.Lock()
	defer tr.proxy.gate.Unlock()

	proceeds := tr.point.fault == delay
	switch tr.point.fault {
	case kill:
		harness.NoError(tr.t, tr.command.Process.Kill())
	case ctrlC:
		harness.NoError(tr.t, tr.command.Process.Signal(os.Interrupt))
		select {
		case <-a.canceled:
		case <-time.After(cancelTimeout):
			proceeds = true
		}
	}

	tr.isReached = true
	tr.playEvents()
	a.proceed <- proceeds
}

func (tr *trial) awaitsCrash() bool { return tr.point.fault == crash && !tr.isReached }

func (tr *trial) recoverFromCrash() {
	tr.proxy.gate.Lock()
	defer tr.proxy.gate.Unlock()

	server := tr.cluster.node.Process()
	if code := server.AwaitExit(harness.StopTimeout); code != killedByFailpoint {
		tr.t.Fatalf("the server exited with code %d:\n%s", code, server.Stderr())
	}

	tr.isReached = true
	if !tr.point.hasOlderTerm {
		tr.cluster.replaceServer(tr.t, harness.Binary(tr.t))
	}
	tr.playEvents()
}

// playEvents plays the other events of the point.
func (tr *trial) playEvents() {
	t, c := tr.t, tr.cluster
	binary := harness.Binary(t)
	if tr.point.hasOlderTerm {
		binary = *olderBinary
		c.replaceServer(t, binary)
	}

	tr.wasAccepted = !maps.Equal(tr.observe().members, tr.before)
	if tr.point.revokesToken {
		harness.NewAPI(t, c.administratorURL()).Must(http.MethodDelete, "/v2/tokens/"+tr.tokenID, nil)
	}
	if tr.point.hasRival {
		tr.deployRival(binary)
	}
	if !tr.point.hasOlderTerm {
		return
	}

	// The older build finishes the deployments, and has time to save jobs that it should not save.
	harness.Await(t, commandTimeout, "the older build finishes the deployments", func() (bool, string) {
		o := tr.observe()
		return !o.isDeploying, o.members.String()
	})
	if tr.wasAccepted {
		time.Sleep(quietTime)
		tr.observe()
	}
	c.replaceServer(t, harness.Binary(t))
}

// deployRival runs the second pipeline. It deploys its app separately, because a running deployment may block that command.
func (tr *trial) deployRival(binary string) {
	jobs := maps.Clone(rivalJobs)
	if tr.point.hasOlderTerm {
		// The older build stores nothing for an unchanged job, so no later leader can know about it.
		delete(jobs, "spare")
	}

	deploy := func(files revisions, flags ...string) {
		cmd := tr.cluster.run(tr.t, binary, append([]string{"deploy", writeFiles(tr.t, tr.group, files)}, flags...)...)
		tr.rivalCommands = append(tr.rivalCommands, cmd)
		if cmd.code == 0 {
			maps.Copy(tr.rivals, files)
		}
	}
	deploy(jobs)
	deploy(rivalApps, "--steady", healthyTime.String(), "--wait=false")
	tr.proxy.noteRivalDeploy()
}

// observe reads the group and notes its changes. The leader may reach its failpoint meanwhile.
func (tr *trial) observe() observation {
	o, err := tr.cluster.observe(tr.group)
	if err != nil && tr.awaitsCrash() {
		tr.recoverFromCrash()
		o, err = tr.cluster.observe(tr.group)
	}
	harness.NoError(tr.t, err)

	for _, name := range o.members.differences(tr.before) {
		if tr.changedAt[name].IsZero() {
			tr.changedAt[name] = o.at
		}
	}
	return o
}

// awaitRest waits until the group has a valid result. It reports the result as it is if the group does not change for -patience.
func (tr *trial) awaitRest() {
	tr.atRest = tr.atExit
	for lastChange := time.Now(); !tr.isAtRest() && time.Since(lastChange) < *patience; {
		// Polling a group that is stuck would take most of the search's CPU time.
		time.Sleep(min(pollInterval+time.Since(lastChange)/4, maxPollInterval))
		previous := tr.atRest
		tr.atRest = tr.observe()
		if tr.atRest.isDeploying != previous.isDeploying || !maps.Equal(tr.atRest.members, previous.members) {
			lastChange = tr.atRest.at
		}
	}

	// A later trial restarts the server, which must not hide a release that only a new leader would continue.
	tr.checkResult()
}

func (tr *trial) isAtRest() bool {
	isWhole := tr.isUnchanged() || tr.isComplete()
	return !tr.atRest.isDeploying && isWhole && tr.findWrongTasks() == ""
}

// couldHaveSeen reports whether a response has named a member after the second pipeline and before the command's first change.
func (tr *trial) couldHaveSeen(name string) bool {
	for _, e := range tr.proxy.log() {
		if tr.ref.isWrite[e.route] {
			break
		}
		if e.isAfterRivalDeploy && strings.Contains(string(e.response), name) {
			return true
		}
	}
	return false
}

// describe returns everything that is needed to understand a violation.
func (tr *trial) describe() string {
	var text strings.Builder
	for _, v := range tr.violations {
		fmt.Fprintf(&text, "%s: %s\n", v.rule, v.text)
	}

	fmt.Fprintf(&text, "repeat with: -run '^TestSearch$/^%s$' -interruptions.points '/%s$'\n%s\n", tr.name, tr.point, tr.command)
	for _, cmd := range tr.rivalCommands {
		fmt.Fprintf(&text, "second pipeline: %s\n", cmd)
	}
	fmt.Fprintf(&text, "requests: %s\naccepted before the point: %t\nat rest: %s", tr.proxy, tr.wasAccepted, tr.atRest.members)
	return text.String()
}
