package offers

import "math/bits"

// reasonSet is a set of reasons in which bit r represents Reason r.
type reasonSet uint16

func (s *reasonSet) add(r Reason) { *s |= 1 << r }

// reasonLists holds a precomputed list of reasons for every reasonSet, so that rejecting an offer does not allocate.
var reasonLists = func() (lists [1 << ReasonCount][]Reason) {
	for s := range lists {
		for r := Reason(0); r < ReasonCount; r++ {
			if s&(1<<r) != 0 {
				lists[s] = append(lists[s], r)
			}
		}
	}
	return lists
}()

// list returns the reasons in funnel order. The slice is shared and read-only.
func (s reasonSet) list() []Reason { return reasonLists[s] }

// first returns the reason under which the funnel counts the offer.
func (s reasonSet) first() Reason { return Reason(bits.TrailingZeros16(uint16(s))) }

var reasonNames = [ReasonCount]string{"UnfulfilledRole", "UnfulfilledConstraint", "NoCorrespondingReservationFound",
	"AgentMaintenance", "InsufficientCpus", "InsufficientMemory", "InsufficientDisk", "InsufficientGpus",
	"InsufficientPorts", "DeclinedScarceResources"}

// String returns the name that /v2/queue uses.
func (r Reason) String() string { return reasonNames[r] }

// Funnel counts rejected offers by their first reason, for the summaries of /v2/queue.
type Funnel [ReasonCount]int

// Add counts a rejected offer under its first reason. A rejection without a reason counts as UnfulfilledConstraint, so
// that the totals always add up.
func (f *Funnel) Add(reasons []Reason) { f[firstReason(reasons)]++ }

func firstReason(reasons []Reason) Reason {
	if len(reasons) == 0 {
		return UnfulfilledConstraint
	}

	var s reasonSet
	for _, r := range reasons {
		s.add(r)
	}
	return s.first()
}

// FunnelRow is one row of a summary.
type FunnelRow struct {
	Reason    string `json:"reason"`
	Declined  int    `json:"declined"`
	Processed int    `json:"processed"`
}

// Rows returns the funnel as /v2/queue shows it, with one row for each of the ten reasons. In the first row, the
// Processed field equals the given total. In each later row, it excludes the offers that were declined for the reasons
// of earlier rows.
func (f *Funnel) Rows(total int) []FunnelRow {
	rows := make([]FunnelRow, ReasonCount)
	for r := range ReasonCount {
		rows[r] = FunnelRow{r.String(), f[r], total}
		total -= f[r]
	}
	return rows
}

// Top returns the most frequent reason for declining an offer, or false if no offer was declined. In a tie, it returns
// the reason that comes first in funnel order.
func (f *Funnel) Top() (Reason, bool) {
	best := Reason(0)
	for r := range ReasonCount {
		if f[r] > f[best] {
			best = r
		}
	}
	return best, f[best] > 0
}
