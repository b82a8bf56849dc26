package sso

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"go.uber.org/zap"
)

// Another site must not be able to finish a login that it started in the user's browser.
func TestCallbackRequiresTheStateOfItsLogin(t *testing.T) {
	for _, c := range []struct {
		cookie, state string
		want          int
	}{
		{"mine.verifier.", "mine", http.StatusForbidden}, // The state is accepted, and the provider rejects the code.
		{"mine.verifier.", "other", http.StatusBadRequest},
		{"mine.verifier.", "", http.StatusBadRequest},
		{"", "", http.StatusBadRequest},
	} {
		p := newTestProvider(t)
		s := &Service{Provider: p.Provider, Audit: zap.NewNop(), OnRejected: func() {}}
		r := httptest.NewRequest(http.MethodGet, CallbackPath+"?code=unknown&state="+c.state, nil)
		r.Header.Set("Cookie", loginCookie+"="+c.cookie)
		w := httptest.NewRecorder()
		s.finishBrowserLogin(w, r)
		if w.Code != c.want {
			t.Errorf("status with the cookie %q and the state %q = %d, want %d", c.cookie, c.state, w.Code, c.want)
		}
	}
}
