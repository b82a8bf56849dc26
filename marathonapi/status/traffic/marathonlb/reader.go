package marathonlb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/dial"
	"stadion/core/format"
	"stadion/core/outbound"
	"stadion/core/state"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

const (
	pollInterval = 5 * time.Second
	readTimeout  = 4 * time.Second
	// maxSilence is the time without statistics after which an address is reported. It allows for a restart of marathon-lb.
	maxSilence = time.Minute
	// maxAddresses limits the HAProxys that are read.
	maxAddresses   = 32
	maxHeaderBytes = 64 << 10
	// maxErrorRunes limits the error in a problem, because it can quote a malformed response.
	maxErrorRunes = 200
)

var errOlderProcess = errors.New("a process responds that a reload has replaced")

// Config holds the settings and dependencies of a Reader.
type Config struct {
	Targets []string // the elements of --marathon_lb, which CheckTarget has accepted
	View    func() *state.View
	Now     func() time.Time
	// Add receives the requests that one HAProxy has counted since its previous sample.
	Add func(view *state.View, source string, sample map[core.PathID][]types.VersionTraffic, now core.Timestamp)
}

// Reader polls the HAProxys of marathon-lb during one term. Its methods are safe for concurrent use. A nil Reader has no problems.
type Reader struct {
	cfg     Config
	client  *http.Client
	targets []target

	// Only the goroutine of Run uses these fields.
	sources map[string]*source   // by address
	readAt  map[target]time.Time // when any address of a target was last read

	mu     sync.Mutex
	status status
}

// source is one address.
type source struct {
	counter
	readAt time.Time // the time of the last usable response, or at which the address was added
	err    error     // the result of the last attempt
	// sharedAt is the last time at which an older process responded although no reload was under way.
	sharedAt time.Time
	// unlistedSince has an entry for each result of findUnlisted in the last usable response.
	unlistedSince map[core.PathID]time.Time
}

// status is the result of a poll. It is never modified.
type status struct {
	problems []string
	// observed and unobserved hold the apps of each address without and with a problem.
	observed, unobserved []map[core.PathID]bool
	// outdated describes the addresses that list no running instance of one of the unlistedApps.
	outdated     []string
	unlistedApps []core.PathID
}

// New returns a Reader. It does not start any goroutines.
func New(cfg Config) *Reader {
	transport := &http.Transport{
		DialContext:            dial.Dialer{}.DialContext,
		DisableKeepAlives:      true, // A connection would stay with its process after a reload.
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeaderBytes,
	}
	client := &http.Client{
		Transport:     &outbound.Transport{Next: transport, IsPerURL: true},
		Timeout:       readTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}

	r := &Reader{cfg: cfg, client: client, readAt: map[target]time.Time{}}
	for _, value := range cfg.Targets {
		t, err := parseTarget(value)
		if err == nil && !slices.Contains(r.targets, t) {
			r.targets = append(r.targets, t)
			r.readAt[t] = cfg.Now()
		}
	}
	return r
}

// Run polls until ctx is canceled.
func (r *Reader) Run(ctx context.Context) {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()

	for {
		r.poll(ctx)
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// poll reads each address once, and updates the status.
func (r *Reader) poll(ctx context.Context) {
	view := r.cfg.View()
	addresses := map[target][]string{}
	for _, t := range r.targets {
		addresses[t] = t.addresses(view)
	}
	omitted := r.updateSources(addresses)

	d := newDirectory(view)
	var reads sync.WaitGroup
	for address, s := range r.sources {
		reads.Go(func() { s.err = r.read(ctx, d, address, s) })
	}
	reads.Wait()

	next := r.checkSources(view, addresses)
	if omitted > 0 {
		next.problems = append(next.problems, fmt.Sprintf("The server reads only %d of the %d addresses that --marathon_lb names, "+
			"so some requests are not observed.", maxAddresses, maxAddresses+omitted))
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.status = next
}

// updateSources adds and removes sources, and returns the number of addresses that exceed the limit.
func (r *Reader) updateSources(addresses map[target][]string) (omitted int) {
	all := slices.Concat(slices.Collect(maps.Values(addresses))...)
	slices.Sort(all)
	all = slices.Compact(all)

	sources := map[string]*source{}
	for _, address := range all[:min(len(all), maxAddresses)] {
		sources[address] = cmp.Or(r.sources[address], &source{readAt: r.cfg.Now()})
	}
	r.sources = sources
	return len(all) - len(sources)
}

// read requests the statistics at an address, and passes the new requests on.
func (r *Reader) read(ctx context.Context, d directory, address string, s *source) error {
	requestedAt := r.cfg.Now()
	stats, err := r.fetch(ctx, address)
	if err != nil {
		return err
	}

	next := &reading{statistics: stats, requestedAt: requestedAt, receivedAt: r.cfg.Now()}
	if s.isOutdated(next) {
		if s.last.isUptimeExact && s.last.uptime > maxSampleTime {
			s.sharedAt = next.receivedAt
		}
		return errOlderProcess
	}

	s.readAt = next.receivedAt
	if sample := s.count(d, next); sample != nil {
		r.cfg.Add(d.view, "marathon-lb "+address, sample, core.NewTimestamp(next.receivedAt))
	}
	s.updateUnlisted(d)
	return nil
}

func (r *Reader) fetch(ctx context.Context, address string) (*statistics, error) {
	location := url.URL{Scheme: "http", Host: address, Path: "/haproxy", RawQuery: "stats;csv"}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, location.String(), nil)
	if err != nil {
		return nil, err
	}

	response, err := r.client.Do(request)
	if failure, isFailure := errors.AsType[*url.Error](err); isFailure {
		if failure.Timeout() {
			return nil, fmt.Errorf("no response within %s", format.Duration(readTimeout))
		}
		return nil, failure.Err
	}
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the response has the status %d", response.StatusCode)
	}
	return parseStatistics(response.Body)
}

// checkSources returns the status after a poll.
func (r *Reader) checkSources(view *state.View, addresses map[target][]string) (next status) {
	now := r.cfg.Now()
	for _, address := range slices.Sorted(maps.Keys(r.sources)) {
		s := r.sources[address]
		if problem := s.describeProblem(address, now); problem != "" {
			next.problems = append(next.problems, problem)
			next.unobserved = append(next.unobserved, s.apps)
		} else {
			next.observed = append(next.observed, s.apps)
			next.addUnlisted(address, s)
		}
	}

	// The tasks of an app that keeps crashing can have a new address each time, so that none of them is silent for long.
	for _, t := range r.targets {
		isReported := false
		for _, address := range addresses[t] {
			s := r.sources[address]
			if s != nil && s.err == nil {
				r.readAt[t] = now
			}
			isReported = isReported || s == nil || s.describeProblem(address, now) != ""
		}

		if silence := now.Sub(r.readAt[t]); t.app != "" && silence >= maxSilence && !isReported {
			next.problems = append(next.problems, describeSilentApp(view, t.app, silence))
		}
	}
	return next
}

// describeProblem returns the problem of a source and its remedy, or "" if it has none.
func (s *source) describeProblem(address string, now time.Time) string {
	if silence := now.Sub(s.readAt); silence >= maxSilence && s.err != nil {
		return fmt.Sprintf("The statistics of marathon-lb at %s have been unreadable for at least %s (%s), so its requests are not "+
			"observed. Check marathon-lb, the network from the leader, and --marathon_lb.",
			address, format.Duration(silence), format.Truncate(s.err.Error(), maxErrorRunes))
	}

	if now.Sub(s.sharedAt) < maxSilence {
		return fmt.Sprintf("Several HAProxy processes respond at %s, so only some requests of marathon-lb are observed. Name each "+
			"HAProxy separately in --marathon_lb, and stop any process that a reload has left behind.", address)
	}
	return ""
}

func describeSilentApp(view *state.View, id core.PathID, silence time.Duration) string {
	if _, exists := view.Spec(id); !exists {
		return fmt.Sprintf("The app %s does not exist, so the requests of marathon-lb are not observed. "+
			"Correct or remove --marathon_lb.", id)
	}
	return fmt.Sprintf(`No task of %s has served the statistics of marathon-lb for at least %s, so its requests are not observed. `+
		`Run "stadion why %[1]s".`, id, format.Duration(silence))
}

func (r *Reader) currentStatus() status {
	if r == nil {
		return status{}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	return r.status
}

// Problems returns the problem and remedy for each address or app that is outdated or yields no statistics. They are meant for operators.
func (r *Reader) Problems() []string {
	current := r.currentStatus()
	return slices.Concat(current.outdated, current.problems)
}

// DescribeUnobserved returns a sentence if the requests of an app may be missing because of a problem, and "" otherwise. The sentence
// names neither an address nor another app. The argument hasGateway says whether a gateway serves the app.
func (r *Reader) DescribeUnobserved(spec core.RunSpec, hasGateway bool) string {
	current := r.currentStatus()
	if len(current.problems) == 0 {
		return ""
	}

	routesApp := func(apps map[core.PathID]bool) bool { return apps[spec.SpecID()] }
	isObserved := slices.ContainsFunc(current.observed, routesApp)
	wasRouted := slices.ContainsFunc(current.unobserved, routesApp)
	hasGroup := !spec.IsPod() && routing.HasMarathonLBGroup(spec.SpecLabels())

	// The apps of an HAProxy are unknown until it has responded. The same holds for a problem that has no address.
	isUnknown := func(apps map[core.PathID]bool) bool { return apps == nil }
	hasUnknownApps := len(current.unobserved) < len(current.problems) || slices.ContainsFunc(current.unobserved, isUnknown)

	// A gateway reads the same labels, so they do not show that its apps use marathon-lb too.
	mayBeRouted := hasGroup && (!hasGateway || hasUnknownApps)

	switch {
	case !isObserved && (wasRouted || mayBeRouted):
		return "Requests through marathon-lb are not observed, because its statistics cannot be read."
	case isObserved && (wasRouted || hasUnknownApps):
		return "Requests through marathon-lb may be observed only in part, because some of its statistics cannot be read."
	}
	return ""
}
