package jobs

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var oldURL = flag.String("jobs.old", "", "URL of a live Metronome or Chronos without jobs, whose tasks run on this machine")

const (
	livePeriod = 2 * time.Minute
	liveRounds = 4
	// earlyStart is how much too early Metronome can start a run.
	earlyStart = 2 * time.Second
)

// liveJob is a job that must run once in each round.
type liveJob struct {
	name    string
	first   time.Time // the start of its first round
	seconds int       // the duration of a run
	parents []string
}

// liveScheduler is the Metronome or Chronos at -jobs.old.
type liveScheduler struct {
	*harness.API
	chronosPrefix string // empty for Metronome
	dir           string // has a file for each job, with the start of each run and the scheduler that has started it
}

func (s *liveScheduler) create(j liveJob) {
	command := fmt.Sprintf("echo $(date +%%s) by${STADION_JOB_ID:+Stadion} >>%s/%s; sleep %d", s.dir, j.name, j.seconds)

	switch {
	case s.chronosPrefix != "" && j.parents != nil:
		s.Must("POST", s.chronosPrefix+"/dependency", object{"name": j.name, "command": command, "parents": j.parents})
	case s.chronosPrefix != "":
		schedule := fmt.Sprintf("R%d/%s/PT2M", liveRounds, j.first.Format(time.RFC3339))
		s.Must("POST", s.chronosPrefix+"/iso8601", object{"name": j.name, "command": command, "schedule": schedule})
	default:
		var minutes []string
		for round := range liveRounds {
			minutes = append(minutes, fmt.Sprint(j.dueAt(round).Minute()))
		}
		s.Must("POST", "/v1/jobs", object{"id": j.name, "run": run(command)})
		s.Must("POST", "/v1/jobs/"+j.name+"/schedules", object{"id": "rounds", "cron": strings.Join(minutes, ",") + " * * * *"})
	}
}

func (j liveJob) dueAt(round int) time.Time { return j.first.Add(time.Duration(round) * livePeriod) }

// planLiveJobs returns jobs of which some are running, some are about to start and some are idle at any moment.
func planLiveJobs(start time.Time, precision time.Duration) (jobs []liveJob) {
	for n := range 12 {
		first := start.Add(time.Duration(n) * 10 * time.Second).Truncate(precision)
		j := liveJob{name: fmt.Sprintf("job-%02d", n), first: first, seconds: n % 4 * 12}
		jobs = append(jobs, j, liveJob{name: fmt.Sprintf("child-%02d", n), first: first, parents: []string{j.name}})
	}
	return append(jobs, liveJob{name: "join", first: start, parents: []string{"job-00", "job-03"}})
}

// TestLiveHandover takes jobs over from a real scheduler and returns them. The first attempt is killed. Each run must start exactly
// once, unless the way back names it as skipped. The test takes ten minutes, because cron schedules count in minutes.
func TestLiveHandover(t *testing.T) {
	if *oldURL == "" {
		t.Skip("needs a live Metronome or Chronos, which no package provides; set -jobs.old")
	}

	old := &liveScheduler{API: harness.NewAPI(t, *oldURL), dir: t.TempDir()}
	precision, list := time.Minute, "/v1/jobs?embed=schedules"
	for _, prefix := range []string{"/scheduler", "/v1/scheduler"} {
		if old.Do("GET", prefix+"/jobs", nil).Status == http.StatusOK {
			old.chronosPrefix, precision, list = prefix, time.Second, prefix+"/jobs"
		}
	}

	s := harness.Dev(t)
	start := time.Now().UTC().Add(75 * time.Second).Truncate(time.Minute)
	jobs := planLiveJobs(start, precision)
	if old.chronosPrefix == "" { // The handover rejects a Metronome with dependent jobs.
		jobs = slices.DeleteFunc(jobs, func(j liveJob) bool { return j.parents != nil })
	}
	for _, j := range jobs {
		old.create(j)
	}

	var output strings.Builder
	handOver := func(direction string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), harness.Binary(t), "job", "handover", direction, *oldURL, "--server", s.URL)
		cmd.Stdout, cmd.Stderr = &output, &output
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		return cmd
	}
	complete := func(direction string) {
		if err := handOver(direction).Wait(); err != nil {
			t.Fatalf("job handover %s: %v\n%s", direction, err, &output)
		}
	}

	time.Sleep(time.Until(start.Add(65 * time.Second)))
	interrupted := handOver("--from")
	harness.Await(t, patience, "a job is disabled", func() (bool, string) {
		body := old.Must("GET", list, nil).Body
		return regexp.MustCompile(`"disabled":true|"enabled":false`).Match(body), string(body)
	})
	t.Log("the first attempt:", interrupted.Process.Kill(), interrupted.Wait())
	complete("--from")
	t.Log(&output)
	output.Reset()

	time.Sleep(time.Until(start.Add(2*livePeriod + 5*time.Second)))
	complete("--to")
	t.Log(&output)

	latest := slices.MaxFunc(jobs, func(a, b liveJob) int { return a.first.Compare(b.first) })
	time.Sleep(time.Until(latest.dueAt(liveRounds - 1).Add(time.Minute)))
	old.checkRuns(t, jobs, output.String())
}

// checkRuns compares the runs that have started with the schedules and with the output of the way back.
func (s *liveScheduler) checkRuns(t *testing.T, jobs []liveJob, output string) {
	runs := map[string]map[int]int{} // by job and round
	for _, j := range jobs {
		data, _ := os.ReadFile(filepath.Join(s.dir, j.name)) // A job without runs has no file.
		runs[j.name] = map[int]int{}
		for line := range strings.Lines(string(data)) {
			var seconds int64
			if _, err := fmt.Sscan(line, &seconds); err != nil {
				t.Fatal(err)
			}
			runs[j.name][int(time.Unix(seconds, 0).Add(earlyStart).Sub(j.first)/livePeriod)]++
		}
		t.Logf("%s has the runs %v, of which Stadion has started %d", j.name, runs[j.name], strings.Count(string(data), "byStadion"))

		for round := range liveRounds + 1 {
			want := min(1, liveRounds-round)
			for _, parent := range j.parents {
				want = min(want, runs[parent][round])
			}

			got := runs[j.name][round]
			if got > want || (got < want && !j.isReported(round, output)) {
				t.Errorf("%s has %d runs for %s, want %d:\n%s", j.name, got, j.dueAt(round), want, data)
			}
		}
	}
}

// isReported reports whether a handover has named a run. The runs of a job with parents have no times.
func (j liveJob) isReported(round int, output string) bool {
	pattern := j.name + ": .*skipped"
	if j.parents == nil {
		pattern += ".*" + j.dueAt(round).Format("2006-01-02T15:04:05")
	}
	return regexp.MustCompile(pattern).MatchString(output)
}
