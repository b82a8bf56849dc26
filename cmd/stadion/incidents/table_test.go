package incidents

import (
	"flag"
	"net/http"
	"os"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"
)

var (
	transcript = flag.Bool("transcript", false, "log every command and message")
	crowded    = flag.Bool("crowded", false, "also play the rows with a crowded site")
	seed       = flag.Uint64("seed", 0, "select other random visitors, failures and incidents")
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400)

	// The command line and the webhooks copy or use this transport. Simulated time stands still while a goroutine reads a socket.
	// Clients have stored the default transport already, so it is changed in place.
	*http.DefaultTransport.(*http.Transport) = http.Transport{DialTLSContext: dialInMemory, DisableKeepAlives: true}

	// The commands must not read the contexts of the user who runs the test.
	_ = os.Setenv("STADION_CONFIG", os.DevNull)

	// The transcripts show times in the local zone.
	time.Local = time.UTC
	m.Run()
}

// TestTable plays every row with each site in simulated time.
func TestTable(t *testing.T) {
	sites := []Site{Quiet, Busy}
	if *crowded {
		sites = append(sites, Crowded)
	}

	for _, row := range Table {
		for _, site := range sites {
			if row.OnlyBusy && site != Busy {
				continue
			}

			t.Run(row.Name+"/"+site.Name, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					options := Options{Site: site, Seed: *seed, LogsTranscript: *transcript}
					for _, f := range Play(t, newSimulation(t, &row), &row, options) {
						t.Error(f)
					}
				})
			})
		}
	}
}

func TestTableIsComplete(t *testing.T) {
	var incidents, harmless, onBinary int
	for _, row := range Table {
		if row.OnBinary {
			onBinary++
		}
		if row.IsHarmless() {
			harmless++
			continue
		}

		incidents++
		if row.Source == "" {
			t.Errorf("the incident %s has no source", row.Name)
		}
	}

	if incidents < 20 || harmless < 12 || 3*onBinary < len(Table) {
		t.Errorf("the table has %d incidents and %d harmless rows, and plays %d on the binary; want at least 20, 12 and a third",
			incidents, harmless, onBinary)
	}
}
