package format

import (
	"testing"

	"stadion/core"
)

func TestFinishedRequestsIncludeLongPolls(t *testing.T) {
	for want, r := range map[string]core.Requests{
		"v1 failed 6 of 100 requests (clients abandoned 94)": {Sent: 100, Responses: core.Responses{Failed: 6}},
		"v1 failed 6 of 6 requests":                          {Sent: 6, Responses: core.Responses{Failed: 6}},
		"v1 completed none of its requests":                  {Sent: 6},
	} {
		if got := FinishedRequests("v1", r); got != want {
			t.Errorf("FinishedRequests(%+v) = %q, want %q", r, got, want)
		}
	}
}
