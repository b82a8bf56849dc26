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

	// Crashes that begin a few minutes after a release cannot be told from a fault of that release.
	if in.row.crashes() {
		in.row.Start += 12 * time.Minute
	}

	changes := possibleChanges(&in.row)
	for _, n := range random.Perm(len(changes))[:1+random.IntN(3)] {
		// A fault cannot change before it has begun, and an app cannot change before it exists.
		from := earliestDisturbance
		_, changesSymptom := symptoms[changes[n]]
		if changesSymptom || (in.row.Shop.IsNew && !slices.Contains([]change{failover, reload, silentGateway}, changes[n])) {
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
	changes = append(changes, toErrors, toHangs, toRejections)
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

// TestDisturbedIncidents plays combinations that the product has failed before.
func TestDisturbedIncidents(t *testing.T) {
	for name, disturbances := range map[string][]disturbance{
		"all-hang":          {{reload, 2 * minute}, {failover, 3 * minute}, {reload, 7 * minute}},
		"all-slow":          {{failover, 7 * minute}},
		"all-404":           {{failover, 2 * minute}, {toSlowness, 6 * minute}},
		"all-fail":          {{toHangs, 2 * minute}, {toRejections, 4 * minute}, {recovery, 8 * minute}},
		"one-slow-instance": {{failover, 3 * minute}, {waitingScaleUp, 4 * minute}},
		"one-bad-instance":  {{toRejections, 2 * minute}, {failover, 7 * minute}},
		"all-gateways-die":  {{failover, 2 * minute}},
		"long-polls-begin":  {{release, 5 * minute}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			for _, f := range playInBubble(t, incident{row: findRow(name, 3*minute), site: Busy, disturbances: disturbances}) {
				t.Error(f)
			}
		})
	}
}

// TestReplayedIncidents plays generated incidents whose failure has depended on their exact times and visitors. They are written out,
// because each new row or disturbance changes the incident that a number generates.
func TestReplayedIncidents(t *testing.T) {
	const s = time.Second
	for name, in := range map[string]incident{
		"requests in progress are no recovery": {findRow("release-during-incident", 126*s), Busy, 8146813990108970236,
			[]disturbance{{reload, 357 * s}, {failover, 423 * s}, {toSlowness, 444 * s}}},
		"lucky peers blame no instance": {findRow("all-fail-20-percent", 178*s), Busy, 18106716707140957877,
			[]disturbance{{waitingScaleUp, 148 * s}, {canary, 329 * s}, {failover, 479 * s}}},
		"the end of crashes blames no agent": {findRow("only-instance-crashes", 1110*s), Quiet, 16239213059213510927,
			[]disturbance{{reload, -37 * s}, {recovery, 380 * s}}},
		"a peer without responses blames no instance": {findRow("all-slow", 164*s), Busy, 1458150876391566694,
			[]disturbance{{waitingScaleUp, 416 * s}, {toHangs, 419 * s}, {reload, 452 * s}}},
		"requests in progress hide no slow instance": {findRow("one-slow-instance", 370*s), Quiet, 12070560132889681345,
			[]disturbance{{reload, 18 * s}}},
		"a suspension precedes a waiting instance": {findRow("database-suspended-too-late", 142*s), Busy, 1787009856745440952,
			[]disturbance{{waitingScaleUp, 76 * s}, {recovery, 149 * s}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			for _, f := range playInBubble(t, in) {
				t.Error(f)
			}
		})
	}
}

// findRow returns the row of the table with the given name, and sets its start.
func findRow(name string, start time.Duration) Row {
	row := Table[slices.IndexFunc(Table, func(r Row) bool { return r.Name == name })]
	row.Start = start
	return row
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
