package marathonlb

import (
	"math"

	"stadion/marathonapi/types"
)

// averageWindow is the number of responses after which HAProxy's moving average starts to forget. Each further response reduces the
// weight of all earlier ones by 1/averageWindow.
const averageWindow = 512

// movingSum is the weighted sum of latencies from which HAProxy has computed a moving average.
type movingSum struct {
	lowMs, highMs float64 // the range that rounds to the reported average
	weight        float64 // the sum of the responses' weights
	decays        float64 // the number of responses that have reduced the earlier weights
}

func newMovingSum(r row, hasWarmAverage bool) movingSum {
	count := float64(r.responses())
	sum := movingSum{weight: averageWindow * (1 - decay(count)), decays: count}
	divisor := float64(averageWindow)
	if hasWarmAverage {
		sum = movingSum{weight: min(count, averageWindow), decays: max(count-averageWindow, 0)}
		divisor = sum.weight
	}

	sum.lowMs = float64(subtract(r.averageMs, 1)) * divisor
	sum.highMs = float64(r.averageMs) * divisor
	return sum
}

func decay(responses float64) float64 { return math.Pow(1-1.0/averageWindow, responses) }

// estimateLatencyMs returns the mean latency of the responses that a server has sent between two rows of one process.
//
// The average alone would show a change on a quiet site only after hours. Its movement reveals the latency of the new responses, but
// rounding leaves a range of up to a second. The result is the value in that range that is closest to the average.
func estimateLatencyMs(earlier, later row, hasWarmAverage bool) float64 {
	if later.responses() <= earlier.responses() {
		return 0
	}

	from, to := newMovingSum(earlier, hasWarmAverage), newMovingSum(later, hasWarmAverage)
	kept := decay(to.decays - from.decays)
	newWeight := to.weight - kept*from.weight
	lowest := (to.lowMs - kept*from.highMs) / newWeight
	highest := (to.highMs - kept*from.lowMs) / newWeight

	average := to.lowMs/to.weight + float64(min(later.averageMs, 1))
	return max(min(average, highest), lowest, 0)
}

// countSlow treats all responses as if they had the mean latency, because HAProxy does not report a distribution.
func countSlow(responses uint64, meanMs float64) (slow types.SlowRequests) {
	for n, bound := range types.SlowBounds {
		if meanMs > float64(bound.Milliseconds()) {
			slow[n] = responses
		}
	}
	return slow
}
