package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"

	"stadion/core/badreplies"
)

// The takeover reads Marathon with this client. The importer tests what it makes of the bodies.
func TestClientSurvivesBadReplies(t *testing.T) {
	badreplies.Play(t, badreplies.Client{
		Healthy:    http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"leader": "a:8080"}`) }),
		Partial:    `{}`,
		IsOnDemand: true,
		Start: func(t *testing.T, url string) badreplies.Attempt {
			c, err := New([]string{url}, Options{IsInCluster: true})
			if err != nil {
				t.Fatal(err)
			}
			c.maxBytes = 1 << 20 // The test would take 1 GiB otherwise.

			return func(ctx context.Context) error {
				var info struct{ Leader string }
				if err := c.Get(ctx, "/v2/leader", &info); err != nil || info.Leader != "" {
					return err
				}
				return errors.New("the response names no leader")
			}
		},
	})
}
