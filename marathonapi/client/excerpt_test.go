package client

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
)

// The log is what Mesos 1.11.0 writes to stderr. The date has four or eight digits, depending on the version of glog.
func TestLogExcerptOmitsLinesOfMesos(t *testing.T) {
	log := []string{
		"Marked '/' as rslave",
		"I20261227 09:18:03.591720     8 executor.cpp:740] Forked command at 12",
		"the real cause",
		"I1227 09:18:03.600000    12 main.cpp:10] the task's own line",
		"E1227 09:18:03.700000    10 fetcher.cpp:613] an error of Mesos",
		"I20261227 09:18:03.864112    10 executor.cpp:1041] Command exited with status 1 (pid: 12)",
		"I1227 09:18:04.873296    11 process.cpp:935] Stopped the socket accept loop",
	}
	web := serve(t, func(w http.ResponseWriter, r *http.Request) {
		tail, _ := strconv.Atoi(r.FormValue("tail"))
		fmt.Fprintln(w, strings.Join(log[max(0, len(log)-tail):], "\n"))
	})
	want := strings.Join(log[2:5], "\n") + "\n"
	for _, lines := range []int{3, 10} {
		got, err := newClient(t, Options{}, web.URL).LogExcerpt(t.Context(), TaskRef{ID: "t"}, lines)
		if got != want || err != nil {
			t.Errorf("LogExcerpt(%d) = %q, %v; want %q", lines, got, err, want)
		}
	}
}
