package sso

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestSafePage(t *testing.T) {
	for _, page := range []string{"/", "/ui/", "/ui/apps/shop/web?tab=logs", "/docs/security", "/ui/apps/a%20b"} {
		if got := safePage(page); got != page {
			t.Errorf("safePage(%q) = %q, want it unchanged", page, got)
		}
	}
	for _, target := range []string{"", "*", "https://evil.test/ui/", "//evil.test/ui/", `/\evil.test`, "///evil.test",
		"javascript:alert(1)", "/ui/../..//evil.test", "/ui/%2e%2e/%2e%2e/task", `/ui/..\..\task`, "/ui/.\t./task", "/ui//x",
		"/v2/apps", "/auth/start", "/uix", "ui/", "/ui/\r\nSet-Cookie: a=b", "/ui/" + strings.Repeat("é", 500)} {
		if got := safePage(target); got != defaultPage {
			t.Errorf("safePage(%q) = %q, want %q", target, got, defaultPage)
		}
	}
}

func TestCookieIsAcceptedOnlyForOwnPages(t *testing.T) {
	s := &Service{Provider: &Provider{}}
	const socket = "GET /v2/tasks/a/exec Upgrade=websocket"
	for description, want := range map[string]bool{
		"POST /v2/apps Sec-Fetch-Site=same-origin":                       true,
		"GET /v2/apps Sec-Fetch-Site=same-origin":                        true,
		"GET /ui/apps Sec-Fetch-Site=cross-site Sec-Fetch-Dest=document": true,
		"GET /docs/ Sec-Fetch-Site=none Sec-Fetch-Dest=document":         true,
		"POST /ui/apps Origin=https://stadion.test":                      true,
		socket + " Origin=https://stadion.test":                          true,
		socket + " Origin=https://lb.test X-Forwarded-Host=lb.test":      true,

		"POST /ui/apps Sec-Fetch-Site=same-site Sec-Fetch-Dest=document": false,
		"POST /ui/apps":               false,
		"POST /ui/apps Origin=null":   false,
		"GET /v2/apps":                false,
		"GET /ui/ Origin=https://a.b": false,
		"GET /v2/apps Sec-Fetch-Site=same-site Sec-Fetch-Dest=document": false,
		"GET /ui/apps Sec-Fetch-Site=same-site Sec-Fetch-Dest=iframe":   false,
		"GET /ui/apps Sec-Fetch-Site=same-site Sec-Fetch-Dest=script":   false,
		"GET /ui/ Upgrade=websocket":                                    false,
		socket + " Origin=https://task.stadion.test":                    false,
		socket + " Origin=https://stadion.test:31000":                   false,
		socket + " Origin=http://stadion.test":                          false,
	} {
		words := strings.Fields(description)
		r := httptest.NewRequest(words[0], "https://stadion.test"+words[1], nil)
		for _, header := range words[2:] {
			name, value, _ := strings.Cut(header, "=")
			r.Header.Set(name, value)
		}
		if got := s.acceptsCookie(r); got != want {
			t.Errorf("acceptsCookie(%s) = %v, want %v", description, got, want)
		}
	}
}
