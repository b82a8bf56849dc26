package client

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"stadion/marathonapi/types"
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
	web := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(types.HeaderCombinedLog, "true") // The log must not be quoted once for each stream.
		fmt.Fprintln(w, strings.Join(log, "\n"))
	})

	got, err := newClient(t, Options{}, web.URL).LogExcerpt(t.Context(), TaskRef{ID: "t"})
	if want := strings.Join(log[4:7], "\n") + "\n"; got != want || err != nil {
		t.Errorf("LogExcerpt() = %q, %v; want %q", got, err, want)
	}
}

// The files hold the output of real programs.
func TestExcerptShowsException(t *testing.T) {
	for name, want := range map[string]struct{ exception, frame string }{
		"gunicorn": {"KeyError: 'DATABASE_URL'", `wsgi.py", line 2`},
		"node":     {"Error: Cannot find module 'pg'", "server.js"},
		"java":     {"ConnectException: Connection refused", "Shop.java:3"},
		"go":       {"panic: assignment to entry in nil map", "main.go:2"},
	} {
		log, err := os.ReadFile("testdata/" + name + ".txt")
		if err != nil {
			t.Fatal(err)
		}

		if got := summarizeLog(string(log)); !strings.Contains(got, want.frame) {
			t.Errorf("the excerpt of %s lacks %q:\n%s", name, want.frame, got)
		}
		for _, laterLines := range []int{0, 100} {
			got := summarizeLog(string(log) + strings.Repeat("shutting down\n", laterLines))
			if strings.Count(got, want.exception) != 1 || strings.Count(got, "\n") > 20 {
				t.Errorf("the excerpt of %s is too long, or does not have %q once:\n%s", name, want.exception, got)
			}
		}
	}
}
