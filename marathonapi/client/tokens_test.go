package client

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTokenFileIsReadForEachRequest(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, `{"name": %q}`, r.Header.Get("Authorization"))
	}))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "token")
	c, err := New([]string{server.URL}, Options{User: "ann", Password: "x", Token: TokenFromFile(file)})
	if err != nil {
		t.Fatal(err)
	}
	for content, want := range map[string]string{"one\n": "Bearer one", " two": "Bearer two", "": "must contain one token",
		"a\nb": "must contain one token"} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if user, err := c.WhoAmI(t.Context()); user.Name != want && !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("WhoAmI() with the token file %q = %q, %v; want %q", content, user.Name, err, want)
		}
	}
}

func TestCredentialsDoNotFollowRedirectToHTTP(t *testing.T) {
	plain := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the HTTP server received a request with the credentials %q, want no request", r.Header.Get("Authorization"))
	}))
	defer plain.Close()
	secure := httptest.NewTLSServer(http.RedirectHandler(plain.URL, http.StatusFound))
	defer secure.Close()
	c, err := New([]string{secure.URL}, Options{Token: StaticToken("secret")})
	if err != nil {
		t.Fatal(err)
	}
	c.http.Transport = secure.Client().Transport
	if _, err := c.WhoAmI(t.Context()); !strings.Contains(fmt.Sprint(err), "redirected an HTTPS request") {
		t.Errorf("WhoAmI() returned %v, want an error about the redirect", err)
	}
}
