package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
)

// sizes holds the workload sizes of a run. The slices hold the steps of a growth measurement.
type sizes struct {
	rounds        int   // rounds of a comparison
	instances     int   // instances of a large launch
	agents        int   // simulated agents
	apps          []int // apps without instances
	appCount      int   // apps with instancesPerApp instances each
	estates       []int // apps of a company's estate; a measurement of one size uses the last value
	agentGateways int   // agents that follow the feed
	pending       []int // waiting apps
	unplaced      int   // instances that fit on no agent
	replaced      int   // instances of the large rolling restart
	checked       int   // instances with health checks
	officeApps    int   // apps of the larger estate in which all operations run
	seconds       int   // duration of a measurement of CPU use
	storedCounts  []int // stored instances; the failovers use the last value
	lostTasks     int   // tasks on lost agents
	deployments   int   // running deployments
	streams       int   // event streams
	versions      []int // versions of an app
	samples       int   // timed reads or updates per step
	changes       int   // status changes before each of two measurements of etcd
	jobs          int   // scheduled jobs
	takeoverApps  int   // apps that are taken over from Marathon
	racePods      int   // pods that are created by the server and by a minimal client
	pods          int   // pods of the large Kubernetes cluster, ten per node
}

func smallSizes() sizes {
	return sizes{rounds: 3, instances: 20_000, agents: 5000,
		apps: []int{10, 100, 1000}, appCount: 1000, agentGateways: 1000,
		pending: []int{1, 10, 100, 1000}, unplaced: 10_000, replaced: 10_000,
		checked: 10_000, officeApps: 3000, seconds: 5,
		storedCounts: []int{1000, 10_000, 50_000}, lostTasks: 10_000,
		deployments: 1000, streams: 1000, versions: []int{1, 10, 100, 1000}, samples: 40,
		changes: 150_000, jobs: 10_000, takeoverApps: 500, racePods: 1000, pods: 5000,
		estates: []int{100, 1000}}
}

func fullSizes() sizes {
	return sizes{rounds: 7, instances: 100_000, agents: 5000,
		apps: []int{10, 100, 1000, 10_000}, appCount: 10_000, agentGateways: 1000,
		pending: []int{1, 10, 100, 1000, 10_000}, unplaced: 10_000,
		replaced: 10_000, checked: 10_000, officeApps: 10_000, seconds: 20,
		storedCounts: []int{1000, 10_000, 100_000}, lostTasks: 10_000,
		deployments: 1000, streams: 1000, versions: []int{1, 10, 100, 1000}, samples: 120,
		changes: 500_000, jobs: 100_000, takeoverApps: 5000, racePods: 3000, pods: 50_000,
		estates: []int{100, 1000, 5000}}
}

// selectSizes returns the small or the full sizes, with the changes that the environment variables request.
func selectSizes(isFull bool) sizes {
	s := smallSizes()
	if isFull {
		s = fullSizes()
	}

	if n, err := strconv.Atoi(os.Getenv("BENCH_ROUNDS")); err == nil {
		s.rounds = n
	}
	if n, err := strconv.Atoi(os.Getenv("BENCH_APPS")); err == nil {
		s.officeApps = n
	}
	if n, err := strconv.Atoi(os.Getenv("BENCH_AGENTS")); err == nil {
		s.agentGateways = n
	}
	if n, err := strconv.Atoi(os.Getenv("BENCH_INSTANCES")); err == nil {
		s.instances, s.pods = n, n
		s.storedCounts = []int{n / 10, n / 2, n}
	}
	return s
}

// bench is one benchmark run.
type bench struct {
	sizes
	*report
}

func main() {
	var err error
	switch {
	case len(os.Args) == 3 && os.Args[1] == "-etcd":
		err = runEtcd(os.Args[2])
	case len(os.Args) == 4 && os.Args[1] == noopMode:
		err = runNoop(os.Args[2], os.Args[3])
	case len(os.Args) == 2 && os.Args[1] == echoMode:
		err = runEcho()
	case len(os.Args) == 4 && os.Args[1] == pollMode:
		err = runPoller(os.Args[2], os.Args[3])
	case len(os.Args) > 3 && os.Args[1] == bareProxyMode:
		err = runBareProxy(os.Args[2], os.Args[3:])
	default:
		err = runSuites(os.Args[1:])
	}

	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// runSuites runs the suites that contain the named measurements, or all suites if there are no names. It skips the suites
// that need another environment. It returns an error if a measurement has no result or is a regression.
func runSuites(names []string) error {
	goals := goalsByName()
	for _, name := range names {
		if _, exists := goals[name]; !exists {
			return fmt.Errorf("unknown measurement %q; compat-tests/bench/performance.md lists the names", name)
		}
	}

	isFull := os.Getenv("BENCH") == "full"
	report, err := newReport(goals, isFull)
	if err != nil {
		return err
	}
	defer report.file.Close()
	if err := report.recordEnvironment(); err != nil {
		return err
	}

	b := &bench{sizes: selectSizes(isFull), report: report}
	isSelected := func(g goal) bool { return len(names) == 0 || slices.Contains(names, g.name) }
	for _, s := range suites {
		if s.needs != currentEnvironment() || !slices.ContainsFunc(s.goals, isSelected) {
			continue
		}

		b.runSuite(s)
	}
	return report.summarize()
}

func (b *bench) runSuite(s suite) { b.finishSuite(s, s.run(b)) }

func goalsByName() map[string]goal {
	goals := make(map[string]goal)
	for _, s := range suites {
		for _, g := range s.goals {
			goals[g.name] = g
		}
	}
	return goals
}

// currentEnvironment returns the environment that .ci/kubernetes has started, if any.
func currentEnvironment() environment {
	switch {
	case os.Getenv("KUBERNETES_TESTS") == "":
		return local
	case os.Getenv("KUBERNETES_PARTS") == "api":
		return kubernetesAPI
	}
	return kubernetesNode
}
