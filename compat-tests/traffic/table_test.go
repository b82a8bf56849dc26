package traffic

import (
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
)

var (
	isLong  = flag.Bool("traffic.long", false, "Run all rows at their full sizes, and enforce time limits")
	seed    = flag.Uint64("traffic.seed", 1, "Seed of the teams' random actions")
	zddPath = flag.String("traffic.zdd", "", "Path of marathon-lb's zdd.py, which then runs the blue/green deployment")

	marathonLBPath = flag.String("traffic.marathon-lb", "", "Absolute path of a checkout of marathon-lb, which enables its row")
)

// row is one test of the table.
type row struct {
	name string
	tier tier
	run  func(*site)
}

// tier says when a row runs.
type tier int

const (
	everyday tier = iota
	long          // only with -traffic.long
)

// table lists the clusters and their rows. A row needs a cluster of its own only if it would disturb other rows.
var table = []struct {
	name          string
	start         func(*testing.T) *cluster
	hasOwnNetwork bool
	rows          []row
}{
	{name: "cells", start: startSharedCluster, rows: cells(ways, everyday)},
	{name: "quiet", start: startSharedCluster, rows: cells([]way{quietWay}, long)},
	{name: "servers", start: startDevWithServicePorts, rows: realServerRows()},
	{name: "api", start: startSharedCluster, rows: []row{
		{"rolling-upgrade", everyday, upgradeWithinCapacity},
		{"canceled", everyday, cancelCrashingVersion},
		{"rollback-label", everyday, rollBackByLabel("failures=2", object{"cmd": "exit 7"}, followEvents)},
		// This version briefly looks fine while it is running, which must not stop an old instance (R7).
		{"rollback-without-check", long,
			rollBackByLabel("failures=6", object{"cmd": "sleep 0.05; exit 7", "healthChecks": []object{}}, poll)},
		{"rollback-deadline", long, rollBackByLabel("failures=0 timeout=3s", object{"cmd": "sleep 1000"}, poll)},
		{"forced-override", long, overrideUpgrade},
		{"readiness", everyday, awaitReadinessAcrossFailover},
		{"promotion", everyday, promoteAfterFailover},
		{"weights", everyday, changeWeightAcrossFailover},
		{"rename-traefik", long, rejectRename(traefikHost, traefikHost, renameInGroupFile)},
		{"rename-adds-host", long, rejectRename(haproxyHost, haproxyHosts, renameInGroupFile)},
		{"rename-adds-traefik-host", everyday, rejectRename(traefikHost, traefikHosts, renameInGroupFile)},
		{"rename-changes-labels", everyday, rejectRename(traefikHost, haproxyHost, renameInGroupFile)},
		{"rename-by-pruning", everyday, rejectRename(haproxyHost, haproxyHost, renameByPruning)},
	}},
	{name: "dev", start: startDev, rows: slices.Concat([]row{
		{"all-fail", everyday, rejectByResponses(version{Name: "new", ErrorPercent: 100})},
		{"aborts", long, rejectByResponses(version{Name: "new", Fault: testapp.Aborts})},
		{"stops-first", everyday, warnWithoutComparison},
		{"first-fails", long, deployFirstVersion(version{Name: "new", ErrorPercent: 100}, 1)},
		{"first-refuses", long, deployFirstVersion(version{Name: "new", Fault: testapp.Refuses}, 1)},
		{"first-hangs", long, deployHangingFirstVersion},
		{"first-cold", long, deployFirstVersion(version{Name: "new", Fault: testapp.ColdStart}, 0)},
		{"no-stable-version", long, rejectWithoutStableVersion},
		{"unprotected-canary", everyday, showErrorsOfUnprotectedCanary},
	},
		repeat(10, row{"background-errors", long, acceptDespiteErrors(5, "", browse)}),
		repeat(10, row{"cold-start", long, acceptDespiteErrors(1, testapp.ColdStart, browse)}),
		repeat(10, row{"outage", long, acceptDespiteErrors(1, "", browseDuringOutage)}),
	)},
	{name: "rate", start: startDev, rows: []row{{"fifth-fails", long, rejectNineOfTen(failsFifth, halveTraffic)}}},
	{name: "rate-quiet", start: startDev, rows: []row{{"pages-fail", long, rejectNineOfTen(failsPages, useQuietTraffic)}}},
	{name: "rate-hanging", start: startDev, rows: []row{{"hangs-later", long, rejectNineOfTen(hangsLater, halveTraffic)}}},
	{name: "teams", start: startTeamCluster, rows: []row{{"random-changes", long, makeRandomChanges}}},
	{name: "blue-green", start: startBlueGreenCluster, rows: []row{{"zdd", everyday, upgradeAndSwitchColors}}},
	{name: "traefik", start: startTraefikCluster, rows: []row{
		{"upgrade", everyday, upgradeBehindTraefik},
		{"failover", long, releaseAcrossFailover(useSlowTenth)},
	}},
	{name: "routes", start: startClusterWithServicePorts, rows: []row{
		{"udp", long, releaseAcrossFailover(useUDP)},
		{"templates", long, releaseAcrossFailover(useTemplates)},
	}},
	{name: "traefik2", start: startTraefik2Cluster, rows: []row{
		{"one-instance", everyday, releaseByPUT(1, "")},
		{"three-instances", everyday, releaseByPUT(3, "")},
		{"binds-late", long, releaseByPUT(3, testapp.BindsLate)},
		{"warms-up", long, releaseByPUT(3, testapp.WarmsUp)},
	}},
	{name: "marathon-lb", start: startQuietMarathonLBCluster, hasOwnNetwork: true, rows: []row{{"verdict", long, observeThroughMarathonLB}}},
	{name: "marathon-lb-hang", start: startAlertingMarathonLBCluster, hasOwnNetwork: true,
		rows: []row{{"hang", long, hangBehindMarathonLB}}},
	{name: "partitions", start: startLinkedCluster, hasOwnNetwork: true, rows: []row{{"failing-leaders", long, upgradeWhileLeadersFail}}},
	{name: "kubernetes", start: startKubernetesCluster, rows: slices.Concat(cells(ways[:1], long), []row{
		{"all-fail", long, rejectByResponses(version{Name: "new", ErrorPercent: 100})},
		{"outage", long, acceptDespiteErrors(0, "", browseDuringOutage)},
	})},
	{name: "kubernetes-rate", start: startKubernetesCluster, rows: []row{{"fifth-fails", long, rejectNineOfTen(failsFifth, halveTraffic)}}},
}

func TestMain(m *testing.M) {
	testapp.RunIfTask()

	// Each cluster already runs many rows at once. The command line overrides this default.
	if err := flag.Set("test.parallel", "3"); err != nil {
		panic(err)
	}
	harness.Main(m)
}

func TestReleases(t *testing.T) {
	for _, entry := range table {
		t.Run(entry.name, func(t *testing.T) {
			rows := slices.DeleteFunc(slices.Clone(entry.rows), func(r row) bool { return r.tier == long && !*isLong })
			if len(rows) == 0 {
				t.Skip("has no everyday rows; use -traffic.long")
			}

			t.Parallel()
			flags := []string{fmt.Sprint("-traffic.long=", *isLong), "-traffic.marathon-lb=" + *marathonLBPath}
			if entry.hasOwnNetwork && harness.RerunInOwnNetwork(t, flags...) {
				return
			}
			runRows(t, entry.start(t), rows)
		})
	}
}

// concurrentRows returns the number of active rows, which is low enough for a machine with two cores.
func (c *cluster) concurrentRows() int {
	// Starting a pod takes far more CPU time than starting a process.
	if c.isKubernetes {
		return 5
	}
	return 14
}

// runRows runs rows, which mostly wait, without regard to the flag -parallel. When each row has either finished or called
// awaitFailover, it kills the leader once for all of them.
func runRows(t *testing.T, c *cluster, rows []row) {
	var unfinished, active sync.WaitGroup
	var needsFailover atomic.Bool
	slots := make(chan struct{}, c.concurrentRows())
	failedOver := make(chan struct{})
	defer unfinished.Wait()
	defer close(failedOver)

	// Rows in lockstep would start dozens of processes at the same moment, which starves the gateway.
	pace := time.Tick(time.Second)
	for _, r := range rows {
		slots <- struct{}{}
		active.Add(1)
		freeSlot := sync.OnceFunc(func() {
			<-slots
			active.Done()
		})

		unfinished.Go(func() {
			defer freeSlot()
			t.Run(r.name, func(t *testing.T) {
				<-pace
				s := newSite(&session{cluster: c, t: t, user: "admin"}, "/"+r.name)
				s.awaitFailover = func() {
					needsFailover.Store(true)
					freeSlot()
					<-failedOver
				}
				t.Cleanup(s.delete)
				r.run(s)
			})
		})
	}

	active.Wait()
	if needsFailover.Load() {
		c.replaceLeader(t, (*harness.Process).Kill)
	}
}

// repeat returns numbered copies of a row whose outcome depends on chance.
func repeat(count int, r row) (rows []row) {
	for n := range count {
		rows = append(rows, row{fmt.Sprint(r.name, "-", n), r.tier, r.run})
	}
	return rows
}

// chooseSize returns full if -traffic.long is set, and small otherwise.
func chooseSize[T any](small, full T) T {
	if *isLong {
		return full
	}
	return small
}
