package cli

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"stadion/core"
	"stadion/core/format"
)

// U-31, U-32: without a terminal, a wait times out after 15 minutes and prints one line per minute. A message is not
// repeated if only its age has changed. The wait ends sooner if the server stays unreachable.
func TestPollInPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		c := &invocation{ctx: t.Context(), command: &cobra.Command{}, log: &stream{Writer: &log}}
		began := time.Now()
		err := c.poll(c.waitTimeout(0), "", func() (*progress, error) {
			return &progress{text: "new 0 of 1", reason: "No agent fits, for " + format.Duration(time.Since(began))}, nil
		})
		if lines := strings.Count(log.String(), "\n"); toError(err).Code != exitTimeout ||
			time.Since(began) != 15*time.Minute || lines < 15 || lines > 30 {
			t.Errorf("after %v and %d lines: %v", time.Since(began), lines, err)
		}
		began = time.Now()
		err = c.poll(0, "", func() (*progress, error) { return nil, &core.Error{Kind: core.Unavailable} })
		if toError(err).Code != exitNoServer || time.Since(began) != maxOutage {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestHintAddsServerFlags(t *testing.T) {
	c := &invocation{commonFlags: commonFlags{servers: Connection{context: "staging"}}}
	for text, want := range map[string]string{
		"See: stadion run --help":                "See: stadion run --help",
		"Again: stadion set /web cmd=--help":     "Again: stadion --context staging set /web cmd=--help",
		"Do: stadion list   See: stadion --help": "Do: stadion --context staging list   See: stadion --help",
	} {
		if got := c.addServerFlags(text); got != want {
			t.Errorf("hint(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestPollDoesNotRepeatACauseForEachRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		c := &invocation{ctx: t.Context(), command: &cobra.Command{}, log: &stream{Writer: &log}}

		reasons := []string{
			"", "It has failed 2 times. Retrying in 1 s.", "It has failed 2 times.", "It has failed 3 times. Retrying in 2 s.",
		}
		err := c.poll(0, "", func() (*progress, error) {
			if reasons = reasons[1:]; len(reasons) == 0 {
				return nil, nil
			}
			return &progress{text: "0 of 1", reason: reasons[0]}, nil
		})
		if err != nil || strings.Count(log.String(), "\n") != 1 {
			t.Errorf("poll() = %v with the output %q, want one line", err, log.String())
		}
	})
}

func TestDeadlineIsHiddenAtTheStartOfARelease(t *testing.T) {
	for _, c := range []struct {
		elapsed, remaining time.Duration
		isShown            bool
	}{{0, 5 * time.Minute, false}, {2 * time.Minute, 3 * time.Minute, true}, {0, 5 * time.Second, true}} {
		w := &changeWatcher{invocation: &invocation{}}
		w.since = w.now().Add(-c.elapsed)
		if got := w.describeDeadline(core.ReleaseDeadline{At: w.now().Add(c.remaining)}); (got != "") != c.isShown {
			t.Errorf("describeDeadline() = %q after %v with %v left, want a sentence: %t", got, c.elapsed, c.remaining, c.isShown)
		}
	}
}

func TestProgressLogShowsNewCountsAndCauses(t *testing.T) {
	var log progressLog
	for _, c := range []struct {
		text, reason string
		isNew        bool
	}{
		{"0 of 2", "", true},
		{"0 of 2", "No agent has fit for 9 seconds.", true},
		{"0 of 2", "No agent has fit for 10 seconds.", false},
		{"0 of 2", "The check fails.", true},
		{"1 of 2", "The check fails.", true},
	} {
		if got := log.add(&progress{text: c.text, reason: c.reason}, false); got != c.isNew {
			t.Errorf("add(%q, %q) = %t, want %t", c.text, c.reason, got, c.isNew)
		}
	}
}
