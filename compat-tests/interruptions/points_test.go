package interruptions

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// fault is the way in which an operation is interrupted.
type fault string

const (
	delay      fault = "delay" // The command waits for the other events of the point, and continues.
	ctrlC      fault = "ctrl-c"
	kill       fault = "kill"
	disconnect fault = "disconnect" // One request or its response is lost.
	crash      fault = "crash"      // The leader dies.
)

// events holds what else happens at a point.
type events struct {
	hasRival     bool // A second pipeline deploys into the group.
	revokesToken bool
	hasOlderTerm bool // The older build leads for a while. A second pipeline uses that build too.
}

// point is one interruption of an operation. The zero value is the uninterrupted run.
type point struct {
	fault fault
	events
	isAfter bool
	request request // unset for a crash
	count   int     // for a crash, the number of the batch before which or the transaction after which the leader dies
}

// failpoint returns the name of the server's failpoint for a crash. Within a batch, the moment before a transaction is the
// moment after the previous one.
func (p point) failpoint() string {
	if p.isAfter {
		return "after the transaction"
	}
	return "before the commit"
}

// restartsServer reports whether the point needs a cluster of its own while it runs.
func (p point) restartsServer() bool { return p.fault == crash || p.hasOlderTerm }

var separators = regexp.MustCompile(`[^\w.-]+`)

// String returns a name that needs no quoting, such as "ctrl-c,after-POST-v2-changes-1,rival".
func (p point) String() string {
	place := "before " + p.request.String()
	switch {
	case p.fault == "":
		return "uninterrupted"
	case p.fault == crash:
		place = fmt.Sprint(p.failpoint(), " ", p.count)
	case p.isAfter:
		place = "after " + p.request.String()
	}

	parts := []string{string(p.fault), separators.ReplaceAllString(place, "-")}
	if p.hasOlderTerm {
		parts = append(parts, "older")
	}
	if p.hasRival {
		parts = append(parts, "rival")
	}
	if p.revokesToken {
		parts = append(parts, "revoked")
	}
	return strings.Join(parts, ",")
}

// reference describes the uninterrupted run of an operation.
type reference struct {
	requests []request
	isWrite  map[string]bool // the routes for which the audit log has a change
	progress                 // from the start of the server until the group is at rest
}

var (
	alone          = events{}
	withRival      = events{hasRival: true}
	withRevocation = events{revokesToken: true}
	withOlder      = events{hasOlderTerm: true}
	withOlderRival = events{hasOlderTerm: true, hasRival: true}
)

// eventsByFault lists the combinations that are tried at every request or transaction.
var eventsByFault = []struct {
	fault  fault
	events []events
}{
	{ctrlC, []events{alone, withRival, withRevocation, withOlder}},
	{delay, []events{withRival, withRevocation, withOlder, withOlderRival}},
	{kill, []events{alone}},
	{disconnect, []events{alone}},
	{crash, []events{alone, withRival, withRevocation, withOlder, withOlderRival}},
}

// listPoints returns all points of an operation.
func listPoints(op operation, ref reference) (points []point) {
	for _, row := range eventsByFault {
		for _, e := range row.events {
			if op.isVariant && e != alone && e != withRival {
				continue
			}

			if row.fault != crash {
				for _, r := range ref.requests {
					points = append(points, point{fault: row.fault, events: e, request: r},
						point{fault: row.fault, events: e, request: r, isAfter: true})
				}
				continue
			}

			// The scheduler combines events into batches by their timing, so another run may have one more. The number of transactions
			// already has a margin, because it includes those of the election.
			for n := range ref.batches + 1 {
				points = append(points, point{fault: crash, events: e, count: n + 1})
			}
			for n := range ref.transactions {
				points = append(points, point{fault: crash, events: e, count: n + 1, isAfter: true})
			}
		}
	}
	return points
}

// samplePoints returns the points that run by default: the most revealing interruptions of each request that changes something, and
// crashes at the beginning, in the middle and at the end of the leader's work.
func samplePoints(points []point, ref reference) []point {
	crashes := []point{
		{fault: crash, count: 2, isAfter: true, events: withRevocation},
		{fault: crash, count: ref.transactions / 2, isAfter: true, events: withRival},
		{fault: crash, count: ref.batches - 1},
	}

	return slices.DeleteFunc(points, func(p point) bool {
		if p.restartsServer() {
			return !slices.Contains(crashes, p)
		}
		isRevealing := p.isAfter || p.fault == delay || p.fault == disconnect
		return !ref.isWrite[p.request.route] || !isRevealing
	})
}
