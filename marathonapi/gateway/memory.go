package gateway

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// heapHeadroom is the garbage in bytes that may accumulate between collections while the heap is small. A gateway's
// live heap is often only a few megabytes, so Go's default would collect every few hundred requests.
const heapHeadroom = 32 << 20

const (
	// A gateway counts as busy for busyMemory after it has allocated busyAllocationRate bytes in one second.
	busyAllocationRate = 8 << 20
	busyMemory         = 5 * time.Second
	// quietGCPercent is the lowest GOGC of a gateway with a large heap that is not busy.
	quietGCPercent = 33
)

// agentGCPercent is the GOGC of an agent's gateway. Every agent pays for its memory, and its tunnels produce little garbage.
const agentGCPercent = 25

// keepHeapSmall applies agentGCPercent, unless GOGC is set.
func keepHeapSmall() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(agentGCPercent)
	}
}

// tuneGarbageCollector applies the results of gcPercent until ctx is canceled, unless GOGC is set.
func tuneGarbageCollector(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}

	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()

	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	percent := 100
	var allocated uint64
	var busyUntil time.Time
	for {
		metrics.Read(samples)
		live, total := samples[0].Value.Uint64(), samples[1].Value.Uint64()
		if total-allocated >= busyAllocationRate {
			busyUntil = time.Now().Add(busyMemory)
		}
		allocated = total

		want := gcPercent(live, time.Now().Before(busyUntil))

		// The runtime would keep the garbage of the busy period for minutes.
		if hasBecomeQuiet := want < 100 && percent >= 100; hasBecomeQuiet {
			debug.FreeOSMemory()
		}
		if want != percent {
			percent = want
			debug.SetGCPercent(percent)
		}

		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// gcPercent returns the GOGC for a live heap of the given bytes.
func gcPercent(live uint64, isBusy bool) int {
	const minHeap = 4 << 20 // The runtime scales this minimum by GOGC.
	if live <= heapHeadroom {
		return 100 * int(heapHeadroom/max(live, minHeap))
	}

	// Each collection visits the routes of all apps, so under load, memory is cheaper than frequent collections.
	if isBusy {
		return 100
	}
	return max(int(100*heapHeadroom/live), quietGCPercent)
}
