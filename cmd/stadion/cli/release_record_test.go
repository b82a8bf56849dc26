package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/marathonapi/types"
)

func TestOnlyUnknownRouteIndicatesOlderServer(t *testing.T) {
	for message, want := range map[string]string{"URI not found": "Upgrade it", "App '/db' does not exist": "does not exist"} {
		b := newBackendOf(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprintf(w, `{"message":%q}`, message)
		}))

		c := &invocation{ctx: t.Context(), api: b.api}
		_, err := c.fetchPreview(change{request: request{method: http.MethodPost, path: types.ReleasesPath}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the response %q gives the error %v, want %q", message, err, want)
		}
	}
}

func TestPromotionReportsMembersOfRerunOnce(t *testing.T) {
	var records []types.ReleaseRecord
	for range 2 {
		records = append(records, types.ReleaseRecord{Deletions: []types.ReleaseMember{{Name: "/shop/old", State: types.MemberPending}}})
	}

	var log strings.Builder
	c := &invocation{log: &terminal.Stream{Writer: &log}}
	if err := c.reportPromotedReleases(records, &waitOptions{}, nil); err != nil || strings.Count(log.String(), "/shop/old") != 1 {
		t.Errorf("got the error %v and the output %q, want one line", err, log.String())
	}
}
