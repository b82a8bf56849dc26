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

// agentGCPercent is the GOGC of an agent's gateway. Every agent pays for its memory, and its tunnels produce little garbage.
const agentGCPercent = 25

// keepHeapSmall applies agentGCPercent, unless GOGC is set.
func keepHeapSmall() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(agentGCPercent)
	}
}

// tuneGarbageCollector derives GOGC from the size of the live heap until ctx is canceled, unless GOGC is set.
func tuneGarbageCollector(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}

	const minHeap = 4 << 20 // The runtime scales this minimum by GOGC.
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()

	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	percent := 100
	for {
		metrics.Read(live)
		want := 100 * int(max(heapHeadroom/max(live[0].Value.Uint64(), minHeap), 1))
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
