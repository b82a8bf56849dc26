package incidents

import (
	"slices"
	"testing"
	"time"
)

// TestDisturbedIncidents plays combinations that the product has failed before.
func TestDisturbedIncidents(t *testing.T) {
	for name, disturbances := range map[string][]disturbance{
		"all-hang":            {{reload, 2 * minute}, {failover, 3 * minute}, {reload, 7 * minute}},
		"all-slow":            {{failover, 7 * minute}},
		"all-404":             {{failover, 2 * minute}, {toSlowness, 6 * minute}},
		"all-fail":            {{toHangs, 2 * minute}, {toRejections, 4 * minute}, {recovery, 8 * minute}},
		"one-slow-instance":   {{failover, 3 * minute}, {waitingScaleUp, 4 * minute}},
		"one-bad-instance":    {{toRejections, 2 * minute}, {failover, 7 * minute}},
		"all-fail-20-percent": {{departure, 150 * time.Second}},
		"one-instance-hangs":  {{departure, 3 * minute}, {failover, 6 * minute}},
		"all-gateways-die":    {{failover, 2 * minute}},
		"long-polls-begin":    {{release, 5 * minute}},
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
		"a new version must serve before it counts as a fix": {findRow("bad-first-deployment", 360*s),
			Quiet, 15168142818113463411, []disturbance{{drain, 136 * s}, {toHangs, 300 * s}, {release, 368 * s}}},
		"a hang that turns into slowness alerts": {findRow("one-instance-hangs", 169*s),
			Busy, 16272809849481984373, []disturbance{{toSlowness, 100 * s}, {kill, 353 * s}, {failover, 396 * s}}},
		"a later good run blames no agent": {findRow("only-instance-crashes", 129*s),
			Busy, 13476878734712431500, []disturbance{{recovery, 338 * s}}},
		"a silent gateway makes long polls no shift": {findRow("long-polls-begin", 372*s),
			Quiet, 17644040324652968086, []disturbance{{silentGateway, 167 * s}}},
		"a late maintenance page is a response": {findRow("maintenance-page", 172*s),
			Busy, 5079268147575708323, []disturbance{{reload, 20 * s}, {canary, 279 * s}}},
		"a new symptom of a newer version stays reported": {findRow("all-fail-5-percent", 175*s),
			Busy, 1401522723070193069, []disturbance{{release, 47 * s}, {toRejections, 465 * s}}},
		"a release between two waves is no recovery": {findRow("intermittent-bursts", 168*s),
			Busy, 2096335768022844332, []disturbance{{release, 365 * s}}},
		"a few errors in a row are no outage": {findRow("failover-during-incident", 365*s),
			Quiet, 18366881479119645131, []disturbance{{silentGateway, 417 * s}, {kill, 426 * s}}},
		"the first error after a failover is no outage": {findRow("release-during-incident", 392*s),
			Quiet, 18437713588647877674, []disturbance{{failover, 285 * s}, {silentGateway, 477 * s}}},
		"a leak after a release blames no release": {findRow("memory-leak", 165*s),
			Busy, 16943542947605994223, []disturbance{{failover, 354 * s}}},
		"a scale-up hides no crashes": {findRow("only-instance-crashes", 120*s),
			Busy, 8437936831302315320, []disturbance{{waitingScaleUp, 398 * s}}},
		"three abandoned requests roll no canary back": {findRow("visitors-leave", 416*s),
			Quiet, 2314038470134164359, []disturbance{{failover, 143 * s}, {failover, 160 * s}, {canary, 336 * s}}},
		"a burst during a release is harmless": {findRow("burst-of-ten-seconds", 135*s),
			Busy, 43215549736619415, []disturbance{{release, -s}, {reload, 236 * s}, {kill, 367 * s}}},
		"the first crash of a leak blames no agent": {findRow("memory-leak", 385*s),
			Quiet, 675039052803111386, []disturbance{{release, -13 * s}, {reload, 405 * s}, {recovery, 426 * s}}},
		"an app that has never served does not recover by hanging": {findRow("bad-first-deployment-awaited-later", 408*s),
			Quiet, 156867401004287285, []disturbance{{drain, 358 * s}, {toRejections, 440 * s}, {toHangs, 459 * s}}},
		"an app that has never served does not recover by rejecting": {findRow("bad-first-deployment-awaited-later", 161*s),
			Busy, 8598581738439062133, []disturbance{{canary, 202 * s}, {toRejections, 241 * s}, {reload, 418 * s}}},
		"the last instance to recover is not named": {findRow("all-fail-5-percent", 400*s),
			Quiet, 15850856866679996352, []disturbance{{toHangs, 201 * s}, {silentGateway, 235 * s}, {recovery, 394 * s}}},
		"the only canary is not singled out": {findRow("usual-errors-grow", 165*s),
			Busy, 10239370793121026546, []disturbance{{canary, 135 * s}, {toHangs, 174 * s}, {failover, 227 * s}}},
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
