package autoscale

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/badreplies"
	"stadion/marathonapi/metrics/prometheus"
	"stadion/marathonapi/types"
)

func readQueries(t *testing.T, contents string) (*Queries, error) {
	file := filepath.Join(t.TempDir(), "queries.yaml")
	if err := os.WriteFile(file, []byte(contents), 0o600); err != nil {
		t.Fatal(err)
	}
	return ReadQueries(file)
}

// serveQueries returns the query "backlog" of a Prometheus that the handler emulates.
func serveQueries(t *testing.T, handler http.HandlerFunc) *Queries {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	q, err := readQueries(t, "url: "+server.URL+"/hidden\nbearerToken: token\nqueries: {backlog: backlog}")
	if err != nil {
		t.Fatal(err)
	}
	return q
}

func vector(values ...string) string {
	for n, value := range values {
		values[n] = `{"metric":{},"value":[1,"` + value + `"]}`
	}
	return `{"status":"success","data":{"resultType":"vector","result":[` + strings.Join(values, ",") + `]}}`
}

// An invalid queries file is rejected with a remedy.
func TestInvalidQueriesFile(t *testing.T) {
	const url = "url: http://user:hidden@prometheus\n"
	for contents, want := range map[string]string{
		"":                               "url must be",
		"url: user:hidden@prometheus":    "url must be",
		url + "querys: {}":               "the valid fields are",
		url + "queries: {a: up, a: up}":  "already defined",
		url + "queries: {a b: up}":       "invalid name",
		url + "queries: {a: ''}":         "is empty",
		url + "queries: {a: 1 $APP_ID }": "outside a string",
	} {
		_, err := readQueries(t, contents)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("ReadQueries(%q) = %v, want an error with %q and without the password", contents, err, want)
		}
	}
}

// The app ID is escaped for the place where it appears.
func TestSubstituteAppID(t *testing.T) {
	for _, c := range []struct{ expression, id, want string }{
		{`m{a="$APP_ID", b!='$APP_ID'}`, "/a.b", `m{a="/a.b", b!='/a.b'}`},
		{`m{a=~"$APP_ID/.*", b!~ '$APP_ID'}`, "/a.b", `m{a=~"/a\\.b/.*", b!~ '/a\\.b'}`},
		{"m{a=~`$APP_ID`}", "/a.b", "m{a=~`/a\\.b`}"},
		{`m{x="\"=~", a="$APP_ID"}`, "/a.b", `m{x="\"=~", a="/a.b"}`},
		{"# it's\nm{a=~ # \"\n'$APP_ID'}", "/a.b", "# it's\nm{a=~ # \"\n'/a\\\\.b'}"},
		{`m{a="$APP_ID"}`, `/a\"} or up{b="`, `m{a="/a\\\"} or up{b=\""}`},
	} {
		if got := substituteAppID(c.expression, core.PathID(c.id)); got != c.want {
			t.Errorf("substituteAppID(%q, %q) = %q, want %q", c.expression, c.id, got, c.want)
		}
	}
}

// Anything but one finite number counts as a missing measurement.
func TestUnusableQueryResults(t *testing.T) {
	for want, body := range map[string]string{
		"no series":    vector(),
		"with sum()":   vector("1", "2"),
		"returned NaN": vector("NaN"),
		"+Inf":         vector("+Inf"),
		"returned -1":  vector("-1"),
		"failed":       "<html>",
		"too large":    vector("1") + strings.Repeat(" ", prometheus.MaxResponseBytes),
	} {
		q := serveQueries(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) })
		if got, err := q.evaluate(t.Context(), "backlog", testApp); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("evaluate() = %v, %v, want an error with %q", got, err, want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	q := serveQueries(t, func(_ http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm()
		cancel()
		<-r.Context().Done()
	})
	if _, err := q.evaluate(ctx, "backlog", testApp); err == nil || strings.Contains(err.Error(), "hidden") {
		t.Errorf("evaluate() without a response = %v, want an error without the URL", err)
	}
}

// A query returns the total for the app. While it fails, other targets can scale the app up but not down.
func TestQueryTarget(t *testing.T) {
	r := newRig(t, "1-20 cpu=50% query:backlog=100", 2)
	var isDown atomic.Bool
	r.queries = serveQueries(t, func(w http.ResponseWriter, req *http.Request) {
		if isDown.Load() || req.Header.Get("Authorization") != "Bearer token" {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, vector("450"))
	})
	r.wantCountAfter(time.Minute, 5)
	isDown.Store(true)
	r.wantCountAfter(time.Hour, 5)
	r.wantBlock(types.BlockedByMeasurements, true)
	r.load = 8
	r.wantCountAfter(interval, 8)
	isDown.Store(false)
	r.load = 1
	r.wantCountAfter(5*time.Minute, 5)
}

// A round with more apps than workers evaluates all of them, and never exceeds the limit on concurrent queries.
func TestConcurrentQueriesAreLimited(t *testing.T) {
	r := newRig(t, "1-2 cpu=50%", 1)
	const apps = 3 * maxConcurrentApps
	for n := range apps {
		r.send(http.MethodPost, "/v2/apps", fmt.Sprintf(`{"id":"/a%d","cmd":"sleep x","labels":{"STADION_AUTOSCALE":`+
			`"1-2 query:backlog=1"}}`, n))
	}
	r.finishDeployments()
	var active, received atomic.Int32
	isFull := make(chan struct{})
	r.queries = serveQueries(t, func(w http.ResponseWriter, _ *http.Request) {
		if n := active.Add(1); n > maxConcurrentApps {
			t.Errorf("%d queries are running, want at most %d", n, maxConcurrentApps)
		}
		if received.Add(1) == maxConcurrentApps {
			close(isFull)
		}
		<-isFull
		active.Add(-1)
		fmt.Fprint(w, vector("2"))
	})
	if r.run(interval); len(r.decisions) != apps {
		t.Errorf("one round made %d decisions, want %d", len(r.decisions), apps)
	}
}

// withField adds a field to a response.
func withField(response, field string) string { return "{" + field + "," + response[1:] }

const storeIsDown = `"warnings":["a store does not respond"]`

// An incomplete result is a lower limit of the load.
func TestIncompleteResultOnlyScalesUp(t *testing.T) {
	for field, wantAfterDrop := range map[string]int{
		storeIsDown: 10, `"isPartial":true`: 10, `"isPartial":false`: 1, `"warnings":["PromQL info: metric might not be a counter"]`: 1,
	} {
		r := newRig(t, "1-20 query:backlog=100", 10)
		var total atomic.Value
		r.queries = serveQueries(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, withField(vector(total.Load().(string)), field))
		})

		total.Store("100")
		r.wantCountAfter(20*time.Minute, wantAfterDrop)
		if wantAfterDrop == 10 {
			r.wantBlock(types.BlockedByMeasurements, true)
		}
		total.Store("1500")
		r.wantCountAfter(2*time.Minute, 15)
	}
}

func TestQueriesSurviveBadReplies(t *testing.T) {
	badreplies.Play(t, badreplies.Client{
		Healthy: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, vector("1000")) }),
		Partial: withField(vector("100"), storeIsDown),
		Start: func(t *testing.T, url string) badreplies.Attempt {
			q, err := readQueries(t, "url: "+url+"\nqueries: {backlog: backlog}")
			if err != nil {
				t.Fatal(err)
			}
			return func(ctx context.Context) error {
				ctx, cancel := context.WithTimeout(ctx, queryTimeout)
				defer cancel()
				total, err := q.evaluate(ctx, "backlog", testApp)
				if m := measureQuery(core.AutoscaleTarget{Metric: "query:backlog", Value: 100}, 10, total, err); m.Problem != "" {
					return errors.New(m.Problem) // It forbids scaling down.
				}
				return nil
			}
		},
	})
}

func TestQueryWithPrivateCAAndTenant(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, vector(r.Header.Get("X-Scope-OrgID")))
	}))
	defer server.Close()
	caFile := filepath.Join(t.TempDir(), "ca.crt")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := os.WriteFile(caFile, certificate, 0o600); err != nil {
		t.Fatal(err)
	}

	q, err := readQueries(t, "url: "+server.URL+"\ncaFile: "+caFile+"\nheaders: {X-Scope-OrgID: '7'}\nqueries: {tenant: up}")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := q.evaluate(t.Context(), "tenant", testApp); got != 7 {
		t.Errorf("evaluate() = %v, %v, want 7", got, err)
	}
}
