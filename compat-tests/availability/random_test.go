package availability

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/client"
)

func TestRandomReleasesCostNoRequest(t *testing.T) {
	t.Logf("-availability.seed %d", *seed)
	random := rand.New(rand.NewPCG(*seed, 0))
	c := startCluster(t)
	teams := []*team{startTeam(t, c, "red", random.Uint64()), startTeam(t, c, "blue", random.Uint64())}
	names := slices.Sorted(maps.Keys(actions))
	random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	rounds := slices.Collect(slices.Chunk(names, len(teams)))
	restoreRound := random.IntN(len(rounds))
	for n, round := range rounds {
		runRound(t, random, teams, round)
		if n == restoreRound && !t.Failed() {
			t.Run("restore", func(t *testing.T) { restoreAfterTaskRestart(t, teams) })
		}
		if t.Failed() {
			return
		}
	}
	for _, m := range teams {
		for _, s := range m.sites {
			requests, _ := s.count("")
			t.Logf("%s: %d releases and %d requests", s.id, s.releases, requests)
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
			slices.Reverse(m.sites[:])
		}
		group.Go(func() { t.Run(m.name+" "+name, func(t *testing.T) { m.verify(t, actions[name]) }) })
	}
	fault := []string{"", "stop", "crash"}[random.IntN(3)]
	delay := random.IntN(8)
	if fault != "" {
		t.Run(fmt.Sprintf("%s of the leader after %d s", fault, delay), func(t *testing.T) {
			teams[0].sites[0].observe(t, delay)
			teams[0].replaceLeader(t, fault == "crash")
		})
	}
}

// restoreAfterTaskRestart restores a backup that lacks one of the running tasks.
func restoreAfterTaskRestart(t *testing.T, teams []*team) {
	first := teams[0]
	backup := first.call(t, "admin", "POST", "/v2/backup", nil)
	first.killTask(t)
	admin := harness.NewAPI(t, userURL(first.leader, "admin")).Client()
	_, err := admin.Restore(t.Context(), []byte(backup), client.RestoreOptions{})
	must(t, err)
	first.sites[0].observe(t, 5)
	for _, m := range teams {
		m.verify(t, (*team).awaitDeployments)
	}
}
