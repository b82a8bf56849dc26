package format

import "stadion/core"

// Responses returns a clause such as "v2 failed 3 of 120 requests".
func Responses(version string, r core.Responses) string {
	if r.Total() == 0 {
		return version + " served no requests"
	}
	return version + " failed " + Number(float64(r.Failed)) + " of " + Count(float64(r.Total()), "request")
}
