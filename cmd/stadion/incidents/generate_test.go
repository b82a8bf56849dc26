package incidents

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var (
	generated = flag.Uint64("generated", 100, "the number of generated incidents")
	first     = flag.Uint64("first", 0, "the number of the first generated incident")
)

// change is something that happens to a cluster or to an incident, whatever the row is.
type change string

// The values of change.
const (
	failover change = "failover"
	// reload also makes the simulated gateways count requests as HAProxy does, from the beginning of the play.
	reload         change = "reload of marathon-lb"
	release        change = "release"
	canary         change = "canary"
	waitingScaleUp change = "scale-up that must wait"
	drain          change = "drain"
	kill           change = "kill"
	silentGateway  change = "silent gateway"
	recovery       change = "recovery"
	departure      change = "the visitors leave"
	toErrors       change = "change to errors"
	toHangs        change = "change to hangs"
	toSlowness     change = "change to slow responses"
	toRejections   change = "change to 404"
)

// symptoms holds the fault after each change of the symptom.
var symptoms = map[change]Behavior{
	recovery:     {},
	toErrors:     outage,
	toHangs:      {Latency: forever},
	toSlowness:   {Latency: 4 * time.Second},
	toRejections: {FailPercent: 100, Status: http.StatusNotFound},
}

// The disturbances happen between these times from the start of the row.
const (
	earliestDisturbance = -time.Minute
	latestDisturbance   = 8 * time.Minute
)

type disturbance struct {
	change
	at time.Duration
}

// incident is a row with up to three disturbances.
type incident struct {
	row          Row
	site         Site
	seed         uint64
	disturbances []disturbance // sorted by time
}

func (in incident) String() string {
	parts := []string{in.row.Name + " on a " + in.site.Name + " site"}
	for _, d := range in.disturbances {
		parts = append(parts, fmt.Sprintf("%s at %v", d.change, d.at))
	}
	return strings.Join(parts, ", ")
}

func (in incident) has(changes ...change) bool {
	return slices.ContainsFunc(in.disturbances, func(d disturbance) bool { return slices.Contains(changes, d.change) })
}

// generate returns the incident with the given number.
func generate(number uint64) incident {
	random := rand.New(rand.NewPCG(number, *seed))

	// The visitors of an app that is being stopped show nothing, and a row that needs a whole day would take most of the time.
	rows := slices.DeleteFunc(slices.Clone(Table), func(r Row) bool { return r.Command == stopApp || r.Start > time.Hour })
	in := incident{row: rows[random.IntN(len(rows))], site: Busy, seed: random.Uint64()}
	in.row.Start = 2*time.Minute + time.Duration(random.IntN(60))*time.Second
	if !in.row.OnlyBusy && random.IntN(2) == 0 {
		in.site = Quiet
		in.row.Start += 4 * time.Minute
	}

	changes := possibleChanges(&in.row)
	for _, n := range random.Perm(len(changes))[:1+random.IntN(3)] {
		// A fault cannot change or drive visitors away before it has begun, and an app cannot change before it exists.
		from := earliestDisturbance
		_, changesSymptom := symptoms[changes[n]]
		needsApp := !slices.Contains([]change{failover, reload, silentGateway}, changes[n])
		if changesSymptom || changes[n] == departure || (in.row.Shop.IsNew && needsApp) {
			from = 0
		}

		at := from + time.Duration(random.Int64N(int64(latestDisturbance-from)))
		in.disturbances = append(in.disturbances, disturbance{changes[n], at.Round(time.Second)})
	}

	slices.SortFunc(in.disturbances, func(a, b disturbance) int { return cmp.Compare(a.at, b.at) })
	return in
}

// possibleChanges returns the disturbances for a row. Those that occur twice in the result can occur twice in an incident.
func possibleChanges(r *Row) []change {
	changes := []change{failover, failover, reload, reload, release, canary, waitingScaleUp, drain, kill, silentGateway}
	if r.IsHarmless() || r.Fault == (Behavior{}) {
		return changes
	}

	changes = append(changes, recovery)
	if r.HarmedPercent == 0 {
		return changes
	}

	// An app that has never served and then becomes slow is the harmless row always-slow.
	changes = append(changes, departure, toErrors, toHangs, toRejections)
	if !r.Shop.IsNew {
		changes = append(changes, toSlowness)
	}
	return changes
}

// TestGeneratedIncidents plays random rows with random disturbances, and reports each failure with its fewest disturbances.
func TestGeneratedIncidents(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates many hours; run it without -short")
	}

	for number := *first; number < *first+*generated; number++ {
		t.Run(fmt.Sprint(number), func(t *testing.T) {
			t.Parallel()

			in := generate(number)
			if findings := playInBubble(t, in); len(findings) > 0 {
				in, finding := shrink(t, in, findings[0])
				t.Errorf("%v\n%v", in, finding)
			}
		})
	}
}

func TestSeedReproducesIncident(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates many hours; run it without -short")
	}

	for number := *first; number < *first+*generated/10; number++ {
		var transcripts [2]string
		for n := range transcripts {
			synctest.Test(t, func(t *testing.T) { transcripts[n] = fmt.Sprint(playDisturbed(t, generate(number)).observations) })
		}
		if transcripts[0] != transcripts[1] {
			t.Errorf("the plays of the incident %d differ:\n%s\n%s", number, transcripts[0], transcripts[1])
		}
	}
}

func playInBubble(t *testing.T, in incident) (findings []Finding) {
	synctest.Test(t, func(t *testing.T) { findings = playDisturbed(t, in).findings })
	return findings
}

// shrink removes disturbances from an incident for as long as it violates the same rule.
func shrink(t *testing.T, in incident, finding Finding) (incident, Finding) {
	for n := range in.disturbances {
		shorter := in
		shorter.disturbances = slices.Delete(slices.Clone(in.disturbances), n, n+1)
		for _, f := range playInBubble(t, shorter) {
			if f.Rule == finding.Rule {
				return shrink(t, shorter, f)
			}
		}
	}
	return in, finding
}
