package forward

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"stadion/marathonapi/types"
)

func TestStandbyWaitsLongerForBackupsAndRestores(t *testing.T) {
	const readTimeout = 10 * time.Millisecond
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(10 * readTimeout)
		_, _ = io.WriteString(w, "done")
	}))
	defer leader.Close()
	transport := newLeaderTransport(&http.Transport{ResponseHeaderTimeout: readTimeout, DisableKeepAlives: true})
	for _, path := range []string{types.BackupPath, types.RestorePath} {
		res, err := (&http.Client{Transport: transport}).Post(leader.URL+path, "", nil)
		if err != nil {
			t.Fatalf("POST %s = %v, want a response", path, err)
		}
		_ = res.Body.Close()
	}
}
