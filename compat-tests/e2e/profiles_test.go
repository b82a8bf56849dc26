package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

func TestProfilesNeedThePermissionSystem(t *testing.T) {
	t.Parallel()
	permissions := filepath.Join(t.TempDir(), "permissions")
	gateway := "127.0.0.1:" + strconv.Itoa(harness.NewPorts(t).Next(t))
	grant := func(lines string) {
		if err := os.WriteFile(permissions, []byte(lines), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	grant("root * /\n")
	s := harness.Dev(t, "--http_credentials", "root:pw", "--http_permissions_file", permissions, "--gateway_admin", gateway,
		"--gateway_http", "127.0.0.1:0")
	expect := func(profile, password string, want int) {
		t.Helper()
		for _, base := range []string{s.URL, "http://" + gateway} {
			harness.Await(t, time.Minute, base+" responds with "+strconv.Itoa(want), func() (bool, string) {
				request, _ := http.NewRequest(http.MethodGet, base+"/debug/pprof/"+profile, nil)
				if password != "" {
					request.SetBasicAuth("root", password)
				}
				response, err := http.DefaultClient.Do(request)
				if err != nil {
					return false, err.Error()
				}
				defer response.Body.Close()
				return response.StatusCode == want, response.Status
			})
		}
	}
	expect("heap", "pw", http.StatusOK)
	expect("profile?seconds=1", "pw", http.StatusOK)
	expect("cmdline", "pw", http.StatusNotFound)
	expect("heap", "", http.StatusUnauthorized)
	expect("heap", "wrong", http.StatusUnauthorized)
	grant("root view /\n")
	expect("heap", "pw", http.StatusForbidden)
}
