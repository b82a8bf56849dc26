package jobs_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/leader/observed"
)

// deployRandomly changes some of four apps, and deploys some of four jobs with them.
func (r *releaseRig) deployRandomly(random *rand.Rand) {
	var definitions, ids []string
	for _, n := range random.Perm(4)[:1+random.IntN(4)] {
		ids = append(ids, fmt.Sprintf(`"/shop/app%d"`, n))
		definitions = append(definitions,
			fmt.Sprintf(`{"id":"/shop/app%d","cpus":0.1,"mem":16,"portDefinitions":[],"cmd":"v%d"}`, n, random.IntN(3)))
	}

	query := []string{"", "", "&canary=1", "&rollback=false"}[random.IntN(4)]
	response := r.must(200, "POST /v2/changes?force=true"+query,
		fmt.Sprintf(`{"verb":"deploy","separately":%t,"definitions":[%s]}`, random.IntN(2) == 0, strings.Join(definitions, ",")))

	for _, n := range random.Perm(4)[:random.IntN(4)] {
		definition := job(fmt.Sprint("/shop/job", n), fmt.Sprintf(`,"description":"v%d"`, random.IntN(100)), "")
		r.must(200, "POST /v2/jobs", fmt.Sprintf(`{"definition":%s,"version":%s,"apps":[%s]}`,
			definition, response.Get("version").Raw, strings.Join(ids, ",")))
	}
}

// The runner judges a pending job only when its shared wait ends. A job must not stay pending once a full judgment has a result.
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

// expectOnlyWaitingJobs checks that each pending job waits for an app, and returns their number.
func (r *releaseRig) expectOnlyWaitingJobs(place string) (count int) {
	for _, release := range slices.Collect(r.snap.JobReleases()) {
		if release.Pending == nil {
			continue
		}

		count++
		if verdict := observed.JudgePendingJob(&r.snap.View, release.Pending.Awaits, r.now); len(verdict.WaitsFor) == 0 {
			r.Fatalf("%s: %s is still pending with the verdict %+v", place, release.Key, verdict)
		}
	}
	return count
}
