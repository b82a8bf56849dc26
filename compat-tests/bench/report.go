package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"
)

// measurement is the result for one goal.
type measurement struct {
	Name    string    `json:"name"`
	Verdict string    `json:"verdict"`
	Value   float64   `json:"value"` // the median of Rounds
	Unit    string    `json:"unit,omitempty"`
	Target  float64   `json:"target,omitempty"`
	Limit   float64   `json:"limit,omitempty"` // the worst value that is not a regression
	Rounds  []float64 `json:"rounds,omitempty"`
	Details string    `json:"details"` // the size that ran and the underlying figures, or the error
}

func formatQuantity(value float64, unit string) string {
	if unit == "" || unit[0] == '%' {
		return formatNumber(value) + unit
	}
	return formatNumber(value) + " " + unit
}

func median(v []float64) float64 { return quantile(v, 0.5) }

// quantile returns the q-quantile of v by nearest rank. The median of an even number of values is the mean of the two
// middle values.
func quantile(v []float64, q float64) float64 {
	if len(v) == 0 {
		return math.NaN()
	}
	s := slices.Sorted(slices.Values(v))
	if q == 0.5 && len(s)%2 == 0 {
		return (s[len(s)/2-1] + s[len(s)/2]) / 2
	}
	return s[min(int(q*float64(len(s))), len(s)-1)]
}

// ratios divides each value of one series by the value of another series in the same round.
func ratios(own, baseline []float64) []float64 {
	result := make([]float64, len(own))
	for round := range own {
		result[round] = own[round] / baseline[round]
	}
	return result
}

// slope returns the slope of the least-squares line through the points on logarithmic axes.
func slope(x, y []float64) float64 {
	var sx, sy, sxx, sxy float64
	for i := range x {
		a, b := math.Log(x[i]), math.Log(y[i])
		sx, sy, sxx, sxy = sx+a, sy+b, sxx+a*a, sxy+a*b
	}
	n := float64(len(x))
	return (n*sxy - sx*sy) / (n*sxx - sx*sx)
}

// report prints the measurements and writes the JSON lines.
type report struct {
	goals    map[string]goal        // by name
	recorded map[string]recordedRow // by name
	full     bool
	file     *os.File
	lines    *json.Encoder
	all      []measurement
	began    time.Time
}

func newReport(goals map[string]goal, full bool) (*report, error) {
	name := os.Getenv("BENCH_OUT")
	if name == "" {
		name = filepath.Join(os.TempDir(), "stadion-bench.jsonl")
	}
	switch currentEnvironment() {
	case kubernetesAPI:
		name += ".kubernetes"
	case kubernetesNode:
		name += ".kubernetes-node"
	}

	f, err := os.Create(name)
	if err != nil {
		return nil, err
	}
	r := &report{goals: goals, recorded: parseRecorded(performancePage), full: full, file: f, lines: json.NewEncoder(f), began: time.Now()}
	fmt.Printf("writing results to %s\n", name)
	return r, nil
}

// recordEnvironment prints and records the machine, disk, commit and settings of this run.
func (r *report) recordEnvironment() error {
	p, err := probeDisk()
	if err != nil {
		return err
	}
	c := struct {
		At       time.Time `json:"at"`
		CPU      string    `json:"cpu"`
		Cores    int       `json:"cores"`
		Load     string    `json:"load"`
		Go       string    `json:"go"`
		Commit   string    `json:"commit"`
		FsyncP50 float64   `json:"fsyncP50Ms"`
		FsyncP99 float64   `json:"fsyncP99Ms"`
		TxnOps   int       `json:"txnOps"`
		Full     bool      `json:"full"`
		Pinned   bool      `json:"pinned"`
		Command  []string  `json:"command"`
	}{
		time.Now(), cpuModel(), runtime.NumCPU(), loadAverage(), runtime.Version(), gitCommit(), p.p50, p.p99, txnOps(), r.full,
		os.Getenv("BENCH_PIN") != "", os.Args}
	fmt.Printf("%s, %d cores, load %s; %s; commit %s; fsync p50 %.2f ms, p99 %.2f ms; "+
		"%d operations per transaction; full sizes: %t; pinned: %t\n\n",
		c.CPU, c.Cores, c.Load, c.Go, c.Commit, c.FsyncP50, c.FsyncP99, c.TxnOps, c.Full, c.Pinned)
	fmt.Print("A growth is the exponent of a cost: 0 means that the cost is constant, and 1 that it is linear.\n\n")
	return r.lines.Encode(c)
}

// record prints the median of the rounds as the result of the named goal. The details must state the size that ran.
func (r *report) record(name, details string, rounds ...float64) {
	isInvalid := func(v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) }
	if len(rounds) == 0 || slices.ContainsFunc(rounds, isInvalid) {
		r.recordError(name, errors.New("the result is not a number: "+details))
		return
	}

	g, exists := r.goals[name]
	if !exists {
		panic("no suite lists the measurement " + name)
	}
	value, baseline := median(rounds), g.baseline(r.recorded[name], r.full)
	verdict := g.judge(value, baseline)
	r.write(measurement{Name: name, Verdict: verdict, Value: value, Unit: g.unit, Target: g.target, Limit: g.limit(baseline),
		Rounds: rounds, Details: details})

	if len(rounds) > 1 {
		details += fmt.Sprintf("; %d rounds from %s to %s", len(rounds), formatNumber(slices.Min(rounds)), formatNumber(slices.Max(rounds)))
	}
	fmt.Printf("%-7s %s: %s\n", verdict, name, g.describeResult(value, baseline))
	fmt.Printf("        %s\n        %s\n", g.description, details)
}

// recordMemory is like record for a difference of heaps. If the difference is not positive, noise has hidden the cost.
func (r *report) recordMemory(name, details string, kib float64) {
	if kib <= 0 {
		r.recordError(name, errors.New("the heap has not grown: "+details))
		return
	}
	r.record(name, details, kib)
}

// recordError prints why the named goal has no result.
func (r *report) recordError(name string, err error) {
	r.write(measurement{Name: name, Verdict: verdictError, Details: err.Error()})
	fmt.Printf("%-7s %s: %v\n", verdictError, name, err)
}

// skip prints why the settings of the run exclude the named goal, which is not an error.
func (r *report) skip(name, reason string) {
	r.write(measurement{Name: name, Verdict: verdictSkipped, Details: reason})
	fmt.Printf("%-7s %s: %s\n", verdictSkipped, name, reason)
}

// finishSuite records an error for each goal of a suite that has no result. The argument is the suite's error, or nil.
func (r *report) finishSuite(s suite, err error) {
	missing := slices.DeleteFunc(slices.Clone(s.goals), func(g goal) bool {
		return slices.ContainsFunc(r.all, func(m measurement) bool { return m.Name == g.name })
	})

	// An error after the last result must fail the run too.
	if err != nil && len(missing) == 0 {
		missing = s.goals[:1]
	}
	for _, g := range missing {
		r.recordError(g.name, cmp.Or(err, errors.New("the measurement has recorded no result")))
	}
}

func (r *report) write(m measurement) {
	r.all = append(r.all, m)
	if err := r.lines.Encode(m); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
	}
}

func formatNumber(v float64) string {
	switch a := math.Abs(v); {
	case a >= 1000:
		return fmt.Sprintf("%.0f", v)
	case a >= 10:
		return strings.TrimSuffix(fmt.Sprintf("%.1f", v), ".0")
	}
	return strings.TrimSuffix(fmt.Sprintf("%.2f", v), ".00")
}

// summarize prints the totals, and repeats each result that is not good. It returns an error that names the measurements that
// have no result or are clearly worse than their recorded results.
func (r *report) summarize() error {
	fmt.Printf("\n%d measurements in %.0f s; the load is now %s\n", len(r.all), time.Since(r.began).Seconds(), loadAverage())

	var failed []string
	for _, m := range r.all {
		if g := r.goals[m.Name]; m.Verdict == verdictMissed || m.Verdict == verdictFailed {
			fmt.Printf("%-7s %s: %s\n", m.Verdict, m.Name, g.describeResult(m.Value, g.baseline(r.recorded[m.Name], r.full)))
		}
		if m.Verdict == verdictFailed || m.Verdict == verdictError {
			failed = append(failed, m.Name)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("repeat the failed measurements with: make bench MEASURES=%q", strings.Join(failed, " "))
	}
	return nil
}

type diskProbe struct{ p50, p99 float64 } // milliseconds

// probeDisk times 8 KiB writes with fsync in the directory that will hold the databases.
func probeDisk() (diskProbe, error) {
	const writes = 200
	f, err := os.CreateTemp(os.Getenv("BENCH_DIR"), "stadion-bench-probe")
	if err != nil {
		return diskProbe{}, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	block := make([]byte, 8<<10)
	var took []float64
	for range writes {
		began := time.Now()
		if _, err := f.Write(block); err != nil {
			return diskProbe{}, err
		}
		if err := f.Sync(); err != nil {
			return diskProbe{}, err
		}
		took = append(took, time.Since(began).Seconds()*1000)
	}
	return diskProbe{median(took), quantile(took, 0.99)}, nil
}

func cpuModel() string {
	f, err := os.Open("/proc/cpuinfo")
	if err != nil {
		return runtime.GOARCH
	}
	defer f.Close()
	for s := bufio.NewScanner(f); s.Scan(); {
		if k, v, ok := strings.Cut(s.Text(), ":"); ok && strings.TrimSpace(k) == "model name" {
			return strings.TrimSpace(v)
		}
	}
	return runtime.GOARCH
}

func loadAverage() string {
	b, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "unknown"
	}
	return strings.Join(strings.Fields(string(b))[:1], " ")
}

func gitCommit() string {
	b, err := exec.Command("git", "describe", "--always", "--dirty").Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(b))
}
