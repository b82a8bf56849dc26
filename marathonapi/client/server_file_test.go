package client

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
)

func TestCredentialsInTheServerFileTakePrecedence(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, isSent := r.BasicAuth()
		if isSent {
			fmt.Fprint(w, user, ":", password)
		}
	}))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "servers")
	for userInfo, want := range map[string]string{"": "own:secret", "admin:a%23b@": "admin:a#b", "@": ""} {
		writeErr := os.WriteFile(file, []byte("http://"+userInfo+server.Listener.Addr().String()), 0o600)
		c, err := New([]string{"file://" + file}, Options{User: "own", Password: "secret"})
		if err != nil {
			t.Fatal(writeErr, err)
		}
		res, err := c.Send(t.Context(), http.MethodGet, "/ping", nil)
		if err != nil || string(res.Body) != want {
			t.Errorf("with %q the response is %v, %v; want %q", userInfo, res, err, want)
		}
	}
}
