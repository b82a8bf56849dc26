package status

import (
	"testing"

	"stadion/core"
)

func TestTimelineKeepsNewestEventsAndReportsTheCut(t *testing.T) {
	const total = 5 * maxHistoryEvents
	var line timeline
	for n := range total {
		line.addEvent(eventAt(core.Timestamp(n*7%total+1), "")) // every time once, in no order
		if len(line.entries) >= 2*maxHistoryEvents {
			t.Fatalf("the timeline holds %d events", len(line.entries))
		}
	}

	h := line.page(&Reader{Limit: 1})
	if !h.IsCut || h.Total != maxHistoryEvents || h.Events[0].At != total || h.Oldest != total-maxHistoryEvents+1 {
		t.Errorf("history = %+v, want the newest %d of %d events and a note of the cut", h, maxHistoryEvents, total)
	}
}
