package main

import (
	"bufio"
	"encoding/json"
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

// measurement is one row of the table. Value is compared with the targets Must and Moonshot. Smaller values are better
// unless AtLeast is set.
type measurement struct {
	ID          string  `json:"id"`
	Description string  `json:"description"`
	Unit        string  `json:"unit,omitempty"`
	Must        float64 `json:"must,omitempty"`
	Moonshot    float64 `json:"moonshot,omitempty"`
	AtLeast     bool    `json:"atLeast,omitempty"`
	Value       float64 `json:"value"`
	Low         float64 `json:"low,omitempty"`
	High        float64 `json:"high,omitempty"`
	Rounds      int     `json:"rounds,omitempty"`
	Size        string  `json:"size"` // the workload that was actually run
	Enforced    bool    `json:"judged"`
	Error       string  `json:"error,omitempty"`
}

// verdict compares the value with the targets. A measurement that is meaningful only at full size is not judged at
// smaller sizes.
func (m *measurement) verdict() string {
	meets := func(target float64) bool {
		if m.AtLeast {
			return m.Value >= target
		}
		return m.Value <= target
	}
	switch {
	case m.Error != "":
		return "error"
	case !m.Enforced:
		return "shown"
	case meets(m.Moonshot):
		return "moonshot"
	case meets(m.Must):
		return "ok"
	}
	return "MISSED"
}

// setFromRounds sets Value, Low and High to the median, minimum and maximum of the rounds.
func (m *measurement) setFromRounds(rounds []float64) {
	if len(rounds) == 0 {
		m.Error = "nothing measured"
		return
	}
	m.Value, m.Low, m.High, m.Rounds = median(rounds), slices.Min(rounds), slices.Max(rounds), len(rounds)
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

// report prints the table and writes the JSON lines.
type report struct {
	full  bool
	file  *os.File
	lines *json.Encoder
	all   []measurement
	began time.Time
}

func newReport(full bool) (*report, error) {
	name := os.Getenv("BENCH_OUT")
	if name == "" {
		name = filepath.Join(os.TempDir(), "stadion-bench.jsonl")
	}
	if os.Getenv("KUBERNETES_TESTS") != "" { // the Kubernetes part of make bench
		name += ".kubernetes"
	}
	if hasRealNode() {
		name += "-node"
	}
	f, err := os.Create(name)
	if err != nil {
		return nil, err
	}
	r := &report{full: full, file: f, lines: json.NewEncoder(f), began: time.Now()}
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
	return r.lines.Encode(c)
}

// add records measurements and prints them immediately.
func (r *report) add(list ...measurement) {
	for _, m := range list {
		if math.IsNaN(m.Value) || math.IsInf(m.Value, 0) {
			m.Value, m.Error = 0, "no number"
		}
		r.all = append(r.all, m)
		if err := r.lines.Encode(struct {
			measurement
			Verdict string `json:"verdict"`
		}{m, m.verdict()}); err != nil {
			fmt.Fprintln(os.Stderr, "bench:", err)
		}
		fmt.Fprintf(os.Stderr, "%6.0fs %s\n", time.Since(r.began).Seconds(), m.line())
	}
}

func (m *measurement) line() string {
	sign := "≤"
	if m.AtLeast {
		sign = "≥"
	}
	rounds := ""
	if m.Rounds > 1 {
		rounds = fmt.Sprintf("%s…%s, %d rounds; ", formatNumber(m.Low), formatNumber(m.High), m.Rounds)
	}
	text := rounds + m.Size
	if m.Error != "" {
		text = m.Error
	}
	must, moonshot := sign+formatNumber(m.Must), sign+formatNumber(m.Moonshot)
	if m.Must == 0 && !m.Enforced {
		must, moonshot = "", ""
	}
	return fmt.Sprintf("%-4s %-58s %9s %9s %10s %-8s %-8s %s", m.ID, m.Description, must, moonshot, formatNumber(m.Value), m.Unit,
		m.verdict(), text)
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

// printTable prints all measurements. It returns false if any of them failed or missed its required target.
func (r *report) printTable() bool {
	fmt.Printf("%-4s %-58s %9s %9s %10s %-8s %-8s %s\n", "id", "measure", "must", "moonshot", "measured", "unit",
		"verdict", "rounds; size")
	good := true
	for i := range r.all {
		fmt.Println(r.all[i].line())
		v := r.all[i].verdict()
		good = good && v != "MISSED" && v != "error"
	}
	fmt.Printf("\n%.0f s in all, load now %s; \"shown\": no target, or the target needs full size\n",
		time.Since(r.began).Seconds(), loadAverage())
	return good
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
