package secrets

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"stadion/leader/machine"
	"stadion/offers"
)

var dbSecret = offers.SecretSource{Provider: offers.ProviderVault, Path: "db"}

// errHang makes the provider of a cacheRig block until its read times out.
var errHang = errors.New("hang")

// cacheRig runs a cache on a simulated clock. The rig itself is the provider vault, which has the same value at every path.
type cacheRig struct {
	*Cache
	t    *testing.T
	logs *observer.ObservedLogs

	mu       sync.Mutex
	value    Value
	err      error
	inUse    []offers.SecretSource
	reads    int
	failures int
	reports  []machine.SecretReport
}

type constantProvider string

func (p constantProvider) Read(context.Context, string, string) (Value, error) {
	return Value{Data: []byte(p)}, nil
}

func (r *cacheRig) Read(ctx context.Context, _, _ string) (Value, error) {
	r.mu.Lock()
	value, err := r.value, r.err
	r.mu.Unlock()
	if errors.Is(err, errHang) {
		<-ctx.Done()
		err = ctx.Err()
	}
	if err != nil {
		return Value{}, err
	}
	return value, nil
}

// withCache runs a test with a cache that has already read the sources in use.
func withCache(t *testing.T, inUse []offers.SecretSource, test func(*cacheRig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &cacheRig{t: t, value: Value{Data: []byte("one"), Version: 1}, inUse: inUse}
		sink, logs := observer.New(zap.WarnLevel)
		r.logs = logs
		r.Cache = NewCache(Config{Refresh: 5 * time.Minute, Stale: 24 * time.Hour, Log: zap.New(sink),
			Providers: map[string]Provider{offers.ProviderVault: r, offers.ProviderFile: constantProvider("file")},
			InUse: func() (all iter.Seq[offers.SecretSource]) {
				r.locked(func() { all = slices.Values(r.inUse) })
				return all
			},
			Report: func(report machine.SecretReport) { r.locked(func() { r.reports = append(r.reports, report) }) },
			CountRead: func(hasFailed bool) {
				r.locked(func() {
					if r.reads++; hasFailed {
						r.failures++
					}
				})
			}})
		go r.Run(t.Context())
		synctest.Wait()
		test(r)
	})
}

func (r *cacheRig) locked(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// respond sets the provider's response and lets time pass.
func (r *cacheRig) respond(data string, version int64, err error, wait time.Duration) {
	r.locked(func() { r.value, r.err = Value{Data: []byte(data), Version: version}, err })
	time.Sleep(wait)
	synctest.Wait()
}

// want checks the cached value of dbSecret, which is "" if there is none, and the reports since the last call.
func (r *cacheRig) want(value string, reports ...machine.SecretReport) {
	r.t.Helper()
	if got, ok := r.Value(dbSecret); string(got) != value || ok != (value != "") {
		r.t.Errorf("Value() = %q, %t, want %q", got, ok, value)
	}
	for i := range reports {
		reports[i].Source = dbSecret
	}
	r.locked(func() {
		if !slices.Equal(r.reports, reports) {
			r.t.Errorf("reports = %+v, want %+v", r.reports, reports)
		}
		r.reports = nil
	})
}

func TestSecretsAreReadOncePerInterval(t *testing.T) {
	withCache(t, []offers.SecretSource{dbSecret, dbSecret}, func(r *cacheRig) {
		r.want("one", machine.SecretReport{Version: 1})
		r.respond("two", 2, nil, 5*time.Minute-time.Second)
		r.want("one")
		r.respond("two", 2, nil, time.Second)
		r.want("two", machine.SecretReport{Version: 2, Change: machine.SecretChanged})
		r.respond("two", 3, nil, 55*time.Minute)
		r.want("two", machine.SecretReport{Version: 3, Change: machine.SecretUnchanged})
		if r.reads != 13 {
			r.t.Errorf("reads in an hour = %d, want 13", r.reads)
		}
	})
}

func TestCachedValuesOutlastAnOutage(t *testing.T) {
	for _, outage := range []error{errors.New("sealed"), errHang} {
		withCache(t, []offers.SecretSource{dbSecret}, func(r *cacheRig) {
			r.want("one", machine.SecretReport{Version: 1})
			r.respond("", 0, outage, 24*time.Hour-time.Second)
			r.want("one")
			if r.StaleCount() != 1 || r.failures == 0 {
				r.t.Errorf("StaleCount() = %d with %d failures, want 1 with failures", r.StaleCount(), r.failures)
			}
			r.respond("", 0, outage, time.Minute)
			if _, ok := r.Value(dbSecret); ok || len(r.reports) == 0 || !strings.Contains(r.reports[0].Error, "unavailable for too long") {
				r.t.Errorf("Value() = %t with reports %+v after a day, want false and the limit", ok, r.reports)
			}
			r.reports = nil
			r.respond("one", 1, nil, time.Minute)
			r.reports = r.reports[len(r.reports)-1:]
			r.want("one", machine.SecretReport{Version: 1})
		})
	}
}

func TestWithdrawnSecretIsDroppedAtOnce(t *testing.T) {
	withCache(t, []offers.SecretSource{dbSecret}, func(r *cacheRig) {
		r.respond("", 0, withdrawnf("denied"), 5*time.Minute)
		r.want("", machine.SecretReport{Version: 1}, machine.SecretReport{Error: "denied"})
		r.respond("", 0, withdrawnf("denied"), time.Hour)
		r.want("")
		r.respond("", 0, errNoFile, time.Hour)
		r.want("", machine.SecretReport{Error: errNoFile.Error(), IsMissing: true})
		r.respond("two", 2, nil, maxRetryDelay)
		r.want("two", machine.SecretReport{Version: 2})
	})
}

func manySources(n int) (all []offers.SecretSource) {
	for i := range n {
		all = append(all, offers.SecretSource{Provider: offers.ProviderVault, Path: fmt.Sprint(i)})
	}
	return all
}

// A provider that hangs blocks neither the caller nor another provider.
func TestHangingProviderDelaysOnlyItsOwnSecrets(t *testing.T) {
	withCache(t, nil, func(r *cacheRig) {
		file := offers.SecretSource{Provider: offers.ProviderFile, Path: "db"}
		r.respond("", 0, errHang, 0)
		r.Request(append(manySources(1000), file))
		synctest.Wait()
		if got, _ := r.Value(file); string(got) != "file" {
			r.t.Errorf("Value(%v) = %q, want file", file, got)
		}
		r.respond("", 0, errHang, readTimeout)
		if r.failures != readsPerProvider {
			r.t.Errorf("failures after one timeout = %d, want %d", r.failures, readsPerProvider)
		}
	})
}

func TestUnusedSecretsAreEvicted(t *testing.T) {
	withCache(t, []offers.SecretSource{dbSecret}, func(r *cacheRig) {
		r.locked(func() { r.inUse = nil })
		r.respond("one", 1, nil, unusedRetention+time.Minute)
		r.want("", machine.SecretReport{Version: 1}, machine.SecretReport{IsEvicted: true})
	})
}

func TestCacheSizeIsLimited(t *testing.T) {
	withCache(t, []offers.SecretSource{dbSecret}, func(r *cacheRig) {
		r.respond(strings.Repeat("x", offers.MaxSecretBytes+1), 2, nil, 5*time.Minute)
		r.want("", machine.SecretReport{Version: 1}, machine.SecretReport{Error: "the value is larger than 256 KiB"})
		r.respond(strings.Repeat("x", offers.MaxSecretBytes), 2, nil, 0)
		r.failures = 0
		r.Request(manySources(maxCacheBytes/offers.MaxSecretBytes + 3))
		synctest.Wait()
		if r.failures != 3 {
			r.t.Errorf("failures with 3 secrets too many = %d, want 3", r.failures)
		}
	})
}

// Definitions that change quickly cannot fill the cache with the names of secrets, even while reads are blocked.
func TestUnusedSecretsAreLimited(t *testing.T) {
	withCache(t, []offers.SecretSource{dbSecret}, func(r *cacheRig) {
		r.respond("", 0, errHang, 0)
		for n := range 3 * maxUnused {
			r.Request([]offers.SecretSource{{Provider: offers.ProviderVault, Path: fmt.Sprint(n)}})
		}
		synctest.Wait()
		if entries, queued := len(r.entries), len(r.queues[offers.ProviderVault].urgent); max(entries, queued) > 1+maxUnused {
			r.t.Errorf("the cache has %d entries and %d queued reads, want at most %d", entries, queued, 1+maxUnused)
		}
		if _, ok := r.Value(dbSecret); !ok {
			r.t.Error("Value() of a secret in use is missing, want it to stay in the cache")
		}
	})
}

func TestRequestReadsCachedValueAgain(t *testing.T) {
	withCache(t, []offers.SecretSource{dbSecret}, func(r *cacheRig) {
		r.want("one", machine.SecretReport{Version: 1})
		change := machine.SecretChanged
		for _, err := range []error{nil, nil, errors.New("sealed"), errHang} {
			r.respond("two", 2, err, 0)
			r.Request([]offers.SecretSource{dbSecret})
			r.respond("two", 2, err, rereadTimeout+tickInterval)
			r.want("two", machine.SecretReport{Version: 2, Change: change})
			change = machine.SecretUnchanged
		}
	})
}

// A secret that has just been set must not wait for the next retry or refresh.
func TestRequestReadsAgainAtOnce(t *testing.T) {
	for name, before := range map[string]error{"after a failed read": withdrawnf("missing"), "during a read": errHang} {
		t.Run(name, func(t *testing.T) {
			withCache(t, []offers.SecretSource{dbSecret}, func(r *cacheRig) {
				r.respond("", 0, before, 0)
				r.Request([]offers.SecretSource{dbSecret})
				synctest.Wait()

				r.respond("two", 2, nil, 0)
				r.Request([]offers.SecretSource{dbSecret})
				if errors.Is(before, errHang) {
					time.Sleep(readTimeout)
				}
				synctest.Wait()

				if got, _ := r.Value(dbSecret); string(got) != "two" {
					t.Errorf("Value() = %q, want the new value", got)
				}
			})
		})
	}
}

func TestDeletedSecretIsLoggedOnlyIfInUse(t *testing.T) {
	for _, inUse := range [][]offers.SecretSource{nil, {dbSecret}} {
		withCache(t, []offers.SecretSource{dbSecret}, func(r *cacheRig) {
			r.locked(func() { r.inUse = inUse })
			r.respond("", 0, withdrawnf("not found"), 6*time.Minute)
			if got := r.logs.Len(); got != len(inUse) {
				r.t.Errorf("got %d warnings, want %d", got, len(inUse))
			}
		})
	}
}
