package jobs_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"stadion/leader/store"
)

// withJobs returns a rig with n jobs. The benchmarks in this file measure work that needs days of simulated time, using
// the real machine and codec with an in-memory store.

func withJobs(b *testing.B, n int, fields, run string) *rig {
	r := newRig(b)
	for k := range n {
		r.create(fmt.Sprint("reports.daily-", k), fields, run)
	}
	return r
}

// drain launches and terminates all waiting tasks, including any that are queued as a result.
func (r *rig) drain(how string) (n int) {
	for tasks := r.offer(1000); len(tasks) > 0; tasks = r.offer(1000) {
		r.sendStatus(how, tasks...)
		n, r.events = n+len(tasks), nil
	}
	return n
}

// BenchmarkDowntime starts a leader after a day of downtime, with 10,000 jobs that run every minute. The target is 10 s.
func BenchmarkDowntime(b *testing.B) {
	r := withJobs(b, 10_000, eachMinute(""), "")
	for b.Loop() {
		r.failOver(24 * time.Hour)
	}
	r.equal(r.snap.JobTotals().Waiting, 10_000)
}

func heap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// BenchmarkMemory measures the memory used by a second machine with the same jobs. The target is 3 KiB per job.
func BenchmarkMemory(b *testing.B) {
	r := withJobs(b, 10_000, eachMinute(""), "")
	var each float64
	for b.Loop() {
		first, before := r.m, heap()
		r.failOver(0)
		each = (heap() - before) / 10_000
		runtime.KeepAlive(first)
	}
	b.ReportMetric(each, "B/job")
}

// BenchmarkFullHistory runs 1,000 jobs every minute until the history is full, after which nothing should grow. The
// targets are 200 MB and a load within 2 s.
func BenchmarkFullHistory(b *testing.B) {
	r := withJobs(b, 1000, eachMinute(""), "")
	for range 210 {
		r.wait(time.Minute)
		r.drain("FINISHED")
	}
	r.equal(r.countKeys("/runs/"), r.cfg.Jobs.HistoryTotal)
	for b.Loop() {
		_, err := r.disk.Open(store.Options{}).Load(b.Context())
		r.check(err)
	}
	size := 0
	for key, n := range r.disk.Keys() {
		size += len(key) + n
	}
	b.ReportMetric(float64(size)/1e6, "MB")
}

// BenchmarkFailingJobs simulates an hour in which 1,000 runs fail repeatedly. The target is 10% of one core.
func BenchmarkFailingJobs(b *testing.B) {
	r, attempts := withJobs(b, 1000, "", onFailure), 0
	for k := range 1000 {
		r.start(fmt.Sprint("reports.daily-", k))
	}
	for b.Loop() {
		for range 3600 {
			attempts += r.drain("FAILED")
			r.wait(time.Second)
		}
	}
	b.ReportMetric(float64(attempts)/1000/float64(b.N), "attempts/run")
}

// BenchmarkWorkflow launches each of 10,000 elements exactly once across 10 leaders. The target is 5 ms per element.
func BenchmarkWorkflow(b *testing.B) {
	for b.Loop() {
		r := newRig(b)
		run := r.startWorkflow(`,"parameters":{"l":`+list(10_000)+`}`, step("a", `,"forEach":"l"`))
		for wave := range 100 {
			tasks := r.launch(100)
			if wave%10 == 0 {
				r.failOver(time.Second)
			}
			r.sendStatus("FINISHED", tasks...)
		}
		r.expectField(run, "[state,steps.0.succeeded]", `["SUCCEEDED",10000]`)
	}
}
