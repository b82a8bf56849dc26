package soak

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	samplesPerRun = 300
	fastest       = 500 * time.Millisecond
	judgedFrom    = 10 * time.Minute // shorter runs are not checked
	judgedTerm    = 30               // minimum number of samples for a leader's term to be checked
	mib           = 1 << 20
)

// curve is one monitored value. share and amount give the relative and the absolute margin by which the last third may
// exceed the middle third. A leader's values are checked per term, because each new leader starts small, which would
// hide the growth.
type curve struct {
	name, unit    string
	share, amount float64
	leader        bool
}

var curves = []curve{
	{"RSS of the leader", "MiB", 0.15, 8, true},
	{"RSS of the standby", "MiB", 0.15, 8, false},
	{"goroutines of the leader", "", 0.1, 20, true},
	{"open files of the leader", "", 0.1, 10, true},
	{"open files of the standby", "", 0.1, 10, false},
	{"size of etcd", "MiB", 0.25, 8, false},
	{"keys in etcd", "", 0.1, 50, false},
	{"changes per second", "", math.Inf(1), 0, false},
}

// sample has one value per curve. A value is NaN if it was unavailable, for example during a leader change.
type sample struct {
	at     time.Duration
	leader int // PID of the leader, or 0 if there is none
	values []float64
}

type sampler struct {
	w       *world
	began   time.Time
	samples []sample
	changes int64
}

// run takes samples until ctx is done.
func (s *sampler) run(ctx context.Context) {
	last := time.Now()
	s.w.every(ctx, max(*duration/samplesPerRun, fastest), func(int) {
		values := slices.Repeat([]float64{math.NaN()}, len(curves))
		leader := s.processes(values)
		s.store(ctx, values)
		n := s.w.changes.Load()
		values[7] = float64(n-s.changes) / time.Since(last).Seconds()
		s.changes, last = n, time.Now()
		s.samples = append(s.samples, sample{time.Since(s.began), leader, values})
	})
}

// processes fills in the values for the server processes and returns the leader's PID.
func (s *sampler) processes(values []float64) (leader int) {
	for n := range s.w.Nodes {
		p := s.w.Nodes[n].Process()
		rss, files := memory(p.Pid()), openFiles(p.Pid())
		if goroutines, leads := s.isLeader(n); leads {
			values[0], values[2], values[3], leader = rss, goroutines, files, p.Pid()
		} else {
			values[1], values[4] = rss, files
		}
	}
	return leader
}

// spans returns the parts of the run within which a curve must not grow.
func (s *sampler) spans(c curve) (spans [][]sample) {
	if !c.leader {
		return [][]sample{s.samples}
	}
	from := 0
	for n := range s.samples {
		if last := n+1 == len(s.samples); last || s.samples[n+1].leader != s.samples[n].leader {
			if n+1-from >= judgedTerm && s.samples[n].leader != 0 {
				spans = append(spans, s.samples[from:n+1])
			}
			from = n + 1
		}
	}
	return spans
}

// isLeader reports whether server n is the leader and, if so, returns its goroutine count. A standby forwards requests, so
// the leader is the server that reports its own address.
func (s *sampler) isLeader(n int) (goroutines float64, leads bool) {
	res, err := s.w.apis[n].Try(http.MethodGet, "/v2/leader", nil)
	if err != nil || !strings.Contains(string(res.Body), strings.TrimPrefix(s.w.Nodes[n].URL, "http://")+`"`) {
		return math.NaN(), false
	}
	res, err = s.w.apis[n].Try(http.MethodGet, "/metrics", nil)
	var m struct {
		Gauges map[string]struct{ Value float64 }
	}
	if err != nil || json.Unmarshal(res.Body, &m) != nil {
		return math.NaN(), true
	}
	return m.Gauges["marathon.jvm.threads.active.gauge"].Value, true
}

func (s *sampler) store(ctx context.Context, values []float64) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if status, err := s.w.Etcd.Client.Status(ctx, s.w.Etcd.Endpoint); err == nil {
		values[5] = float64(status.DbSizeInUse) / mib
	}
	keys := func(prefix string) float64 {
		res, err := s.w.Etcd.Client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err != nil {
			return math.NaN()
		}
		return float64(res.Count)
	}
	// exclude ring buffers, which may take the whole run to fill
	values[6] = keys("/marathon") - keys("/marathon/v1/ended/")
}

// memory returns the resident memory of a process in MiB.
func memory(pid int) float64 {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	fields := strings.Fields(string(text))
	if err != nil || len(fields) < 2 {
		return math.NaN()
	}
	pages, err := strconv.ParseFloat(fields[1], 64)
	if err != nil {
		return math.NaN()
	}
	return pages * float64(os.Getpagesize()) / mib
}

func openFiles(pid int) float64 {
	list, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		return math.NaN()
	}
	return float64(len(list))
}

// medianOfThird returns the median of a curve over the nth third of a span.
func medianOfThird(span []sample, curve, n int) float64 {
	var v []float64
	for _, x := range span[len(span)*n/3 : len(span)*(n+1)/3] {
		if !math.IsNaN(x.values[curve]) {
			v = append(v, x.values[curve])
		}
	}
	if len(v) == 0 {
		return math.NaN()
	}
	slices.Sort(v)
	return v[len(v)/2]
}

// finish writes the report and, after a long run, checks for growth.
func (s *sampler) finish(t *testing.T) {
	var text strings.Builder
	fmt.Fprintf(&text, "%s, %d apps, %d workers with a pause of %s: medians of the thirds of the run, of a leader's curves of each term\n", *duration, *apps, workers, *pace)
	for k, c := range curves {
		for _, span := range s.spans(c) {
			first, middle, last := medianOfThird(span, k, 0), medianOfThird(span, k, 1), medianOfThird(span, k, 2)
			word := "flat"
			if last > middle*(1+c.share)+c.amount {
				word = "GROWS"
				if *duration >= judgedFrom {
					t.Errorf("%s grows: %.1f in the middle third, %.1f in the last", c.name, middle, last)
				}
			}
			fmt.Fprintf(&text, "%-28s %10.1f %10.1f %10.1f %-4s %s\n", c.name, first, middle, last, c.unit, word)
		}
	}
	t.Log("\n" + text.String())
	picture := draw(s.samples)
	if strings.Count(picture, "<polyline") < len(curves) {
		t.Errorf("the picture lacks curves:\n%s", picture)
	}
	if *report == "" {
		return
	}
	for name, content := range map[string]string{".txt": text.String(), ".svg": picture} {
		if err := os.WriteFile(*report+name, []byte(content), 0o644); err != nil {
			t.Error(err)
		}
	}
}
