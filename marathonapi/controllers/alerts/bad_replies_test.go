package alerts

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"stadion/core/badreplies"
)

func TestAlertmanagerSurvivesBadReplies(t *testing.T) {
	badreplies.Play(t, badreplies.Client{
		Healthy:     http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
		IgnoresBody: true,
		Start: func(t *testing.T, url string) badreplies.Attempt {
			r := &rig{t: t}
			r.start("", Flags{AlertmanagerURLs: []string{url}})
			r.set(restarting("/web"))
			r.wait(evaluationInterval)

			return func(ctx context.Context) error {
				failures := r.counts[metricFailures]
				r.now = r.now.Add(resendInterval)
				r.c.runRound(ctx, r.now)
				if len(r.c.firing) != 1 {
					t.Errorf("firing alerts = %v, want one", r.c.firing)
				}
				if r.counts[metricFailures] > failures {
					return errors.New("the post has failed")
				}
				return nil
			}
		},
	})
}
