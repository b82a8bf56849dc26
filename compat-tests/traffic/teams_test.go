package traffic

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
)

// makeRandomChanges lets two teams make random changes at the same time, until every action has run once. The leader may be replaced
// meanwhile, and one round ends with a restore. The verdict comes from the gateway's responses, the running processes and the files
// that the tasks write, and never from the server's opinion of a task.
func makeRandomChanges(s *site) {
	s.t.Logf("-traffic.seed %d", *seed)
	random := rand.New(rand.NewPCG(*seed, 0))
	teams := []*team{startTeam(s.session, "red", random.Uint64()), startTeam(s.session, "blue", random.Uint64())}

	names := slices.Sorted(maps.Keys(actions))
	random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	rounds := slices.Collect(slices.Chunk(names, len(teams)))
	restoreRound := random.IntN(len(rounds))

	for n, round := range rounds {
		runRound(s.t, random, teams, round)
		if s.t.Failed() {
			return
		}

		if n == restoreRound {
			s.t.Log("restore a backup that lacks one of the running tasks")
			s.restoreAfter(func() { teams[0].verify(s.t, (*team).killTask) })
			teams[0].shops[0].observe(5)
			for _, m := range teams {
				m.verify(s.t, (*team).awaitDeployments)
			}
		}
	}
}

// runRound runs one action for each team concurrently. In two of three rounds, it replaces the leader at a random time.
func runRound(t *testing.T, random *rand.Rand, teams []*team, names []string) {
	var group sync.WaitGroup
	defer group.Wait()
	for n, name := range names {
		m := teams[n]
		if random.IntN(2) == 0 {
			slices.Reverse(m.shops[:])
		}
		group.Go(func() { t.Run(m.user+" "+name, func(t *testing.T) { m.verify(t, actions[name]) }) })
	}

	fault := []string{"", "stop", "crash"}[random.IntN(3)]
	delay := random.IntN(8)
	if fault == "" {
		return
	}

	t.Logf("%s of the leader after %d s", fault, delay)
	s := teams[0].shops[0]
	s.load.AwaitRequests(t, len(s.load.Results())+delay*s.rate)
	if fault == "crash" {
		s.replaceLeader(t, (*harness.Process).Kill)
	} else {
		s.replaceLeader(t, func(p *harness.Process) { p.Stop() })
	}
}

// shop is a site with many releases, whose clients accept only the versions that its team has released.
type shop struct {
	*site
	stable   string // the last good release
	releases int    // the number of releases so far
	verified int    // the number of requests that reportFaults has checked

	allowedMu sync.RWMutex // read-locked during each request
	allowed   []string     // the releases that may respond
}

func startShop(user *session, id string) *shop {
	s := &shop{site: newSite(user, id)}
	s.rate, s.send = 10, s.sendToReleased
	s.fields["killSelection"] = "OLDEST_FIRST"

	s.stable = s.nameRelease("good")
	s.allow()
	s.start(s.defineRelease(s.stable, "", nil))
	return s
}

func (s *shop) nameRelease(kind string) string {
	s.releases++
	return fmt.Sprint(kind, s.releases)
}

func (s *shop) defineRelease(name string, fault testapp.Fault, labels object) object {
	app := s.define(version{Name: name, Fault: fault}, labels)
	app["healthChecks"].([]object)[0]["gracePeriodSeconds"] = 1
	return app
}

func (s *shop) sendToReleased(r testapp.Request, _ int) testapp.Result {
	s.allowedMu.RLock()
	defer s.allowedMu.RUnlock()

	// This is always a GET, because the gateway cannot repeat a POST whose connection a crash has closed.
	result := r.Send(1)
	if result.Err == nil && !slices.Contains(s.allowed, result.Version) {
		result.Err = fmt.Errorf("response from %s of %s, which is not released", result.Version, s.id)
	}
	return result
}

// allow sets the releases that may respond besides the stable one.
func (s *shop) allow(releases ...string) {
	s.allowedMu.Lock()
	defer s.allowedMu.Unlock()
	s.allowed = append(releases, s.stable)
}

// reportFaults fails the test if a request has failed since the previous call.
func (s *shop) reportFaults() {
	results := s.load.Results()
	results[s.verified:].Verify(s.t)
	s.verified = len(results)
}

// findProcesses returns the PIDs of the shop's tasks by release.
func (s *shop) findProcesses() map[string][]int {
	processes, err := harness.Processes(s.Dir)
	harness.NoError(s.t, err)

	pids := map[string][]int{}
	for _, p := range processes {
		args := strings.Fields(p.Command)
		if len(args) == 3 && args[1] == s.id {
			pids[args[2]] = append(pids[args[2]], p.Pid)
		}
	}
	return pids
}

func (s *shop) awaitProcess(release string) {
	await(s.t, s.id+" runs "+release, func() (bool, string) {
		pids := s.findProcesses()
		return len(pids[release]) > 0, fmt.Sprint(pids)
	})
}

// awaitOnly waits until the shop has count processes, all of one release, and makes that release the stable one.
func (s *shop) awaitOnly(release string, count int) {
	await(s.t, fmt.Sprint(s.id, " runs only ", count, " processes of ", release), func() (bool, string) {
		pids := s.findProcesses()
		return len(pids) == 1 && len(pids[release]) == count, fmt.Sprint(pids)
	})
	s.stable = release
	s.allow()
}

// watchStable returns a function that fails the test if the processes of the stable release have changed.
func (s *shop) watchStable() (check func()) {
	before := s.findProcesses()[s.stable]
	return func() {
		s.t.Helper()
		after := s.findProcesses()
		if !slices.Equal(after[s.stable], before) {
			s.t.Fatalf("the processes of %s are %v, want %v for %s", s.id, after, before, s.stable)
		}
	}
}
