package format

import "stadion/core"

// Responses returns a clause such as "v2 failed 3 of 120 requests".
func Responses(version string, r core.Responses) string {
	if r.Total() == 0 {
		return version + " served no requests"
	}
	return version + " failed " + Number(float64(r.Failed)) + " of " + Count(float64(r.Total()), "request")
}

// Requests is like Responses, but distinguishes a version without requests from one whose requests have no result.
func Requests(version string, r core.Requests) string {
	if r.Total() == 0 && r.Sent > 0 {
		return version + " completed none of its requests"
	}
	return Responses(version, r.Responses)
}

// RequestStall returns a clause such as "v2 does not accept the gateway's connections".
func RequestStall(subject string, s core.RequestStall) string {
	if s.IsRefusing {
		return subject + " does not accept the gateway's connections"
	}
	return subject + " is sent requests and completes none"
}
