package format

import (
	"math"

	"stadion/core"
)

// Requests returns a clause such as "v2 failed 3 of 120 requests", which counts only the requests with a result. It also mentions
// rejections if they are frequent.
func Requests(version string, r core.Requests) string {
	if r.Count() == 0 {
		return version + " served no requests"
	}
	if r.Total() == 0 {
		return version + " completed none of its requests"
	}

	text := version + " failed " + Number(float64(r.Failed)) + " of " + Count(float64(r.Total()), "request")
	if 3*r.Rejected > r.Total() {
		text += " and rejected " + Number(float64(r.Rejected)) + " with a 4xx status or a redirect loop"
	}
	return text
}

// FinishedRequests is like Requests for counts that include no running request. It also counts the requests without a result, such as
// long polls, because the few that fail would otherwise look like all of the traffic.
func FinishedRequests(version string, r core.Requests) string {
	unanswered := r.Count() - r.Total()
	if unanswered == 0 || r.Total() == 0 {
		return Requests(version, r)
	}

	return version + " failed " + Number(float64(r.Failed)) + " of " + Count(float64(r.Count()), "request") +
		" (clients abandoned " + Number(float64(unanswered)) + ")"
}

// Latency formats milliseconds as "0.4 ms", "35 ms" or "1.5 s".
func Latency(ms float64) string {
	switch {
	case ms < 10:
		return Number(math.Round(10*ms)/10) + " ms"
	case math.Round(ms) < 1000:
		return Number(math.Round(ms)) + " ms"
	}
	return Number(math.Round(ms/100)/10) + " s"
}

// Share returns a percentage such as "33%" or "0.4%". It rounds neither a few to 0% nor almost all to 100%.
func Share(part, whole uint64) string {
	percent := 100 * float64(part) / float64(max(whole, 1))
	switch {
	case part == 0:
		return "0%"
	case percent < 0.1:
		return "<0.1%"
	case percent < 1:
		return Number(math.Round(10*percent)/10) + "%"
	case part < whole:
		return Number(min(math.Round(percent), 99)) + "%"
	}
	return "100%"
}
