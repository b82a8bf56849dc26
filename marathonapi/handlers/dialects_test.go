package handlers

import (
	"bufio"
	"net/http"
	"strings"
	"testing"

	"stadion/marathonapi/types"
)

// TestEventsOfJobs checks that /v1/events carries only job events and that /v2/events omits them unless requested.
func TestEventsOfJobs(t *testing.T) {
	const app, job = "event: api_post_event", "event: job_"
	r, streams := newRig(t, Config{}, nil), map[string]*bufio.Scanner{}
	for path, own := range map[string]string{types.EventsPath: app, types.JobEventsPath: job} {
		req, _ := http.NewRequest(http.MethodGet, r.web.URL+path, nil)
		req.Header.Set("Accept", typeEventStream)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		streams[own] = bufio.NewScanner(res.Body)
	}
	for _, id := range []string{"a", "b"} {
		r.must(201, "POST", "/v1/jobs", `{"id":"`+id+`","run":{"cpus":1,"mem":32,"disk":0,"cmd":"work"}}`)
		r.must(201, "POST", "/v2/apps", `{"id":"`+id+`","cmd":"serve"}`)
	}
	for own, lines := range streams {
		heard := ""
		for strings.Count(heard, own) < 2 && lines.Scan() {
			heard += lines.Text() + "\n"
		}
		if strings.Count(heard, own) != 2 || strings.Count(heard, app)+strings.Count(heard, job) != 2 {
			t.Errorf("the stream for %q has\n%s", own, heard)
		}
	}
}
