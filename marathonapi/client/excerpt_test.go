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
		"W20261227 19:59:59.001214  8630 openssl.cpp:560] Usage of LIBPROCESS_SSL_VERIFY_CERT is deprecated; it was renamed",
		"I20261227 19:59:59.001350  8630 openssl.cpp:663] Using 'legacy' scheme for hostname validation",
		"the real cause",
		"I1227 09:18:03.600000    12 main.cpp:10] the task's own line",
		"E1227 09:18:03.700000    10 fetcher.cpp:613] an error of Mesos",
		"I20261227 09:18:03.864112    10 executor.cpp:1041] Command exited with status 1 (pid: 12)",
		"I20261227 19:59:38.525090  7411 v0_v1executor.cpp:172] Implicitly connecting the executor to shut it down",
		"I1227 09:18:04.873296    11 process.cpp:935] Stopped the socket accept loop",
	}
	web := serve(t, func(w http.ResponseWriter, r *http.Request) {
		tail, _ := strconv.Atoi(r.FormValue("tail"))
		fmt.Fprintln(w, strings.Join(log[max(0, len(log)-tail):], "\n"))
	})
	want := strings.Join(log[4:7], "\n") + "\n"
	for _, lines := range []int{3, 20} {
		got, err := newClient(t, Options{}, web.URL).LogExcerpt(t.Context(), TaskRef{ID: "t"}, lines)
		if got != want || err != nil {
			t.Errorf("LogExcerpt(%d) = %q, %v; want %q", lines, got, err, want)
		}
	}
}
