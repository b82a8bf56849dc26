package minimesos

import (
	"maps"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// CallStats describes how frameworks have responded to the master's offers and status updates.
type CallStats struct {
	Offers, Inverse OfferStats
	Updates         UpdateStats
	Launches        int            // tasks in ACCEPT calls
	Dropped         int            // tasks that were launched with invalid offers
	Kills           map[string]int // number of KILL calls by task ID
}

// OfferStats counts offers or inverse offers by outcome. Tests use it to verify that each offer gets exactly one
// response.
type OfferStats struct {
	Made          int
	Open          int // neither accepted, declined nor rescinded
	Answered      int // accepted or declined while valid
	Rescinded     int // rescinded, or withdrawn when the framework disconnected
	AnsweredLate  int // responses to rescinded offers
	AnsweredTwice int // repeated responses to an offer; must be 0
	Unknown       int // responses to offers that were never sent; must be 0
}

// UpdateStats counts the status updates that require an acknowledgment.
type UpdateStats struct {
	Made                 int // distinct updates
	Sent                 int // updates sent, including retries
	Acknowledged         int // acknowledgments received
	Unacknowledged       int // updates that were never acknowledged
	AcknowledgedTooOften int // updates acknowledged more often than they were sent; must be 0
	Unknown              int // acknowledgments of updates that were never sent; must be 0
}

// callLog records calls for CallStats. Recording is off by default, because the maps would grow without limit. The maps
// are nil until RecordCalls enables recording.
type callLog struct {
	stats   CallStats // all counts except Offers and Inverse
	offers  offerLog
	inverse offerLog
	updates map[string]*updateCounts // keyed by UUID
	sent    []sentUpdate             // each distinct update, for ReplayUpdates
}

type offerLog struct {
	stats    OfferStats
	outcomes map[string]outcome // keyed by offer ID
}

// outcome is the state of a recorded offer.
type outcome uint8

const (
	offerOpen outcome = iota + 1
	offerAnswered
	offerRescinded
)

// updateCounts records how many times an update was sent and acknowledged.
type updateCounts struct{ sent, acknowledged int }

type sentUpdate struct {
	framework string
	status    *mesos.TaskStatus
}

// RecordCalls starts recording calls for CallStats. It discards any earlier recording.
func (c *Cluster) RecordCalls() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.callLog = callLog{
		stats:   CallStats{Kills: map[string]int{}},
		updates: map[string]*updateCounts{},
		offers:  offerLog{outcomes: map[string]outcome{}},
		inverse: offerLog{outcomes: map[string]outcome{}},
	}
	if c.master == nil {
		return
	}

	// record the offers that are already open, so that their responses are not counted as unknown
	for id := range c.master.offers {
		c.callLog.offers.recordSent(id)
	}
	for id := range c.master.inverseOffers {
		c.callLog.inverse.recordSent(id)
	}
}

// CallStats returns the statistics gathered since RecordCalls. All counts are 0 if RecordCalls has not been called.
func (c *Cluster) CallStats() CallStats {
	c.mu.Lock()
	defer c.mu.Unlock()

	s := c.callLog.stats
	s.Kills = maps.Clone(s.Kills)
	s.Offers = c.callLog.offers.count()
	s.Inverse = c.callLog.inverse.count()

	s.Updates.Made = len(c.callLog.updates)
	for _, u := range c.callLog.updates {
		if u.acknowledged == 0 {
			s.Updates.Unacknowledged++
		}
		if u.acknowledged > u.sent {
			s.Updates.AcknowledgedTooOften++
		}
	}
	return s
}

func (l *offerLog) count() OfferStats {
	s := l.stats
	for _, o := range l.outcomes {
		if o == offerOpen {
			s.Open++
		}
	}
	return s
}

func (l *offerLog) recordSent(id string) {
	if l.outcomes != nil {
		l.stats.Made++
		l.outcomes[id] = offerOpen
	}
}

func (l *offerLog) recordRescinded(id string) {
	if l.outcomes[id] == offerOpen {
		l.stats.Rescinded++
		l.outcomes[id] = offerRescinded
	}
}

func (l *offerLog) recordResponse(ids []mesos.OfferID) {
	if l.outcomes == nil {
		return
	}
	for _, id := range ids {
		switch l.outcomes[id.Value] {
		case offerOpen:
			l.stats.Answered++
		case offerRescinded:
			l.stats.AnsweredLate++
		case offerAnswered:
			l.stats.AnsweredTwice++
		default:
			l.stats.Unknown++
		}
		l.outcomes[id.Value] = offerAnswered
	}
}

// updateSent records a sent update. Updates without a UUID need no acknowledgment and are skipped.
func (l *callLog) updateSent(framework string, st *mesos.TaskStatus) {
	if l.updates == nil || len(st.UUID) == 0 {
		return
	}

	l.stats.Updates.Sent++
	u := l.updates[string(st.UUID)]
	if u == nil {
		u = &updateCounts{}
		l.updates[string(st.UUID)] = u
		l.sent = append(l.sent, sentUpdate{framework, st})
	}
	u.sent++
}

func (l *callLog) updateAcknowledged(uuid []byte) {
	if l.updates == nil {
		return
	}

	l.stats.Updates.Acknowledged++
	if u := l.updates[string(uuid)]; u != nil {
		u.acknowledged++
	} else {
		l.stats.Updates.Unknown++
	}
}

func (l *callLog) killReceived(task string) {
	if l.stats.Kills != nil {
		l.stats.Kills[task]++
	}
}

// launchReceived records the tasks of an ACCEPT call. They count as dropped if the call's offers were invalid.
func (l *callLog) launchReceived(ops []mesos.Offer_Operation, dropped bool) {
	if l.updates == nil {
		return
	}
	for i := range ops {
		n := len(launchedTasks(&ops[i]))
		l.stats.Launches += n
		if dropped {
			l.stats.Dropped += n
		}
	}
}
