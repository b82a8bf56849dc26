package minimesos

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// Cross-site requests from a browser, by form or by fetch, are rejected. Other clients send no origin and are accepted.
func TestCrossSiteRequests(t *testing.T) {
	c := testCluster(t, 1, nil)
	f := newFramework(t, c, "web")
	f.subscribe()
	form := func(more http.Header) http.Header {
		more.Set("Content-Type", "application/x-www-form-urlencoded")
		return more
	}
	for name, header := range map[string]http.Header{"by its origin": {"Origin": {"http://evil.example"}},
		"as with a name that points here": {"Origin": {"http://" + c.Addr()}},
		"by the browser's word":           {"Sec-Fetch-Site": {"cross-site"}}} {
		if status, text := post(t, c, "/master/teardown", form(header),
			"frameworkId="+f.id); status != http.StatusForbidden {
			t.Errorf("foreign %s: %d %q", name, status, text)
		}
	}
	if status, text := post(t, c, "/master/teardown", form(http.Header{}),
		"frameworkId="+f.id); status != http.StatusOK {
		t.Errorf("no page: %d %q", status, text)
	}
}

func TestDNSRebindingCannotRead(t *testing.T) {
	handler := RejectBrowserRequests(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), "agent.example")
	for host, want := range map[string]int{"evil.example": 403, "agent.example": 200, "localhost": 200, "127.0.0.1": 200} {
		w := httptest.NewRecorder()
		if handler.ServeHTTP(w, httptest.NewRequest("GET", "http://"+host+":5051/state", nil)); w.Code != want {
			t.Errorf("host %s has the status %d, want %d", host, w.Code, want)
		}
	}
}
