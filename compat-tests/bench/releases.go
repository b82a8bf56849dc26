package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// The sizes of the releases that are compared, in apps. Each release also has as many jobs.
const smallRelease, largeRelease = 100, 1000

// releaseCost is the cost of one release with canaries.
type releaseCost struct {
	cpu        float64 // the server's CPU seconds until the jobs are saved, without the previews
	stateBytes float64 // the growth of the state while the release waits for its promotion
	// previewBefore and previewDuring are the server's CPU seconds for the preview of an unrelated app.
	previewBefore, previewDuring float64
}

// measureReleases compares a small and a large release of apps and jobs.
func (b *bench) measureReleases() error {
	var cpu, state, preview []float64
	var small, large releaseCost
	for range b.rounds {
		var err error
		if small, err = measureRelease(smallRelease); err != nil {
			return err
		}
		if large, err = measureRelease(largeRelease); err != nil {
			return err
		}

		cpu = append(cpu, large.cpu/small.cpu)
		state = append(state, large.stateBytes/small.stateBytes)
		preview = append(preview, large.previewDuring/large.previewBefore)
	}

	sizes := fmt.Sprintf("%d and %d apps with as many jobs", smallRelease, largeRelease)
	b.record("large-release-cpu", fmt.Sprintf("%s; %.2f s and %.2f s", sizes, small.cpu, large.cpu), cpu...)
	b.record("large-release-state", fmt.Sprintf("%s; %.0f KiB and %.0f KiB", sizes, small.stateBytes/1024, large.stateBytes/1024), state...)
	b.record("preview-during-release", fmt.Sprintf("%d apps and jobs; %.1f ms versus %.1f ms", largeRelease, 1000*large.previewDuring,
		1000*large.previewBefore), preview...)
	return nil
}

// measureRelease changes n apps and n jobs on a new server.
func measureRelease(n int) (cost releaseCost, err error) {
	w, err := newCluster(100)
	if err != nil {
		return cost, err
	}
	defer w.close()

	if err := w.launch("/other", 1); err != nil {
		return cost, err
	}
	if err := w.deployShop(n, 1); err != nil {
		return cost, err
	}
	if cost.previewBefore, err = w.timePreview(); err != nil {
		return cost, err
	}
	before, err := w.stateBytes()
	if err != nil {
		return cost, err
	}

	start, err := w.timed(func() error { return w.deployShop(n, 2, "--canary", "1") })
	if err != nil {
		return cost, err
	}
	during, err := w.stateBytes()
	if err != nil {
		return cost, err
	}
	if cost.previewDuring, err = w.timePreview(); err != nil {
		return cost, err
	}

	if saved, err := w.countJobs(2); err != nil || saved > 0 {
		return cost, errors.Join(err, fmt.Errorf("%d jobs did not wait for the promotion", saved))
	}
	finish, err := w.timed(func() error { return w.promoteShop(n) })
	if err != nil {
		return cost, err
	}
	if saved, err := w.countJobs(2); err != nil || saved < n {
		return cost, errors.Join(err, fmt.Errorf("only %d of %d jobs were saved", saved, n))
	}

	cost.cpu, cost.stateBytes = start.cpu+finish.cpu, during-before
	return cost, nil
}

// deployShop deploys a revision of n apps and n jobs with the command line.
func (w *cluster) deployShop(n, revision int, flags ...string) error {
	var definitions []object
	for k := range n {
		service := app(fmt.Sprint("/shop/service-", k), 1)
		service["env"] = object{"REVISION": fmt.Sprint(revision)}
		definitions = append(definitions, service, yearlyJob(fmt.Sprint("shop.job-", k), revision))
	}

	data, err := json.Marshal(definitions)
	if err != nil {
		return err
	}
	file := filepath.Join(w.dir, "shop.json")
	if err := os.WriteFile(file, data, 0o600); err != nil {
		return err
	}
	return w.runAndSettle(append([]string{"deploy", file, "--steady", "1s"}, flags...)...)
}

// promoteShop promotes the release of n apps, and waits for its last job.
func (w *cluster) promoteShop(n int) error {
	if err := w.runAndSettle("promote", "/shop"); err != nil {
		return err
	}

	err := w.await("the last job is saved", func() (bool, error) {
		time.Sleep(quietPeriod)
		var job shopJob
		err := w.get(fmt.Sprint("/v1/jobs/shop.job-", n-1), &job)
		return job.hasRevision(2), err
	})
	return errors.Join(err, w.awaitQuiet())
}

// runAndSettle runs the command line, and then waits until the server is quiet.
func (w *cluster) runAndSettle(args ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()

	command := exec.CommandContext(ctx, binary(), args...)
	command.Env = []string{"HOME=" + w.dir, "STADION_URL=" + w.url}
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("stadion %s: %w: %s", args[0], err, output[max(len(output)-500, 0):])
	}
	return w.awaitQuiet()
}

// shopJob is the part of a yearlyJob that has its revision.
type shopJob struct{ Run struct{ Cmd string } }

func (j shopJob) hasRevision(revision int) bool { return j.Run.Cmd == fmt.Sprint("echo ", revision) }

// countJobs returns the number of saved jobs that have a revision.
func (w *cluster) countJobs(revision int) (count int, err error) {
	var jobs []shopJob
	err = w.get("/v1/jobs", &jobs)
	for _, job := range jobs {
		if job.hasRevision(revision) {
			count++
		}
	}
	return count, err
}

// stateBytes returns the size of the state that counts toward the budget.
func (w *cluster) stateBytes() (float64, error) {
	metrics, err := w.metrics()
	return metrics["stadion.state.size.gauge.bytes"], err
}

// timePreview returns the server's CPU seconds for previewing the scaling of an unrelated app. The median excludes garbage collections.
func (w *cluster) timePreview() (float64, error) {
	const previews = 5
	scaling := object{"verb": "scale", "ids": []string{"/other"}, "value": "2"}

	var cpu []float64
	for range previews {
		result, err := w.timed(func() error {
			_, err := w.do(http.MethodPost, "/v2/changes?dryRun=true&embed=plan", scaling)
			return err
		})
		if err != nil {
			return 0, err
		}
		cpu = append(cpu, result.cpu)
	}
	return median(cpu), nil
}
