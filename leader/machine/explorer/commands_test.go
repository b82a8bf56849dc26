package explorer

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/leader/machine"
)

// commandEvents holds one-off commands on a volume, every way in which they end, and the requests that compete for the volume.
const commandEvents = "suspend resume command command-resume finish abort "

// command is the user's record of a one-off command on a volume. Its task runs until the event "finish".
type command struct {
	job      core.JobKey
	volumeID string
	member   int
}

// startCommand starts a command on the last instance of /db that has current data. The API would check that the app is suspended,
// but its snapshot can be outdated, so the scheduler gets the request in every state.
func (r *run) startCommand() bool {
	var owner *core.Instance
	for i := range r.view().InstancesOf(r.db.id) {
		if i.HoldsData() && !i.IsSpare() && !i.IsOrphaned() {
			owner = i
		}
	}
	if owner == nil {
		return false
	}

	c := command{core.Metronome.Key(fmt.Sprint("db.run", len(r.commands))), owner.Reservation.Volumes[0].ID, owner.ID.Member()}
	r.commands = append(r.commands, c)

	task := &core.JobTask{Cmd: new(string(firstVersion)), CPUs: 1, Mem: 32, Retry: core.Retry{MaxAttempts: 1}}
	task.Env = map[string]core.EnvValue{"NODE": {Value: core.MemberPlaceholder}}
	job := &core.Job{Key: c.job, Definition: []byte("{}"), Task: task, OneOff: &core.OneOff{Role: role, VolumesOf: owner.ID}}
	r.changeJobs(jobrunner.JobChange{Put: []*core.Job{job}})
	if reply := r.send(machine.JobCommand{Command: jobrunner.StartRun{Job: c.job}}); reply.Err != nil {
		r.fail("rejected", "%v", reply.Err)
	}
	return true
}

func (r *run) changeJobs(change jobrunner.JobChange) {
	edit := jobrunner.EditJobs(func(*state.View, core.Timestamp) (jobrunner.JobChange, error) { return change, nil })
	if reply := r.send(machine.JobCommand{Command: edit}); reply.Err != nil {
		r.fail("rejected", "%v", reply.Err)
	}
}

// startCommandAndResume resumes /db before a new command has received an offer.
func (r *run) startCommandAndResume() bool {
	if r.db.count > 0 || !r.startCommand() {
		return false
	}

	r.finishBatch()
	return r.scale(r.db, 1, core.Change{})
}

// abortCommands deletes the jobs of the unfinished commands, as Ctrl-C does.
func (r *run) abortCommands() (hasAborted bool) {
	for _, c := range r.commands {
		if e, exists := r.view().Job(c.job); exists && len(e.Active()) > 0 {
			r.changeJobs(jobrunner.JobChange{Remove: e.Job})
			hasAborted = true
		}
	}
	return hasAborted
}

// finishCommands lets the reachable tasks of commands exit. The scheduler receives their volumes before their results.
func (r *run) finishCommands() (hasFinished bool) {
	for _, t := range r.tasks {
		if t.app.IsRun() {
			r.terminate(t, core.TaskFinished)
			hasFinished = true
		}
	}
	if !hasFinished {
		return false
	}

	results := slices.Clone(r.outbox)
	r.outbox = nil
	r.sendOffers()
	r.deliverEvents()

	r.outbox = results
	r.deliverEvents()
	return true
}

// checkSingleTask checks that a new task is the only one with its persistent volume, even if the other one is on a lost agent.
func (r *run) checkSingleTask(launched *task) {
	for _, t := range slices.Concat(r.tasks, r.loss.tasks) {
		if t != launched && t.volumeID == launched.volumeID {
			r.fail("two-tasks", "%s was launched while %s had its volume", launched.app, t.app)
		}
	}
}

// checkCommand checks that a command starts on the requested volume and with its number, and only while the whole app is stopped.
func (r *run) checkCommand(t *task) {
	c := r.commands[slices.IndexFunc(r.commands, func(c command) bool { return c.job.RunPath(t.app.Name()) == t.app })]
	isOfApp := func(other *task) bool { return other.app == r.db.id }

	switch {
	case t.volumeID != c.volumeID || t.member != c.member:
		r.fail("wrong-volume", "a command for member %d on %q runs as member %d on %q", c.member, c.volumeID, t.member, t.volumeID)
	case r.db.count > 0 || slices.ContainsFunc(slices.Concat(r.tasks, r.loss.tasks), isOfApp):
		r.fail("command-beside-app", "a command was launched although /db is not suspended")
	}
}

// endCommands checks that no command waits for a volume that an agent has, and then lets the running ones exit.
func (r *run) endCommands() {
	if len(r.commands) == 0 {
		return
	}

	r.runTicks(waitTicks)
	for _, c := range r.commands {
		e, exists := r.view().Job(c.job)
		hasVolume := func(a *agent) bool { return slices.Contains(r.volumesOn(a), c.volumeID) }
		if exists && slices.ContainsFunc(e.Live, r.view().IsWaiting) && slices.ContainsFunc(r.agents, hasVolume) {
			r.fail("command-waits", "a command has neither started nor failed")
		}
	}
	r.finishCommands()
}
