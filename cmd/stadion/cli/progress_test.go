package cli

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/cmd/stadion/cli/waiting"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// U-31, U-32: without a terminal, a wait times out after 15 minutes and prints one line per minute. A message is not
// repeated if only its age has changed. The wait ends sooner if the server stays unreachable.
func TestPollInPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		c := &invocation{ctx: t.Context(), command: &cobra.Command{}, log: &terminal.Stream{Writer: &log}}
		began := time.Now()
		err := c.poll(c.waitTimeout(0), "", func() (*waiting.Progress, error) {
			return &waiting.Progress{Text: "new 0 of 1", Reason: "No agent fits, for " + format.Duration(time.Since(began))}, nil
		})
		if lines := strings.Count(log.String(), "\n"); toError(err).Code != exitTimeout ||
			time.Since(began) != 15*time.Minute || lines < 15 || lines > 30 {
			t.Errorf("after %v and %d lines: %v", time.Since(began), lines, err)
		}
		began = time.Now()
		err = c.poll(0, "", func() (*waiting.Progress, error) { return nil, &core.Error{Kind: core.Unavailable} })
		if toError(err).Code != exitNoServer || time.Since(began) != waiting.MaxOutage {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestPollDoesNotRepeatACauseForEachRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		c := &invocation{ctx: t.Context(), command: &cobra.Command{}, log: &terminal.Stream{Writer: &log}}

		reasons := []string{
			"", "It has failed 2 times. Retrying in 1 s.", "It has failed 2 times.", "It has failed 3 times. Retrying in 2 s.",
		}
		err := c.poll(0, "", func() (*waiting.Progress, error) {
			if reasons = reasons[1:]; len(reasons) == 0 {
				return nil, nil
			}
			return &waiting.Progress{Text: "0 of 1", Reason: reasons[0]}, nil
		})
		if err != nil || strings.Count(log.String(), "\n") != 1 {
			t.Errorf("poll() = %v with the output %q, want one line", err, log.String())
		}
	})
}

func TestOnlyUnusualWaitsAreExplained(t *testing.T) {
	for _, c := range []struct {
		reason         string
		deadline, want time.Duration
	}{{"health", time.Hour, longWait}, {"resources", time.Hour, briefProblem}, {"health", deadlineNotice + time.Second, time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			w := new(invocation).newWatcher(&changeOptions{}, "/web")
			w.specs["/web"].StatusDetail = &types.StatusDetail{
				Diagnosis: &core.Diagnosis{Reason: c.reason, Sentence: "It fails.", HasProblem: true},
				Release:   &types.ReleaseStatus{Policy: core.RollbackPolicy{Failures: 1}},
				Stable:    &types.VersionRef{},
			}

			start, deadline := time.Now(), core.ReleaseDeadline{At: w.now().Add(c.deadline)}
			for w.progressRow(types.DeploymentStep{Spec: "/web", Desired: 1}, deadline).Reason == "" {
				time.Sleep(time.Second)
			}
			if got := time.Since(start); got != c.want {
				t.Errorf("%+v: the wait was explained after %v", c, got)
			}
		})
	}
}

func TestWaitSendsAtMostFourRequestsPerSecond(t *testing.T) {
	for _, requestsPerCheck := range []int{1, 2, 5} {
		synctest.Test(t, func(t *testing.T) {
			api := client.NewInProcess(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), 1)
			c := &invocation{ctx: t.Context(), api: api, log: &terminal.Stream{Writer: io.Discard}}
			err := c.poll(time.Minute, "", func() (p *waiting.Progress, err error) {
				for range requestsPerCheck {
					err = api.Get(c.ctx, "/", nil)
				}
				return &waiting.Progress{}, err
			})

			// The last check follows the timeout. The first second has up to five requests, and each later one has two.
			sent := int(api.SentRequests()) - requestsPerCheck
			if toError(err).Code != exitTimeout || sent < 2*60 || sent > 2*60+5 {
				t.Errorf("poll() = %v after %d requests in a minute, with %d for each check", err, sent, requestsPerCheck)
			}
		})
	}
}
