package server

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/takeover"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

func TestLeaderKeepsMarathonsName(t *testing.T) {
	const own = "here:1"
	retired := installation.MarathonAddresses{HTTP: installation.ListenAddress{Port: 8080}, HTTPS: installation.ListenAddress{Port: 443}}
	members := []string{"203.0.113.201:8080", "M1:8080"}

	for name, c := range map[string]struct {
		scheme  string
		members []string
		retired installation.MarathonAddresses
		port    int
		header  http.Header
		want    string
	}{
		"own address":            {members: members, retired: retired, port: 8081, want: own},
		"standby of Stadion":     {members: members, header: http.Header{types.ViaHeader: {"1.1 m2:8081"}}, want: own},
		"standby of Marathon":    {members: members, header: http.Header{types.ViaHeader: {"1.1 203.0.113.201:8080"}}, want: "M1:8080"},
		"both standbys":          {members: members, header: http.Header{types.ViaHeader: {"1.1 m2:8081, 1.1 M1:8080"}}, want: "M1:8080"},
		"no local Marathon":      {members: members[:1], header: http.Header{types.ViaHeader: {"1.1 203.0.113.201:8080"}}, want: own},
		"named by its address":   {members: []string{"127.0.1.1:80"}, retired: retired, port: 8080, want: "127.0.1.1:80"},
		"retired here":           {members: members, retired: retired, port: 8080, want: "M1:8080"},
		"retired elsewhere":      {members: members, header: http.Header{types.MarathonAddressHeader: {"true"}}, want: "M1:8080"},
		"down at the takeover":   {members: members[:1], retired: retired, port: 8080, want: "m1:8080"},
		"plain HTTP is disabled": {scheme: "https", members: members, retired: retired, port: 443, want: "M1:443"},
	} {
		front := newLeadingFrontend(t, state.New())
		front.marathon = &marathonAddress{hostname: "m1", scheme: cmp.Or(c.scheme, "http"), retired: c.retired}
		front.marathon.setMembers(t.Context(), takeover.Members{Scheme: "http", Addresses: c.members})

		for _, path := range []string{"/v2/leader", "/v2/info"} {
			ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{Port: c.port})
			request := httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil)
			maps.Copy(request.Header, c.header)
			got := httptest.NewRecorder()
			front.marathon.markRequests(http.HandlerFunc(front.serveAPI)).ServeHTTP(got, request)

			header := got.Header().Get("X-Marathon-Leader")
			if !strings.Contains(got.Body.String(), `"leader":"`+c.want+`"`) || !strings.HasSuffix(header, "//"+c.want) {
				t.Errorf("%s: %s has the header %q and the body %.150s, want the leader %s", name, path, header, got.Body, c.want)
			}
		}
		front.stopLeading()
	}
}

func TestStreamThatHasLostItsPasswordIsRedirectedOnce(t *testing.T) {
	const path, origin = "/v2/events?event_type=a", "http://localhost:8080/v2/events?event_type=a"
	redirect := func(m *marathonAddress, header http.Header) string {
		request := httptest.NewRequest(http.MethodGet, "http://m1:8081"+path, nil)
		request.Header = header
		response := httptest.NewRecorder()
		m.recoverPassword(response, request)
		return response.Header().Get("Location")
	}

	m := &marathonAddress{}
	if got := redirect(m, http.Header{"Referer": {origin}}); got != "" {
		t.Errorf("a cluster without a takeover redirects to %s", got)
	}

	m.setMembers(t.Context(), takeover.Members{})
	if got := redirect(m, http.Header{"Referer": {origin}}); got != path {
		t.Errorf("got the redirect %q, want %q", got, path)
	}

	for name, header := range map[string]http.Header{
		"no referrer":    {},
		"wrong password": {"Referer": {origin}, "Authorization": {"Basic eDp5"}},
		"forwarded":      {"Referer": {origin}, types.ViaHeader: {"1.1 m1:8080"}},
		"second attempt": {"Referer": {"http://m1:8081" + path}},
		"web page":       {"Referer": {"http://example.com/"}},
	} {
		if got := redirect(m, header); got != "" {
			t.Errorf("%s: got a redirect to %s, want 401", name, got)
		}
	}
}
