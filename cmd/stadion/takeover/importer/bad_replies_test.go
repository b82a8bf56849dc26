package importer

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"stadion/core/badreplies"
	"stadion/core/outbound"
	"stadion/marathonapi/client"
)

// No bad reply may pass for a Marathon with fewer apps, pods, tasks or deployments, because the takeover would lose them.
func TestFetchSurvivesBadReplies(t *testing.T) {
	responses := map[string]string{
		"/v2/info":          `{"version": "1.11.30", "frameworkId": "f"}`,
		"/v2/deployments":   `[]`,
		"/v2/groups":        `{"id": "/", "apps": [], "groups": []}`,
		"/v2/pods":          `[{"id": "/pod"}]`,
		"/v2/pods/::status": `[{"id": "/pod"}]`,
		"/v2/tasks":         `{"tasks": []}`,
	}
	marathon := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, exists := responses[r.URL.Path]; exists {
			_, _ = fmt.Fprint(w, body)
		} else {
			http.NotFound(w, r)
		}
	})

	start := func(t *testing.T, url string) badreplies.Attempt {
		// The client's own transport is out of reach here. Its package plays the table against it.
		transport := &outbound.Transport{Next: http.DefaultTransport, MaxBytes: 1 << 20, IgnoresPauses: true}
		c, err := client.New([]string{url}, client.Options{HTTP: &http.Client{Transport: transport, Timeout: time.Minute}})
		if err != nil {
			t.Fatal(err)
		}
		return func(ctx context.Context) error { return (&Fetcher{marathon: c}).fetchResponses(ctx, &Source{}) }
	}
	for path := range responses {
		t.Run(path, func(t *testing.T) {
			badreplies.Play(t, badreplies.Client{Healthy: marathon, Path: path, Partial: `{}`, IsOnDemand: true, Start: start})
		})
	}
}

func TestInfoWithEscapeSequenceIsRejected(t *testing.T) {
	for value, isValid := range map[string]bool{`"a\n"`: true, `["a", 1]`: true, `"\u001b[2J"`: false, `["\u009b2J"]`: false} {
		if _, err := parseInfo([]byte(`{"marathon_config": {"webui_url": ` + value + `}}`)); (err == nil) != isValid {
			t.Errorf("parseInfo() with the value %s = %v, want it to be valid: %t", value, err, isValid)
		}
	}
}
