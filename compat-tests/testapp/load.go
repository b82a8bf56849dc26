package testapp

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"stadion/compat-tests/harness"
)

const (
	maxInFlight = 128
	// waitTimeout limits every wait. It is reached only if a test fails.
	waitTimeout = 3 * time.Minute
)

// Sender sends the nth request of a load. It must be safe for concurrent use.
type Sender func(n int) Result

// AwaitSuccess repeats a request until it succeeds.
func AwaitSuccess(t testing.TB, send Sender) {
	t.Helper()
	harness.Await(t, waitTimeout, "the app is served", func() (bool, string) {
		err := send(0).Err
		return err == nil, fmt.Sprint(err)
	})
}

// Load sends requests at a fixed rate, so that quick failures do not count more often than slow successes.
type Load struct {
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	results Results
}

// StartLoad sends requests until the load is stopped or the test finishes.
func StartLoad(t testing.TB, perSecond int, send Sender) *Load {
	ctx, cancel := context.WithCancel(t.Context())
	l := &Load{cancel: cancel}
	t.Cleanup(l.Stop)

	l.running.Go(func() {
		var requests errgroup.Group
		requests.SetLimit(maxInFlight)

		// Timers are too coarse to start each request of a high rate separately.
		batch := max(perSecond/100, 1)
		pace := time.Tick(time.Duration(batch) * time.Second / time.Duration(perSecond))
		for n := 0; ctx.Err() == nil; n++ {
			requests.Go(func() error { return l.record(send, n) })
			if n%batch == 0 {
				<-pace
			}
		}
		_ = requests.Wait() // The results contain every error.
	})
	return l
}

func (l *Load) record(send Sender, n int) error {
	sentAt := time.Now()
	result := send(n)
	result.SentAt, result.Duration = sentAt, time.Since(sentAt)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.results = append(l.results, result)
	return result.Err
}

// Stop stops the load and waits for the running requests.
func (l *Load) Stop() {
	l.cancel()
	l.running.Wait()
}

// Results returns the results so far, which the caller must not change.
func (l *Load) Results() Results {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.results
}

// AwaitRequests waits until a total number of requests has finished.
func (l *Load) AwaitRequests(t testing.TB, total int) {
	t.Helper()
	harness.Await(t, waitTimeout, fmt.Sprint(total, " requests finish"), func() (bool, string) {
		count := len(l.Results())
		return count >= total, fmt.Sprint(count)
	})
}

// AwaitVersion waits until a version has responded.
func (l *Load) AwaitVersion(t testing.TB, version string) {
	t.Helper()
	harness.Await(t, waitTimeout, version+" responds", func() (bool, string) {
		results := l.Results()
		return slices.ContainsFunc(results, func(r Result) bool { return r.Version == version }), results.String()
	})
}

// Verify stops the load after at least minRequests, and fails the test if any request has failed.
func (l *Load) Verify(t testing.TB, minRequests int) {
	t.Helper()
	l.AwaitRequests(t, minRequests)
	l.Stop()
	t.Log(l.Results())
	l.Results().Verify(t)
}

// Results lists requests in the order in which they have finished.
type Results []Result

// Failures returns the requests that have failed.
func (rs Results) Failures() (failures Results) {
	for _, r := range rs {
		if r.Err != nil {
			failures = append(failures, r)
		}
	}
	return failures
}

// Longest returns the duration of the longest request.
func (rs Results) Longest() (longest time.Duration) {
	for _, r := range rs {
		longest = max(longest, r.Duration)
	}
	return longest
}

// Verify fails the test if any request has failed.
func (rs Results) Verify(t testing.TB) {
	t.Helper()
	failures := rs.Failures()
	if len(failures) == 0 {
		return
	}

	t.Errorf("%d of %d requests failed, want 0", len(failures), len(rs))
	for _, r := range failures[:min(len(failures), 5)] {
		t.Log(r.SentAt.Format("15:04:05.000"), r.Err)
	}
}

func (rs Results) String() string {
	versions := map[string]int{}
	for _, r := range rs {
		versions[r.Version]++
	}
	return fmt.Sprintf("%d of %d requests failed, responses by version %v, longest request %s",
		len(rs.Failures()), len(rs), versions, rs.Longest().Round(time.Millisecond))
}
