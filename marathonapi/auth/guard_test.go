package auth

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"stadion/core"
)

// newTestGuard returns a Guard that wraps next, and the Guard's log entries.
func newTestGuard(t *testing.T, next http.HandlerFunc) (*Guard, *observer.ObservedLogs) {
	t.Helper()
	core, seen := observer.New(zapcore.InfoLevel)
	users, err := ReadUsers("u:geheim", writeTempFile(t, "v:"+hashed(t, "other")+"\n"))
	if err != nil {
		t.Fatal(err)
	}
	return &Guard{Authenticator: func() Authenticator {
		return NewBasic(users, "Mesosphere")
	}, Rules: func() *Rules {
		return nil
	}, Audit: zap.New(core), IsLeader: func() bool {
		return true
	}, Mask: regexp.MustCompile(DefaultMask), Next: next}, seen
}

func sendRequest(g *Guard, method, path, user, password string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(`{"env":{"K":"geheim"}}`))
	if user != "" {
		r.SetBasicAuth(user, password)
	}
	r.Header.Set("X-Forwarded-For", "10.1.2.3")
	g.ServeHTTP(w, r)
	return w
}

// An audit entry records the user, address, operation, deployment and outcome, but never a body, query or password
// (S8).
func TestAudit(t *testing.T) { // S1, S8
	leads := true
	g, seen := newTestGuard(t, func(w http.ResponseWriter, r *http.Request) {
		if ActorFromContext(r.Context()).Name != "u" {
			t.Error("the request context does not contain the actor u")
		}
		w.Header().Set("Marathon-Deployment-Id", "d-1")
		w.WriteHeader(http.StatusCreated)
	})
	g.IsLeader = func() bool { return leads }
	for _, c := range []struct {
		method, path, password string
		leads                  bool
		status, entries        int
	}{
		{"POST", "/v2/apps?x=geheim", "geheim", true, 201, 1},
		{"GET", "/v2/apps", "geheim", true, 201, 0},
		{"POST", "/v2/apps", "geheim", false, 201, 0}, // the leader logs it
		{"PUT", "/v2/apps/a", "wrong", true, 401, 1},
		{"GET", "/ping", "wrong", true, 401, 1}, // every path, and every rejected attempt
	} {
		leads = c.leads
		w := sendRequest(g, c.method, c.path, "u", c.password)
		entries := seen.TakeAll()
		if w.Code != c.status || len(entries) != c.entries {
			t.Errorf("%s %s: status %d with %d entries, want %d with %d", c.method, c.path, w.Code, len(entries),
				c.status, c.entries)
		}
		if w.Code == 401 && (w.Header().Get("WWW-Authenticate") != `basic realm="Mesosphere"` ||
			w.Header().Get("X-Marathon-Leader") != "") {
			t.Errorf("challenge %v", w.Header())
		}
		for _, e := range entries {
			f := e.ContextMap()
			if f["user"] != "u" || f["from"] != "192.0.2.1:1234" || f["method"] != c.method ||
				f["status"] != int64(c.status) || (f["deployment"] == "d-1") != (c.status == 201) {
				t.Errorf("entry %v", f)
			}
			for k, v := range f {
				if s, ok := v.(string); ok && strings.Contains(s, "geheim") {
					t.Errorf("%s exposes a secret: %s", k, s)
				}
			}
		}
	}
}

// The guard masks secrets in the changes that the API records.
func TestAuditMasksChanges(t *testing.T) { // S7
	g, seen := newTestGuard(t, func(_ http.ResponseWriter, r *http.Request) {
		AuditRecordFrom(r.Context()).Add(Entry{Diff: map[string]FieldChange{"env": {To: json.RawMessage(
			`{"STRIPE_KEY":"geheim"}`)}, "labels": {To: json.RawMessage(`{"PASSWORD":"geheim"}`)}}})
	})
	sendRequest(g, "PUT", "/v2/apps/a", "u", "geheim")
	raw, err := json.Marshal(seen.TakeAll()[0].ContextMap())
	if text := string(raw); err != nil || strings.Contains(text, "geheim") || !strings.Contains(text, "STRIPE_KEY") {
		t.Errorf("entry = %s, %v; want the name of the variable without its value", text, err)
	}
}

// TestAuditNamesDryRuns checks that a dry run cannot be mistaken for a real change in the audit log.
func TestAuditNamesDryRuns(t *testing.T) { // S8
	g, seen := newTestGuard(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery != "" {
			AuditRecordFrom(r.Context()).MarkDryRun()
		}
	})
	sendRequest(g, "DELETE", "/v2/apps/a?dryRun=true", "u", "geheim")
	sendRequest(g, "DELETE", "/v2/apps/a", "u", "geheim")
	if all := seen.TakeAll(); all[0].ContextMap()["dryRun"] != true || all[1].ContextMap()["dryRun"] != nil {
		t.Errorf("log fields = %v, %v; want dryRun in the first entry only", all[0].ContextMap(), all[1].ContextMap())
	}
}

// A wrong password, an unknown user and missing credentials get the same response (S1). /ping can be left open.
func TestRejectionsAreIdentical(t *testing.T) { // S1
	g, _ := newTestGuard(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })
	first := sendRequest(g, "GET", "/v2/apps", "v", "wrong")
	for _, c := range [][2]string{{"v", ""}, {"nobody", "other"}, {"u", "wrong"}, {"", ""}} {
		w := sendRequest(g, "GET", "/v2/apps", c[0], c[1])
		if w.Code != 401 || w.Body.String() != first.Body.String() ||
			w.Header().Get("WWW-Authenticate") != first.Header().Get("WWW-Authenticate") {
			t.Errorf("%v: response = %d %s, want the same 401 response as the first", c, w.Code, w.Body)
		}
	}
	g.PublicPaths = map[string]bool{"/ping": true}
	if w := sendRequest(g, "GET", "/ping", "", ""); w.Code != 200 {
		t.Errorf("open ping: %d", w.Code)
	}
	if w := sendRequest(g, "GET", "/ping/", "", ""); w.Code != 401 {
		t.Errorf("GET /ping/ without credentials = %d, want 401", w.Code)
	}
}

// A page on another site cannot make changes with the browser's saved password. Other clients are not restricted.
func TestCrossSiteRequests(t *testing.T) { // S10
	reached := false
	g, logs := newTestGuard(t, func(http.ResponseWriter, *http.Request) { reached = true })
	g.Origins = []string{"http://friend"}
	for _, c := range []struct {
		method, site, origin, forwarded string
		passes                          bool
	}{
		{"POST", "", "", "", true}, // not a browser
		{"POST", "same-origin", "http://here", "", true},
		{"POST", "none", "", "", true},
		{"POST", "cross-site", "http://evil", "", false},
		{"POST", "cross-site", "http://evil", "evil", false},
		{"POST", "same-site", "http://other.example.com", "", false},
		{"POST", "cross-site", "http://friend", "", true},
		{"GET", "cross-site", "http://evil", "", true}, // CORS governs reads
		// Browsers do not send Sec-Fetch-Site to a hostname over plain HTTP.
		{"POST", "", "http://example.com", "", true},
		{"POST", "", "http://example.com:81", "", false},
		{"POST", "", "http://evil", "", false},
		{"DELETE", "", "null", "", false},
		{"POST", "", "http://friend", "", true},
		{"POST", "", "http://outside:8080", "outside:8080", true}, // behind a proxy
		{"POST", "", "http://outside", "outside, between", true},
		{"POST", "", "http://evil", "outside", false},
	} {
		reached = false
		w, r := httptest.NewRecorder(), httptest.NewRequest(c.method, "http://example.com/v2/groups", nil)
		r.SetBasicAuth("u", "geheim")
		for name, v := range map[string]string{"Sec-Fetch-Site": c.site, "Origin": c.origin,
			"X-Forwarded-Host": c.forwarded} {
			if v != "" {
				r.Header.Set(name, v)
			}
		}
		if g.ServeHTTP(w, r); reached != c.passes || !c.passes && w.Code != http.StatusForbidden {
			t.Errorf("case %+v: status = %d, want the request to pass or get 403, as the case specifies", c, w.Code)
		}
		if entries := logs.TakeAll(); c.method != "GET" && len(entries) != 1 {
			t.Errorf("case %+v: the audit log has %d entries, want 1", c, len(entries))
		}
	}
}

// A standby authenticates the user and leaves authorization to the leader. The standby's own rules have no effect.
func TestStandbyLeavesAuthorizationToLeader(t *testing.T) { // S6
	passed := 0
	g, seen := newTestGuard(t, func(_ http.ResponseWriter, r *http.Request) {
		passed++
		if user, password, _ := r.BasicAuth(); user != "u" || password != "geheim" {
			t.Error("the identity does not travel")
		}
	})
	g.Rules, g.IsLeader = func() *Rules { return &Rules{} }, func() bool { return false }
	if sendRequest(g, "DELETE", "/v2/leader", "u", "geheim"); passed != 1 || seen.Len() != 0 {
		t.Errorf("passed %d, entries %d", passed, seen.Len())
	}
	if w := sendRequest(g, "DELETE", "/v2/leader", "u", "wrong"); passed != 1 || w.Code != 401 {
		t.Errorf("passed %d, status %d", passed, w.Code)
	}
}

// An audit entry lists the differences without secrets, and its size is limited.
func TestRecord(t *testing.T) { // S7, S8
	r := &AuditRecord{mask: regexp.MustCompile(DefaultMask)}
	r.Add(Entry{ID: "/a", Change: "update", Diff: map[string]FieldChange{
		"env": {json.RawMessage(`{"DB_PASSWORD":"one","LANG":"de","S":{"secret":"ref"}}`),
			json.RawMessage(`{"DB_PASSWORD":"two","LANG":"en"}`)},
		"container": {To: json.RawMessage(`{"docker":{"parameters":[{"key":"env","value":"API_TOKEN=three"},{"key":"hostname","value":"h"}]}}`)},
		"cmd":       {To: json.RawMessage(`"` + strings.Repeat("x", 2*maxValueBytes) + `"`)},
		"instances": {json.RawMessage(`1`), json.RawMessage(`2`)},
	}})
	text, err := json.Marshal(r.entries)
	if err != nil {
		t.Fatal(err)
	}
	for _, secret := range []string{"one", "two", "three"} {
		if strings.Contains(string(text), secret) {
			t.Errorf("the audit entry exposes %s: %s", secret, text)
		}
	}
	for _, told := range []string{`"LANG":"xxxxxxxx"`, `"hostname"`, `"instances":{"from":1,"to":2}`} {
		if !strings.Contains(string(text), told) {
			t.Errorf("the audit entry does not contain %s: %s", told, text)
		}
	}
	if len(text) > 2*maxValueBytes {
		t.Errorf("%d bytes", len(text))
	}
	for range 3 * maxEntries {
		r.Add(Entry{ID: core.PathID("/x"), Change: "remove"})
	}
	if list, more := r.Collect(); len(list) != maxEntries || more != 2*maxEntries+1 {
		t.Errorf("%d entries and %d more", len(list), more)
	}
	var none *AuditRecord
	none.Add(Entry{})
	none.Defer(func() { t.Error("Defer() on a nil AuditRecord called its callback") })
}

// The response does not wait for the audit entry, because computing the diff would double the latency of a small
// request.
func TestResponsePrecedesAuditEntry(t *testing.T) {
	answered, asked := make(chan struct{}), make(chan bool, 1)
	g := &Guard{Authenticator: func() Authenticator {
		return nil
	}, Rules: func() *Rules {
		return nil
	}, IsLeader: func() bool {
		return true
	}, Audit: zap.New(zapcore.NewNopCore()), Next: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		AuditRecordFrom(r.Context()).Defer(func() { t.Error("a deferred audit callback ran for an attempt that is retried") })
		AuditRecordFrom(r.Context()).Defer(func() {
			select {
			case <-answered:
				asked <- true
			case <-time.After(time.Minute):
				asked <- false
			}
		})
		w.Header().Set("Content-Length", "2")
		_, _ = w.Write([]byte("{}"))
	})}
	web := httptest.NewServer(g)
	defer web.Close()
	res, err := http.Post(web.URL, "application/json", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(res.Body)
	_ = res.Body.Close()
	close(answered)
	if err != nil || string(text) != "{}" || len(res.TransferEncoding) > 0 {
		t.Errorf("response = %q, transfer encoding %v, error %v; want {} without chunking", text, res.TransferEncoding, err)
	}
	if !<-asked {
		t.Error("the audit entry was created before the client received its response")
	}
}

func TestDNSRebinding(t *testing.T) { // S10
	g, _ := newTestGuard(t, func(http.ResponseWriter, *http.Request) {})
	g.Authenticator, g.AllowedHost = func() Authenticator { return NewBasic(nil, "") }, "box"
	for host, want := range map[string]int{"evil.test": 403, "localhost": 200, "127.0.0.1": 200, "[::1]": 200, "box": 200} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "http://"+host+":8080/v2/apps", nil)
		r.Header.Set("Origin", "http://"+r.Host)
		if g.ServeHTTP(w, r); w.Code != want {
			t.Errorf("host %s: got the wrong status %d", host, w.Code)
		}
	}
}

func TestDNSRebindingCannotRead(t *testing.T) {
	g, _ := newTestGuard(t, func(http.ResponseWriter, *http.Request) {})
	g.Authenticator, g.AllowedHost = func() Authenticator { return nil }, "box.example"
	for host, want := range map[string]int{"evil.example": 403, "evil.example.": 403, "localhost.example": 403,
		"localhost": 200, "127.0.0.1": 200, "[::1]": 200, "box.example": 200, "host.docker.internal": 200, "Marathon.Mesos.": 200} {
		w := httptest.NewRecorder()
		if g.ServeHTTP(w, httptest.NewRequest("GET", "http://"+host+":8080/v2/apps", nil)); w.Code != want {
			t.Errorf("host %s has the status %d, want %d", host, w.Code, want)
		}
	}
}

// TestAnchoredMask checks that a mask is matched against the key, not the surrounding text (S7).
func TestAnchoredMask(t *testing.T) {
	r := &AuditRecord{mask: regexp.MustCompile(`^DB_|_PIN$`)}
	for _, v := range []string{`{"DB_URL":"4711"}`, `{"a":{"SIM_PIN": "4711"}}`} {
		if got := r.sanitize("labels", []byte(v), nil); strings.Contains(string(got), "4711") {
			t.Errorf("the record holds %s", got)
		}
	}
}

func TestRecordHidesPasswordsInsideValues(t *testing.T) {
	record := &AuditRecord{mask: regexp.MustCompile(DefaultMask)}
	record.Add(Entry{ID: "/a", Command: []string{"psql", "postgres://u:HIDE@h/db"}, Diff: map[string]FieldChange{
		"cmd":   {From: []byte(`"app --password HIDE"`), To: []byte(`"app --password=HIDE"`)},
		"args":  {To: []byte(`["app","--password","HIDE"]`)},
		"env":   {To: []byte(`{"DATABASE_URL":"postgres://u:HIDE@h/db"}`)},
		"fetch": {To: []byte(`[{"uri":"https://u:HIDE@h/x?token=HIDE"}]`)},
	}})
	entries, _ := record.Collect()
	got, err := json.Marshal(entries)
	if err != nil || strings.Contains(string(got), "HIDE") || !strings.Contains(string(got), "u:xxxxxxxx@h/db") {
		t.Errorf("audit entries = %s, %v; want the passwords replaced and the rest kept", got, err)
	}
}
