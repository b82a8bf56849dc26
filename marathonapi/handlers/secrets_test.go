package handlers

import (
	"os"
	"path/filepath"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/offers"
)

// A workflow step that refers to a job has the secrets of that job, so a shell requires the permission on both.
func TestExecInStepNeedsThePermissionOnItsJob(t *testing.T) {
	file := filepath.Join(t.TempDir(), "permissions")
	if err := os.WriteFile(file, []byte("alice * /jobs/team\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	rules, err := auth.ReadRules(file)
	if err != nil {
		t.Fatal(err)
	}
	for job, isAllowed := range map[string]bool{"other.report": false, "team.report": true} {
		st := state.New()
		workflow := &core.Job{Key: core.Workflows.Key("team.nightly"), Version: start,
			Workflow: &core.Workflow{Steps: []core.WorkflowStep{{ID: "report", Job: core.Metronome.Key(job)}}}}
		run := &core.Run{ID: core.NewRunID(workflow, start, 0), Job: workflow.Key, Version: start}
		element := &core.Run{ID: core.NewRunID(workflow, start, 1), Job: workflow.Key, Version: start,
			Element: &core.Element{Run: run.ID, Step: "report"}}
		instance := runningInstance(testApp(element.Path(), 1), 0)
		element.Instance = instance.ID
		st.PutJob(workflow)
		st.PutRun(run)
		st.PutStep(&core.StepRun{Run: run.Key(), ID: "report", State: core.StateRunning, Task: &core.JobTask{}})
		st.PutRun(element)
		st.PutInstance(instance)
		r := &request{snap: st.Snapshot(1, 1, start), actor: rules.ActorFor("alice")}
		err := r.checkExec(sandbox{instance: instance.ID, spec: workflow.Key.Path()})
		if (err == nil) != isAllowed {
			t.Errorf("checkExec() in a step with the job %s = %v, want an error only for another group's job", job, err)
		}
	}
}

// The download of a secret volume is rejected after a run has finished too. It is also rejected without a provider,
// because Kubernetes then mounts its own Secrets.
func TestDownloadOfSecretVolumeIsRejected(t *testing.T) {
	task := &core.JobTask{Container: &core.Container{Volumes: []core.AppVolume{{ContainerPath: "password", Secret: new("db")}}}}
	workflowWith := func(step core.WorkflowStep) *core.Job {
		return &core.Job{Key: core.Workflows.Key("nightly"), Workflow: &core.Workflow{Steps: []core.WorkflowStep{step}}}
	}
	for name, job := range map[string]*core.Job{
		"job":             {Key: core.Metronome.Key("report"), Task: task},
		"step":            workflowWith(core.WorkflowStep{ID: "report", Task: task}),
		"step with a job": workflowWith(core.WorkflowStep{ID: "report", Job: core.Metronome.Key("report")}),
	} {
		st := state.New()
		st.PutJob(job)
		run := &core.Run{ID: core.NewRunID(job, start, 0), Job: job.Key, EndedAt: start}
		if job.Workflow != nil {
			st.PutRun(run)
			st.PutStep(&core.StepRun{Run: run.Key(), ID: "report", Task: task})
			run = &core.Run{ID: core.NewRunID(job, start, 1), Job: job.Key, EndedAt: start,
				Element: &core.Element{Run: run.ID, Step: "report"}}
		}
		id := runningInstance(testApp(run.Path(), 1), 0).Tasks[0].ID
		run.Tasks = []core.Attempt{{TaskID: id}}
		st.PutRun(run)
		for _, policy := range []*offers.SecretPolicy{{}, nil} {
			s := serverWith(st, &fakeEngine{})
			s.cfg.Offers.Secrets = policy
			for file, want := range map[string]int{"password": 403, "password.txt": 200} {
				if got := requestAs(s.Handler(), "", "GET", "/v2/tasks/"+string(id)+"/files/"+file, ""); got.Code != want {
					t.Errorf("download of %s from a finished %s (provider: %t) = %d %s, want %d", file, name, policy != nil,
						got.Code, got.Body, want)
				}
			}
		}
	}
}
