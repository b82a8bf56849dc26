package incidents

import (
	"flag"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"stadion/cmd/stadion/incidents"
	"stadion/compat-tests/harness"
)

var (
	long       = flag.Bool("incidents.long", false, "play the incidents, which takes about ten minutes")
	transcript = flag.Bool("incidents.transcript", false, "log every command and message")
)

func TestMain(m *testing.M) {
	if file := os.Getenv(scriptVariable); file != "" {
		runApp(file)
	}
	harness.Main(m)
}

// TestTable plays all rows at the same time. They share a cluster, except for those that would disturb the others.
func TestTable(t *testing.T) {
	if !*long {
		t.Skip("needs -incidents.long")
	}

	rows := slices.DeleteFunc(slices.Clone(incidents.Table), func(r incidents.Row) bool { return !r.OnBinary })
	shared := startWorld(t, slices.DeleteFunc(slices.Clone(rows), func(r incidents.Row) bool { return r.AffectsCluster() }))

	// The flag -parallel must not limit these tests, because they mostly wait.
	var running sync.WaitGroup
	defer running.Wait()
	for _, row := range rows {
		running.Go(func() {
			t.Run(row.Name, func(t *testing.T) {
				// A harmless row is watched for as long as an alert would need.
				o := incidents.Options{Site: incidents.Busy, MaxStart: 2 * time.Minute, HarmlessWatch: 6 * time.Minute,
					EndsWithAlert: true, IsShared: !row.AffectsCluster(), LogsTranscript: *transcript}
				w := shared
				if !o.IsShared {
					w = startWorld(t, []incidents.Row{row})
				}

				for _, f := range incidents.Play(t, w, &row, o) {
					t.Error(f)
				}
			})
		})
	}
}
