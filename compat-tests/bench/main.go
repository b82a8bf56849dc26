package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
)

// sizes holds the workload sizes of a run. The targets are defined for the full sizes.
type sizes struct {
	rounds         int   // rounds of the launch comparison
	instances      int   // instances in the launch comparison
	agents         int   // agents in all measurements except PG5
	instanceCounts []int // instances in PG1
	apps           []int // apps in PG2, PG3 and P12
	appCount       int   // apps in P3, with ten instances each
	agentCounts    []int // agents in PG5
	pending        []int // waiting apps in PG6
	unplaced       int   // unplaceable instances in P31
	replaced       int   // instances restarted in P8
	checked        int   // instances with health checks in H1
	posts          int   // POSTs per side in P11 and per data point in PG3
	seconds        int   // duration of P30 and P31
	storedCounts   []int // instances in PG7; the last value also applies to P10, P23, P24, P27 and P28
	groupApps      int   // apps in P13
	lostTasks      int   // lost tasks in P29
	deployments    int   // deployments in P17
	streamCounts   []int // streams in PG10; the last value also applies to P19
	versions       []int // app versions in PG8
	samples        int   // reads or writes of each kind per data point in P17, PG4, PG8 and PG9
	persisted      int   // instances in P9
	changes        int   // status changes in P14
	storm          int   // tasks in P32
	startDelay     int   // seconds from launch to STARTING in P32; all launches must fit into this time
	naiveInstances int   // instances in P4
	jobs           int
	racePods       int // pods in PK1
	pods           int // pods in PK2 to PK4, ten per node
}

func smallSizes() sizes {
	return sizes{rounds: 3, instances: 20_000, agents: 5000, instanceCounts: []int{1000, 4000, 16_000},
		apps: []int{10, 100, 1000}, appCount: 1000,
		agentCounts: []int{10, 100, 1000}, pending: []int{1, 10, 100, 1000}, unplaced: 10_000, replaced: 10_000,
		checked: 10_000, posts: 60, seconds: 5,
		storedCounts: []int{1000, 10_000, 50_000}, groupApps: 2000, lostTasks: 10_000,
		deployments: 1000, streamCounts: []int{1, 10, 100, 1000}, versions: []int{1, 10, 100, 1000}, samples: 40,
		persisted: 20_000, changes: 150_000, storm: 10_000, startDelay: 10, naiveInstances: 500, jobs: 10_000,
		racePods: 1000, pods: 5000}
}

func fullSizes() sizes {
	return sizes{rounds: 7, instances: 100_000, agents: 5000, instanceCounts: []int{1000, 10_000, 100_000},
		apps: []int{10, 100, 1000, 10_000}, appCount: 10_000,
		agentCounts: []int{10, 100, 1000, 10_000}, pending: []int{1, 10, 100, 1000, 10_000}, unplaced: 10_000,
		replaced: 10_000, checked: 10_000, posts: 200, seconds: 20,
		storedCounts: []int{1000, 10_000, 100_000, 1_000_000}, groupApps: 10_000, lostTasks: 10_000,
		deployments: 1000, streamCounts: []int{1, 10, 100, 1000}, versions: []int{1, 10, 100, 1000}, samples: 120,
		persisted: 100_000, changes: 1_000_000, storm: 100_000, startDelay: 60, naiveInstances: 2000, jobs: 100_000,
		racePods: 3000, pods: 50_000}
}

// bench is one benchmark run.
type bench struct {
	sizes
	*report
	only []string
}

// suite is a group of measurements that share their setup.
type suite struct {
	ids []string
	run func() error
}

func main() {
	var err error
	passed := true
	switch {
	case len(os.Args) == 3 && os.Args[1] == "-etcd":
		err = runEtcd(os.Args[2])
	case len(os.Args) == 4 && (os.Args[1] == plainMode || os.Args[1] == pipelinedMode || os.Args[1] == stormMode):
		err = runNoop(os.Args[1], os.Args[2], os.Args[3])
	case len(os.Args) == 5 && os.Args[1] == naiveMode:
		err = runNaive(os.Args[2], os.Args[3], os.Args[4])
	case len(os.Args) == 3 && os.Args[1] == relayMode:
		err = runRelay(os.Args[2])
	default:
		passed, err = runAll(os.Args[1:])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
	}
	if err != nil || !passed {
		os.Exit(1)
	}
}

func runAll(only []string) (passed bool, err error) {
	b := &bench{sizes: smallSizes(), only: only}
	isFull := os.Getenv("BENCH") == "full"
	if isFull {
		b.sizes = fullSizes()
	}
	if n, err := strconv.Atoi(os.Getenv("BENCH_ROUNDS")); err == nil {
		b.rounds = n
	}
	if n, err := strconv.Atoi(os.Getenv("BENCH_INSTANCES")); err == nil {
		b.instances, b.pods = n, n
		b.storedCounts = []int{1000, n / 10, n}
	}
	if b.report, err = newReport(isFull); err != nil {
		return false, err
	}
	defer b.file.Close()
	if err := b.recordEnvironment(); err != nil {
		return false, err
	}
	for _, p := range b.suites() {
		if len(only) > 0 && !slices.ContainsFunc(p.ids, func(id string) bool { return slices.Contains(only, id) }) {
			continue
		}
		if err := p.run(); err != nil {
			for _, id := range p.ids {
				if !slices.ContainsFunc(b.all, func(m measurement) bool { return m.ID == id }) {
					b.add(measurement{ID: id, Description: "not measured", Error: err.Error()})
				}
			}
		}
	}
	return b.printTable(), nil
}

// hasRealNode reports whether the benchmark runs next to a complete Kubernetes cluster.
func hasRealNode() bool {
	return os.Getenv("KUBERNETES_TESTS") != "" && os.Getenv("KUBERNETES_PARTS") != "api"
}

func (b *bench) suites() []suite {
	if hasRealNode() {
		return []suite{{[]string{"PK5", "PK6", "PK7"}, b.compareWithDeployment}}
	}
	if os.Getenv("KUBERNETES_TESTS") != "" { // an API server is running and would disturb the other measurements
		return []suite{{[]string{"PK1"}, b.measurePodCreation}, {[]string{"PK2", "PK3", "PK4"}, b.largeCluster}}
	}
	return []suite{
		{[]string{"P1", "P1w", "P2", "P5", "P7", "P21", "P30"}, b.measureLaunch},
		{[]string{"PG1"}, b.growthOfLaunch},
		{[]string{"P6", "P16"}, b.measureDuringLaunch},
		{[]string{"P3"}, b.manyApps},
		{[]string{"P8"}, b.measureRollingRestart},
		{[]string{"P8w"}, b.measureWaves},
		{[]string{"H1"}, b.measureHealthChecks},
		{[]string{"P11", "P12", "P15", "P18", "PG2", "PG3"}, b.measurePosts},
		{[]string{"P11f"}, b.measurePostBaseline},
		{[]string{"P22"}, b.measureMemory},
		{[]string{"P31"}, b.measureUnplaceable},
		{[]string{"PG5"}, b.growthOfAgents},
		{[]string{"PG6"}, b.growthOfPending},
		{[]string{"P10", "P23", "P24", "P27", "P28", "PG7"}, b.measureStoredState},
		{[]string{"P33"}, b.measureAgedFailover},
		{[]string{"P13"}, b.measureLargestValue},
		{[]string{"P29"}, b.measureAgentLoss},
		{[]string{"P17"}, b.deploymentsAndQueue},
		{[]string{"P19", "PG10"}, b.measureStreams},
		{[]string{"P20"}, b.deploymentEvents},
		{[]string{"PG4"}, b.growthOfList},
		{[]string{"PG8"}, b.growthOfVersions},
		{[]string{"PG9"}, b.growthOfGroups},
		{[]string{"P9"}, b.measurePersistence},
		{[]string{"P14"}, b.measureEtcdGrowth},
		{[]string{"P32"}, b.updateStorm},
		{[]string{"P4"}, b.compareWithNaive},
		{[]string{"A3", "A7", "A9", "A10"}, b.manyJobs},
		{[]string{"A4"}, b.measureProcessBurst},
		{[]string{"PX1", "PX2", "PX3", "PX6", "PX7"}, b.compareProxies},
		{[]string{"PX4", "PX5"}, b.measureGatewayTable},
		{[]string{"PX8", "PX9"}, b.measureGatewayFollowing},
	}
}
