package server

import (
	"context"
	"os"
	"runtime/debug"
	rmetrics "runtime/metrics"
	"time"
)

// Memory is given back to the system while the server is idle. After a large launch or load the runtime keeps twice
// what lives and returns the rest over many minutes, which looks as if the server needed it (P22).
const (
	memoryInterval   = time.Second // between two samples
	releasePause     = time.Minute // between two releases, each of which costs a collection
	maxIdleAllocated = 4 << 20     // bytes per interval: with more the server is at work
	minUnusedShare   = 4           // at least one part in so many of the memory must be unused
	minUnused        = 32 << 20    // bytes; less is not worth it
)

// While the heap is small it may grow further between two collections than Go's default allows: they take a fifth of the
// CPU time of a large launch.
const (
	heapHeadroom  = 192 << 20 // bytes of garbage that are borne for it
	maxGCPercent  = 300
	gcPercentStep = 25 // so that it is seldom set
)

// gcPercent is GOGC for a heap of which so many bytes live.
func gcPercent(live uint64) int {
	percent := min(max(100*heapHeadroom/(live+1), 100), maxGCPercent)
	return int(percent - percent%gcPercentStep)
}

// memory is a sample of the memory of the process, in bytes.
type memory struct {
	allocated uint64 // since the process began
	held      uint64 // taken from the system and not given back
	live      uint64 // of the heap, at the last collection
	unused    uint64 // held by nothing that was alive at the last collection
}

func sampleMemory() memory {
	s := []rmetrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"}, {Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/memory/classes/metadata/mspan/inuse:bytes"}}
	rmetrics.Read(s)
	at := func(n int) uint64 { return s[n].Value.Uint64() }
	m := memory{allocated: at(0), held: at(1) - at(2), live: at(3)}
	if used := at(3) + at(4) + at(5); used < m.held {
		m.unused = m.held - used
	}
	return m
}

// isIdle reports whether little was allocated between two samples and much of what is held is unused.
func isIdle(before, now memory) bool {
	return now.allocated-before.allocated < maxIdleAllocated && now.unused > minUnused &&
		now.unused > now.held/minUnusedShare
}

// manageMemory tunes the garbage collector until ctx ends. It derives GOGC from the size of the heap and GOMEMLIMIT
// from the memory limit, unless the operator has set them, and returns unused memory after two idle intervals in a row.
func manageMemory(ctx context.Context, memoryLimit func() int) {
	tick := time.NewTicker(memoryInterval)
	defer tick.Stop()
	var released time.Time
	last, wasIdle, percent, limit := sampleMemory(), false, 0, 0
	for {
		if want := memoryLimit(); want != limit && os.Getenv("GOMEMLIMIT") == "" {
			limit = want
			debug.SetMemoryLimit(int64(limit) * softLimitPercent / 100)
		}
		if want := gcPercent(last.live); want != percent && os.Getenv("GOGC") == "" { // setting it stops the world
			percent = want
			debug.SetGCPercent(percent)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		now := sampleMemory()
		idle := isIdle(last, now)
		if idle && wasIdle && time.Since(released) >= releasePause {
			debug.FreeOSMemory()
			released = time.Now()
		}
		last, wasIdle = now, idle
	}
}
