package client

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"testing"

	"stadion/core/pkitest"
)

func TestClientFollowsItsCAFile(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()

	other := pkitest.New(t)
	otherCA := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: other.Cert.Raw})
	serverCA := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	c, err := New([]string{server.URL}, Options{CAFile: other.File})
	if err != nil {
		t.Fatal(err)
	}

	for _, step := range []struct {
		name      string
		contents  []byte
		isTrusted bool
	}{
		{"another CA", otherCA, false},
		{"the CA is added", slices.Concat(otherCA, serverCA), true},
		{"the file is half written", otherCA[:100], true},
		{"the CA is removed", otherCA, false},
	} {
		if err := os.WriteFile(other.File, step.contents, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := c.Get(t.Context(), "/ping", nil); (err == nil) != step.isTrusted {
			t.Errorf("%s: Get() = %v, want success: %t", step.name, err, step.isTrusted)
		}
	}
}
