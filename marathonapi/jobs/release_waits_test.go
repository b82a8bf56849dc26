package jobs_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/observed"
)

// deployRandomly changes some of four apps, and deploys some of four jobs with them.
func (r *releaseRig) deployRandomly(random *rand.Rand) {
	var definitions []string
	for _, n := range random.Perm(4)[:1+random.IntN(4)] {
		definitions = append(definitions,
			fmt.Sprintf(`{"id":"/shop/app%d","cpus":0.1,"mem":16,"portDefinitions":[],"cmd":"v%d"}`, n, random.IntN(3)))
	}

	query := []string{"", "", "&canary=1", "&rollback=false"}[random.IntN(4)]
	var jobs []string
	for _, n := range random.Perm(4)[:random.IntN(4)] {
		jobs = append(jobs, job(fmt.Sprint("/shop/job", n), fmt.Sprintf(`,"description":"v%d"`, random.IntN(3)), ""))
	}
	r.release("?force=true"+query, definitions, jobs, "")
}

// The runner judges only the apps that have changed. A job must not stay pending once a full judgment has a result.
func TestSharedWaitsEqualFullJudgment(t *testing.T) {
	pending := 0
	for seed := range uint64(25) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := &releaseRig{rig: newRig(t)}
		anyDeployment := func(request string) {
			if all := slices.Collect(r.snap.Deployments()); len(all) > 0 {
				r.send(fmt.Sprintf(request, all[random.IntN(len(all))].ID), "")
			}
		}
		steps := []func(){
			func() { r.deployRandomly(random) },
			func() { r.deployRandomly(random) },
			r.startTasks,
			r.startTasks,
			r.restartLeader,
			func() { r.wait(time.Duration(random.IntN(12)) * time.Second) },
			func() { r.wait(time.Duration(random.IntN(12)) * time.Second) },
			func() { anyDeployment("POST /v2/deployments/%s/promote") },
			func() { anyDeployment("DELETE /v2/deployments/%s") },
			func() { r.send(fmt.Sprintf("DELETE /v2/apps/shop/app%d?force=true", random.IntN(8)), "") },
			func() { r.send(fmt.Sprintf("POST /v2/apps/shop/app%d/restart", random.IntN(8)), "") },
			func() { r.send(fmt.Sprintf("POST /v2/jobs/metronome/shop.job%d/pause", random.IntN(4)), "") },
			func() { r.send(fmt.Sprintf("DELETE /v1/jobs/shop.job%d", random.IntN(4)), "") },
		}

		for step := range 60 {
			r.wait(time.Millisecond)
			steps[random.IntN(len(steps))]()
			pending += r.expectOnlyWaitingJobs(fmt.Sprintf("seed %d, step %d", seed, step))
		}
	}

	if pending < 100 {
		t.Errorf("only %d pending jobs were checked", pending)
	}
}

// expectOnlyWaitingJobs checks that each pending job has a release that waits for an app, and returns their number.
func (r *releaseRig) expectOnlyWaitingJobs(place string) int {
	held := map[core.JobKey]bool{}
	for record := range r.snap.UnfinishedReleases() {
		isRejected := func(a core.AwaitedSpec) bool {
			return observed.JudgeAwaited(&r.snap.View, record, a, r.now).Rejection != ""
		}
		if len(observed.WaitsFor(&r.snap.View, record, r.now)) == 0 || slices.ContainsFunc(record.Awaits, isRejected) {
			r.Fatalf("%s: the release %+v has a result, but has not ended", place, record)
		}
		for _, key := range record.Jobs {
			if r.snap.StagedFor(record, key) != nil {
				held[key] = true
			}
		}
	}

	for release := range r.snap.JobReleases() {
		if release.Staged != nil && !held[release.Key] {
			r.Fatalf("%s: no release is going to save %s", place, release.Key)
		}
	}
	return len(held)
}
