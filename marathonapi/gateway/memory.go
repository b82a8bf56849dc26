package gateway

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// A gateway counts as busy for busyPeriod after it has allocated busyAllocationRate bytes in one second.
	busyAllocationRate = 8 << 20
	busyPeriod         = 5 * time.Second

	// busyHeadroom and quietHeadroom are the garbage in bytes that may accumulate between collections while the heap is small. A
	// gateway's live heap is often only a few megabytes, so Go's default would collect every few hundred requests.
	busyHeadroom  = 32 << 20
	quietHeadroom = 8 << 20
	// quietGCPercent is the lowest GOGC of a gateway that is not busy.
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
	var wasBusy bool
	for {
		metrics.Read(samples)
		live, total := samples[0].Value.Uint64(), samples[1].Value.Uint64()
		if total-allocated >= busyAllocationRate {
			busyUntil = time.Now().Add(busyPeriod)
		}
		allocated = total

		// The runtime would keep the garbage of the busy period for minutes.
		isBusy := time.Now().Before(busyUntil)
		if wasBusy && !isBusy {
			debug.FreeOSMemory()
		}
		wasBusy = isBusy

		if want := gcPercent(live, isBusy); want != percent {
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
	live = max(live, minHeap)

	// Each collection visits the routes of all apps, so under load, memory is cheaper than frequent collections.
	if isBusy {
		return 100 * int(max(busyHeadroom/live, 1))
	}
	return max(int(100*quietHeadroom/live), quietGCPercent)
}
