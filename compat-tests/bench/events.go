package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	eventRate         = 1000            // events per second
	eventLoadDuration = 4 * time.Second // duration of the measurement
	eventProducers    = 32              // concurrent clients; each waits for its writes, so a few would not reach eventRate
	readBuffer        = 64 << 10        // bytes per read from a stream
	timestampLength   = len("2006-01-02T15:04:05.000Z")
	minRateFraction   = 0.9 // fraction of eventRate that must be reached for the lag to be valid
	minDeliveredShare = 0.8 // fraction of the events that must have arrived when the load ends
)

// measureStreams sends a steady flow of events to many streams, and measures their delay.
func (b *bench) measureStreams() error {
	w, err := newCluster(1)
	if err != nil {
		return err
	}
	defer w.close()
	if err := w.postMany("/told", eventProducers, 0, 1); err != nil {
		return err
	}
	sample, err := w.sampleEvents()
	if err != nil {
		return err
	}

	result, err := w.generateEvents(b.streams, sample.perChange)
	if err != nil {
		return err
	}

	lag := result.readers.lag(0.99)
	if result.rate < minRateFraction*eventRate {
		return fmt.Errorf("reached only %.0f of %d events per second, with a delay of %s ms", result.rate, eventRate, formatNumber(lag))
	}

	// A dropped subscriber would improve the delay. The events of the last moment may still have been on their way.
	sent := result.rate * eventLoadDuration.Seconds() * float64(b.streams)
	if received := float64(result.readers.events.Load()); received < minDeliveredShare*sent {
		return fmt.Errorf("the subscribers received only %.0f of %.0f events", received, sent)
	}

	b.record("event-delay", fmt.Sprintf("%d subscribers and %.0f events of %.0f bytes per second; the server used %.0f%% of a core",
		b.streams, result.rate, sample.bytes, result.coreFraction*100), lag)
	return nil
}

// eventSample describes the events that one change produces.
type eventSample struct {
	perChange float64 // events per change
	bytes     float64 // bytes per event
}

// sampleEvents makes a few changes and measures their events.
func (w *cluster) sampleEvents() (s eventSample, err error) {
	const changes = 10
	c, err := w.openStreams(1, "", true)
	if err != nil {
		return s, err
	}
	for k := range changes {
		if err := w.updateApp(0, k); err != nil {
			return s, err
		}
	}
	// The last change is complete when its success event has arrived.
	done := []byte("event: deployment_success")
	err = w.await("the events arrive", func() (bool, error) { return bytes.Count(c.data(), done) >= changes, nil })
	c.stop()
	if err != nil {
		return s, err
	}

	events := float64(bytes.Count(c.data(), eventMarker) - 1) // The stream begins with event_stream_attached.
	s.perChange, s.bytes = events/changes, float64(len(c.data()))/events
	return s, nil
}

// updateApp edits one of the apps without instances. The deployment has nothing to do and finishes immediately.
func (w *cluster) updateApp(app, k int) error {
	_, err := w.do(http.MethodPut, fmt.Sprintf("/v2/apps/told/app-%d", app),
		map[string]any{"cmd": fmt.Sprintf("sleep %d", 1e9+k)})
	return err
}

// eventLoadResult holds the measurements of one flow of events.
type eventLoadResult struct {
	rate         float64 // events per second
	coreFraction float64 // fraction of a core that the server used
	readers      *streamReaders
}

// generateEvents opens the given number of streams and makes changes at a pace that produces eventRate events per second.
func (w *cluster) generateEvents(streams int, perChange float64) (result eventLoadResult, err error) {
	if result.readers, err = w.openStreams(streams, "", false); err != nil {
		return result, err
	}
	defer result.readers.stop()
	var wg sync.WaitGroup
	var updates atomic.Int64
	failed := make(chan error, eventProducers)
	pause := time.Duration(perChange / eventRate * eventProducers * float64(time.Second))
	startCPU, began := w.server.cpu(), time.Now()
	for n := range eventProducers {
		wg.Go(func() {
			for k := 0; time.Since(began) < eventLoadDuration; k++ {
				if err := w.updateApp(n, int(began.UnixMilli()%1e8)*1000+k); err != nil {
					failed <- err
					return
				}
				updates.Add(1)
				time.Sleep(time.Until(began.Add(time.Duration(k+1) * pause)))
			}
		})
	}
	wg.Wait()
	close(failed)
	events, seconds, cpu := float64(updates.Load())*perChange, time.Since(began).Seconds(),
		(w.server.cpu() - startCPU).Seconds()
	result.rate, result.coreFraction = events/seconds, cpu/seconds
	return result, <-failed
}

// streamReaders is a set of event stream readers.
type streamReaders struct {
	bytes    atomic.Int64
	events   atomic.Int64
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	mu       sync.Mutex
	lags     []lagSample
	received []byte // the data read, if it was requested
}

// lagSample describes one read: the age of its oldest event and the number of events in it.
type lagSample struct{ ms, events int64 }

func (c *streamReaders) stop() {
	c.cancel()
	c.wg.Wait()
}

func (c *streamReaders) data() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.received
}

// lag returns the q-quantile of the delivery lag over all events, in milliseconds.
func (c *streamReaders) lag(q float64) float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	slices.SortFunc(c.lags, func(a, b lagSample) int { return int(a.ms - b.ms) })
	total, seen := int64(0), int64(0)
	for _, l := range c.lags {
		total += l.events
	}
	for _, l := range c.lags {
		if seen += l.events; float64(seen) >= q*float64(total) {
			return float64(l.ms)
		}
	}
	return 0
}

// openStreams opens n event streams. If keep is true, it retains their data.
func (w *cluster) openStreams(n int, query string, keep bool) (*streamReaders, error) {
	ctx, cancel := context.WithCancel(context.Background())
	c := &streamReaders{cancel: cancel}
	client := &http.Client{Transport: &http.Transport{DisableCompression: true}}
	for range n {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, w.url+"/v2/events"+query, nil)
		if err != nil {
			return c, err
		}
		req.Header.Set("Accept", "text/event-stream")
		res, err := client.Do(req)
		if err != nil {
			c.stop()
			return c, err
		}
		c.wg.Go(func() { c.read(res.Body, keep) })
	}
	return c, nil
}

var (
	eventMarker     = []byte("\r\nevent: ")
	timestampMarker = []byte(`"timestamp":"`)
)

// read consumes a stream. It attributes the lag of the oldest event in each read to all events in that read, which
// overstates the server's lag.
func (c *streamReaders) read(body io.ReadCloser, keep bool) {
	defer body.Close()
	buf := make([]byte, readBuffer)
	for {
		n, err := body.Read(buf)
		now, got := time.Now(), buf[:n]
		events := int64(bytes.Count(got, eventMarker))
		c.bytes.Add(int64(n))
		c.events.Add(events)
		if keep {
			c.mu.Lock()
			c.received = append(c.received, got...)
			c.mu.Unlock()
		}
		if i := bytes.Index(got, timestampMarker); i >= 0 && n >= i+len(timestampMarker)+timestampLength {
			at, parseErr := time.Parse(time.RFC3339Nano, string(got[i+len(timestampMarker):][:timestampLength]))
			if parseErr == nil {
				c.mu.Lock()
				c.lags = append(c.lags, lagSample{now.Sub(at).Milliseconds(), events})
				c.mu.Unlock()
			}
		}
		if err != nil {
			return // the stream was closed
		}
	}
}

// deploymentEvents measures the bytes of deployment events per launched instance.
func (b *bench) deploymentEvents() error {
	w, err := newCluster(b.agents, "--max_running_deployments", "1000000")
	if err != nil {
		return err
	}
	defer w.close()
	var kinds []string
	for _, k := range []string{"info", "success", "failed", "step_success", "step_failure"} {
		kinds = append(kinds, "event_type=deployment_"+k)
	}
	eventBytes := func(deployments int, launch func() error) (float64, error) {
		c, err := w.openStreams(1, "?"+strings.Join(kinds, "&"), false)
		if err != nil {
			return 0, err
		}
		if err = launch(); err == nil {
			err = w.await("all instances run", w.isIdle)
		}
		time.Sleep(time.Second) // wait for the last events to arrive
		c.stop()

		if events := c.events.Load(); err == nil && events < int64(deployments) {
			err = fmt.Errorf("%d deployments produced only %d events", deployments, events)
		}
		return float64(c.bytes.Load()), err
	}
	apps := b.appCount / instancesPerApp
	one, err := eventBytes(1, func() error { return w.launch("/big", b.appCount) })
	if err != nil {
		return err
	}
	many, err := eventBytes(apps, func() error { return w.postMany("/m", apps, instancesPerApp, clients) })
	if err != nil {
		return err
	}
	details := fmt.Sprintf("%d apps of %d instances; for one app of %d instances, it is %s B", apps, instancesPerApp, b.appCount,
		formatNumber(one/float64(b.appCount)))
	b.record("deployment-event-bytes", details, many/float64(apps*instancesPerApp))
	return nil
}
