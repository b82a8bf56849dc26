package impatient

import (
	"encoding/json"
	"flag"
	"os"
	"sync"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const recordingFile = "marathon-1.11.json"

var (
	marathonProgram = flag.String("impatient.marathon", "", "Program that starts a real Marathon, for the takeover and for TestRecord")
	skipsRemedy     = flag.Bool("impatient.no_remedy", false, "Keep the default kill delay for the scripts that are known to fail with it")
)

func TestMain(m *testing.M) { harness.Main(m) }

// result describes how a script has ended.
type result struct {
	Responses string `json:"responses"`         // the method and status of each change
	Failure   string `json:"failure,omitempty"` // why the script stopped early
	App       string `json:"app"`               // the app and its tasks after the last deployment
}

// A situation starts a scheduler, and calls deploy to create the apps. The scripts begin as soon as it returns.
type situation func(c *cluster, deploy func())

func TestScriptsEndAsWithMarathon(t *testing.T) {
	compareWithMarathon(t, map[string]situation{"steady": steadyState, "failover": afterFailover, "takeover": afterTakeover})
}

func TestScriptsEndAsWithMarathonBesideGateway_Slow(t *testing.T) {
	compareWithMarathon(t, map[string]situation{"gateway": besideGateway})
}

// compareWithMarathon runs all scripts in each of the named situations.
func compareWithMarathon(t *testing.T, situations map[string]situation) {
	data, err := os.ReadFile(recordingFile)
	harness.NoError(t, err)

	var recorded map[string]result
	harness.NoError(t, json.Unmarshal(data, &recorded))

	compare := func(t *testing.T, s script, got result) {
		if want := recorded[s.name]; got != want {
			t.Errorf("the script ended differently\nStadion:  %+v\nMarathon: %+v", got, want)
		}
	}

	// The scripts mostly wait, so they all run at once. t.Parallel would allow only one for each core.
	var running sync.WaitGroup
	for name, prepare := range situations {
		for stopTime := range scriptsByStopTime {
			running.Go(func() {
				t.Run(name+"_"+stopTime.String(), func(t *testing.T) { runScripts(t, stopTime, prepare, compare) })
			})
		}
	}
	running.Wait()
}

func TestRecord(t *testing.T) {
	if *marathonProgram == "" {
		t.Skip("needs a real Marathon; set -impatient.marathon")
	}

	var mu sync.Mutex
	recorded := map[string]result{}
	record := func(t *testing.T, s script, got result) {
		if got.Failure != "" {
			t.Errorf("the script does not work with Marathon: %+v", got)
		}

		mu.Lock()
		defer mu.Unlock()
		recorded[s.name] = got
	}

	for stopTime := range scriptsByStopTime {
		t.Run(stopTime.String(), func(t *testing.T) { runScripts(t, stopTime, onMarathon, record) })
	}

	data, err := json.MarshalIndent(recorded, "", "  ")
	harness.NoError(t, err)
	harness.NoError(t, os.WriteFile(recordingFile, append(data, '\n'), 0o644))
}

// runScripts runs the scripts for one stop time in a new cluster, and passes each result to report.
func runScripts(t *testing.T, stopTime time.Duration, prepare situation, report func(*testing.T, script, result)) {
	scripts := scriptsByStopTime[stopTime]
	c := startCluster(t, stopTime, scripts)
	prepare(c, func() { c.deploy(scripts) })

	// The scripts begin one after another to spread the load, but well within the time that a new leader gives to load balancers.
	gap := 150 * time.Millisecond
	if c.isMarathon {
		gap = 2 * time.Second
	}

	var running sync.WaitGroup
	for _, s := range scripts {
		running.Go(func() {
			t.Run(s.name, func(t *testing.T) { report(t, s, newClient(t, c, s).run()) })
		})
		time.Sleep(gap)
	}
	running.Wait()
}
