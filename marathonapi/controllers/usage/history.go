package usage

import (
	"math"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

const historyMinutes = 60

// history holds the one-minute averages of the last hour in a fixed amount of memory. The zero value is empty.
type history struct {
	averages [historyMinutes]struct{ cpus, mem float32 } // indexed by the minute modulo historyMinutes
	counts   [historyMinutes]uint16                      // number of samples in each average; 0 if there are none
	// the latest minute that has a sample, in minutes since the Unix epoch
	newest int64
}

func minuteOf(t core.Timestamp) int64 { return t.Time().Unix() / 60 }

// add includes a sample in the average of its minute. If the clock has gone back, the newer minutes are discarded.
func (h *history) add(at core.Timestamp, used types.Amount) {
	minute := minuteOf(at)
	from, to := min(h.newest, minute), max(h.newest, minute)
	for m := max(from, to-historyMinutes) + 1; m <= to; m++ {
		h.counts[m%historyMinutes] = 0
	}
	h.newest = minute

	average, count := &h.averages[minute%historyMinutes], &h.counts[minute%historyMinutes]
	if *count == 0 {
		average.cpus, average.mem = 0, 0
	}
	*count++
	average.cpus += (float32(used.CPUs) - average.cpus) / float32(*count)
	average.mem += (float32(used.Mem) - average.mem) / float32(*count)
}

// lastHour returns the averages of the hour before now, oldest first. It omits the minutes without samples. h may be nil.
func (h *history) lastHour(now core.Timestamp) (samples []types.UsageSample) {
	if h == nil {
		return nil
	}
	for m := max(minuteOf(now), h.newest) - historyMinutes + 1; m <= h.newest; m++ {
		if average := h.averages[m%historyMinutes]; h.counts[m%historyMinutes] > 0 {
			samples = append(samples, types.UsageSample{
				At:     core.NewTimestamp(time.Unix(m*60, 0)),
				Amount: roundedAmount(float64(average.cpus), float64(average.mem)),
			})
		}
	}
	return samples
}

// roundedAmount rounds cores and MiB to three decimals, which is the precision of Mesos resources.
func roundedAmount(cpus, mem float64) types.Amount {
	return types.Amount{CPUs: math.Round(cpus*1000) / 1000, Mem: math.Round(mem*1000) / 1000}
}
