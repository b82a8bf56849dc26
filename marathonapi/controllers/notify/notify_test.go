package notify

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestMessageWithoutFieldsIsRetried(t *testing.T) {
	var requests atomic.Int32
	received := make(chan map[string]string, 1)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		var fields map[string]string
		if err := json.NewDecoder(r.Body).Decode(&fields); err != nil {
			t.Errorf("decode request: %v", err)
		}
		received <- fields
	}))
	defer web.Close()
	abandoned := make(chan error, 1)
	n := New(Config{Cluster: "prod", URL: web.URL}, func(err error) { abandoned <- err })
	go n.Run(t.Context())
	n.Send(Message{Path: "/web", About: "app /web", Subject: "Failing", Text: "exit code 1", Recipients: "ann"})
	select {
	case got := <-received:
		want := map[string]string{"subject": "[prod] Failing", "message": "exit code 1", "to": "ann"}
		if !maps.Equal(got, want) {
			t.Errorf("Send() delivered %v, want %v", got, want)
		}
	case err := <-abandoned:
		t.Errorf("Send() failed with %v, want a delivery on the second try", err)
	}
}
