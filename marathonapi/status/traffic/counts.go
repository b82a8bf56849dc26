package traffic

import (
	"math"

	"stadion/core"
	"stadion/marathonapi/types"
)

// Counts holds the requests of an app or an instance in some time.
type Counts struct {
	core.Requests
	slow      types.SlowRequests
	latencyMs float64 // the sum over all requests
	// unserved counts the failed requests for which the proxy has had no instance.
	unserved uint32
	// late counts the results of requests that have begun before the counted time. HAProxy counts a request when it begins, so an earlier
	// sample has reported them without a result.
	late uint32
}

// countsOf returns the counts of a report. A maintenance page is intended, so it counts as neither a success nor a failure.
func countsOf(r core.Requests, maintenance uint64, slow types.SlowRequests, meanLatencyMs float64) Counts {
	maintenance = min(maintenance, r.Failed)
	late := uint32(r.Count() - r.Sent)
	r.Sent = r.Count() - maintenance
	r.Failed -= maintenance
	r.Rejected = min(r.Rejected, r.Succeeded)

	for n := range slow {
		slow[n] = min(slow[n], r.Sent)
	}
	return Counts{Requests: r, slow: slow, latencyMs: meanLatencyMs * float64(r.Sent), late: late}
}

// isEmpty reports whether c has neither requests nor the results of earlier ones, such as a maintenance page that has come late.
func (c Counts) isEmpty() bool { return c.Sent == 0 && c.late == 0 }

// plus returns the sum of c and other. A late result replaces a request without one, so that the request counts only once.
func (c Counts) plus(other Counts) Counts {
	sum := Counts{
		Requests:  c.Plus(other.Requests),
		slow:      c.slow.Plus(other.slow),
		latencyMs: c.latencyMs + other.latencyMs,
		unserved:  c.unserved + other.unserved,
		late:      c.late + other.late,
	}

	finished := min(uint64(sum.late), hangs.count(sum))
	sum.Sent -= finished
	sum.late -= uint32(finished)
	return sum
}

// withoutUnserved returns the requests of c that have had an instance.
func (c Counts) withoutUnserved() Counts {
	unserved := min(uint64(c.unserved), c.Failed)
	c.Sent, c.Failed, c.unserved = c.Sent-unserved, c.Failed-unserved, 0
	return c
}

// minus returns the requests of c that are not in other, without their latencies. A count that would be negative is 0.
func (c Counts) minus(other Counts) (rest Counts) {
	subtract := func(a, b uint64) uint64 { return a - min(a, b) }

	rest.Sent = subtract(c.Sent, other.Sent)
	rest.Failed = min(subtract(c.Failed, other.Failed), rest.Sent)
	rest.Succeeded = min(subtract(c.Succeeded, other.Succeeded), rest.Sent-rest.Failed)
	rest.Rejected = min(subtract(c.Rejected, other.Rejected), rest.Succeeded)
	for n := range rest.slow {
		rest.slow[n] = min(subtract(c.slow[n], other.slow[n]), rest.Sent)
	}
	return rest
}

// MeanLatencyMs returns the mean time until the response headers arrived or the client left. It is 0 without requests.
func (c Counts) MeanLatencyMs() float64 { return c.latencyMs / float64(max(c.Sent, 1)) }

// Symptom is a way in which requests go wrong.
type Symptom uint8

// The values of Symptom.
const (
	Failing   Symptom = iota // see types.VersionTraffic for the errors
	Hanging                  // the clients leave without a response
	Rejecting                // the responses have a 4xx status, or are redirect loops
	Slow
)

// measure selects the requests that show a symptom.
type measure struct {
	symptom Symptom
	bound   int // for Slow, the index in types.SlowBounds that the requests exceed
}

var failures = measure{symptom: Failing}

// count returns the number of requests that show the symptom.
func (m measure) count(c Counts) uint64 {
	switch m.symptom {
	case Hanging:
		return c.Count() - c.Total()
	case Rejecting:
		return c.Rejected
	case Slow:
		return c.slow[m.bound]
	}
	return c.Failed
}

// share returns the fraction of the requests that show the symptom. It is 0 without requests.
func (m measure) share(c Counts) float64 { return float64(m.count(c)) / float64(max(c.Sent, 1)) }

// isMajority reports whether more than half of the requests show the symptom.
func (m measure) isMajority(c Counts) bool { return 2*m.count(c) > c.Sent }

// evidenceAbove returns the evidence that more than the given share of the requests show the symptom. The result is a log-likelihood
// ratio: if that share is the true one, evidence of x has a probability of less than e^-x. It is 0 for a lower share.
func (m measure) evidenceAbove(c Counts, share float64) float64 {
	if m.share(c) <= share {
		return 0
	}
	return m.logLikelihood(c, m.share(c)) - m.logLikelihood(c, share)
}

// evidenceBelow is like evidenceAbove, but returns the evidence that less than the given share of the requests show the symptom.
func (m measure) evidenceBelow(c Counts, share float64) float64 {
	if m.share(c) >= share {
		return 0
	}
	return m.logLikelihood(c, m.share(c)) - m.logLikelihood(c, share)
}

// evidenceOfDifference returns the evidence that two sets of requests show the symptom with different probabilities.
func (m measure) evidenceOfDifference(a, b Counts) float64 {
	common := float64(m.count(a)+m.count(b)) / float64(max(a.Sent+b.Sent, 1))
	return m.logLikelihood(a, m.share(a)) - m.logLikelihood(a, common) + m.logLikelihood(b, m.share(b)) - m.logLikelihood(b, common)
}

// logLikelihood returns the logarithm of the probability of the requests, if each shows the symptom with the given probability.
func (m measure) logLikelihood(c Counts, probability float64) float64 {
	affected := m.count(c)

	// A term without requests is omitted, because its logarithm can be infinite.
	var sum float64
	if affected > 0 {
		sum += float64(affected) * math.Log(probability)
	}
	if c.Sent > affected {
		sum += float64(c.Sent-affected) * math.Log1p(-probability)
	}
	return sum
}

// evidenceOfFewer is like measure.evidenceBelow for any part of some requests.
func evidenceOfFewer(part, all uint64, share float64) float64 {
	return failures.evidenceBelow(Counts{Requests: core.Requests{Sent: all, Responses: core.Responses{Failed: part}}}, share)
}
