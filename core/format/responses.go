package format

import "stadion/core"

// Responses returns a clause such as "v2 failed 3 of 120 requests".
func Responses(version string, r core.Responses) string {
	if r.Total() == 0 {
		return version + " served no requests"
	}
	return version + " failed " + Number(float64(r.Failed)) + " of " + Count(float64(r.Total()), "request")
}

// Requests is like Responses, but distinguishes a version without requests from one whose requests have no result. It also
// mentions rejections if they are frequent.
func Requests(version string, r core.Requests) string {
	if r.Total() == 0 && r.Sent > 0 {
		return version + " completed none of its requests"
	}

	text := Responses(version, r.Responses)
	if 3*r.Rejected > r.Total() {
		text += " and rejected " + Number(float64(r.Rejected)) + " with a 4xx status"
	}
	return text
}
