package server

import (
	"context"
	"os"
	"runtime/debug"
	rmetrics "runtime/metrics"
	"time"

	"stadion/core/periodic"
)

// The server returns unused memory to the operating system while it is idle. After the server has launched many tasks
// or loaded the state, the Go runtime holds twice as much memory as the live heap needs. The runtime takes many minutes
// to release the excess by itself, and the server would appear to need more memory than it does.
const (
	memoryInterval     = time.Second // interval between samples
	minReleaseInterval = time.Minute // minimum interval between releases, each of which costs a garbage collection
	maxIdleAllocated   = 4 << 20     // bytes per interval; a server that allocates more is not idle
	// Memory is released only if the unused memory exceeds the held memory divided by minUnusedDivisor.
	minUnusedDivisor = 4
	minUnusedBytes   = 32 << 20 // in bytes; releasing less is not worthwhile
)

// While the heap is small, GOGC is raised so that garbage collections are less frequent. With Go's default GOGC,
// garbage collection takes a fifth of the CPU time when many tasks are launched.
const (
	heapHeadroom  = 192 << 20 // bytes of garbage to tolerate between collections
	maxGCPercent  = 300
	gcPercentStep = 25 // GOGC is rounded down to a multiple of this, so that it rarely changes
)

// gcPercent returns the GOGC value for a live heap of the given size in bytes.
func gcPercent(live uint64) int {
	percent := min(max(100*heapHeadroom/(live+1), 100), maxGCPercent)
	return int(percent - percent%gcPercentStep)
}

// memorySample is a sample of the memory of the process, in bytes.
type memorySample struct {
	allocated uint64 // total since the process started
	held      uint64 // obtained from the operating system and not yet released
	live      uint64 // live heap at the last collection
	unused    uint64 // the part of the held memory that was not in use at the last collection
}

func sampleMemory() memorySample {
	samples := []rmetrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"}, {Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/memory/classes/metadata/mspan/inuse:bytes"}}
	rmetrics.Read(samples)

	value := func(n int) uint64 { return samples[n].Value.Uint64() }
	m := memorySample{allocated: value(0), held: value(1) - value(2), live: value(3)}
	if used := value(3) + value(4) + value(5); used < m.held {
		m.unused = m.held - used
	}
	return m
}

// shouldReleaseMemory reports whether the process is idle and should release memory. It must have allocated little between the two
// samples, and it must hold enough unused memory to make a release worthwhile.
func shouldReleaseMemory(before, now memorySample) bool {
	return now.allocated-before.allocated < maxIdleAllocated && now.unused > minUnusedBytes &&
		now.unused > now.held/minUnusedDivisor
}

// manageMemory tunes the garbage collector until ctx is canceled. It derives GOGC from the heap size and GOMEMLIMIT
// from the memory limit, unless the operator has set those variables. After two consecutive idle intervals, it returns
// unused memory to the operating system.
func manageMemory(ctx context.Context, memoryLimit func() int) {
	var released time.Time
	var wasIdle bool
	var percent, limit int
	last := sampleMemory()
	for {
		if want := memoryLimit(); want != limit && os.Getenv("GOMEMLIMIT") == "" {
			limit = want
			debug.SetMemoryLimit(int64(limit) * softLimitPercent / 100)
		}
		// Set GOGC only when its value changes, because SetGCPercent briefly stops all goroutines.
		if want := gcPercent(last.live); want != percent && os.Getenv("GOGC") == "" {
			percent = want
			debug.SetGCPercent(percent)
		}

		if !periodic.Sleep(ctx, memoryInterval) {
			return
		}

		now := sampleMemory()
		idle := shouldReleaseMemory(last, now)
		if idle && wasIdle && time.Since(released) >= minReleaseInterval {
			debug.FreeOSMemory()
			released = time.Now()
		}
		last = now
		wasIdle = idle
	}
}
