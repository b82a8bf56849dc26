package charts

import (
	"fmt"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// sampleOfApps returns a view with some apps, and a sample of five seconds in which each has the given traffic.
func sampleOfApps(apps int, perSecond uint64, latencyMs float64) (*state.View, map[core.PathID][]types.VersionTraffic) {
	st, sample := state.New(), map[core.PathID][]types.VersionTraffic{}
	for n := range apps {
		id := core.PathID(fmt.Sprint("/app-", n))
		st.PutSpec(&core.App{ID: id})
		sample[id] = []types.VersionTraffic{
			{Requests: core.Requests{Sent: 5 * perSecond}, RequestsPerSecond: float64(perSecond), MeanLatencyMs: latencyMs},
		}
	}
	return &st.View, sample
}

func TestRatesAreKnownOnlyWhileASourceReports(t *testing.T) {
	var m Meter
	if _, isComplete := m.Read(noon); isComplete {
		t.Error("the rates are complete before any report")
	}

	view, first := sampleOfApps(1, 10, 10)
	_, second := sampleOfApps(1, 30, 30)
	for _, start := range []core.Timestamp{noon, noon.Add(23 * time.Second)} {
		m.Add(view, first, start)
		m.Add(view, second, start)
		rates, isComplete := m.Read(start.Add(5 * time.Second))
		if got := rates["/app-0"]; !isComplete || got.RequestsPerSecond != 40 || got.MeanLatencyMs != 25 {
			t.Errorf("Read() = %+v, %v, want the complete sum of both sources", got, isComplete)
		}

		if rates, isComplete := m.Read(start.Add(core.GatewayTimeout)); len(rates) > 0 || isComplete {
			t.Errorf("Read() = %+v, %v after the sources have become silent, want none", rates, isComplete)
		}
	}
}

func TestFullMeterSaysThatItIsIncomplete(t *testing.T) {
	var m Meter
	view, sample := sampleOfApps(maxSpecs+1, 1, 1)
	m.Add(view, sample, noon)

	if rates, isComplete := m.Read(noon.Add(5 * time.Second)); len(rates) != maxSpecs || isComplete {
		t.Errorf("Read() = %d rates and %v, want %d incomplete rates", len(rates), isComplete, maxSpecs)
	}
}
