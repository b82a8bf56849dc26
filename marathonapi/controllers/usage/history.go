package usage

import (
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

const historyMinutes = 60

// sampleDecimals is the precision of samples in cores and MiB, which equals that of Mesos resources.
const sampleDecimals = 3

// history holds the one-minute averages of the last hour in a fixed amount of memory. The zero value is empty.
type history struct {
	averages [historyMinutes]types.Average // indexed by the minute modulo historyMinutes
	counts   [historyMinutes]uint16        // number of samples in each average; 0 if there are none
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
		*average = types.Average{}
	}
	*count++
	*average = average.With(used, int(*count))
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
				Amount: average.Amount().Round(sampleDecimals),
			})
		}
	}
	return samples
}
