package traffic

import (
	"net/http"
	"sync/atomic"
	"time"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
)

// browse returns clients that request the home page.
func browse(s *site) testapp.Sender {
	return func(n int) testapp.Result { return s.send(s.request("/"), n) }
}

// browseDuringOutage returns clients whose requests fail in both versions, from 3 to 8 seconds after the new version's first response.
func browseDuringOutage(s *site) testapp.Sender {
	var firstResponseAt atomic.Pointer[time.Time]
	return func(n int) testapp.Result {
		if at := firstResponseAt.Load(); at != nil && time.Since(*at) >= 3*time.Second && time.Since(*at) < 8*time.Second {
			return excuseAppError(s.send(s.request("/broken"), n))
		}

		result := s.send(s.request("/"), n)
		if result.Version == newVersion.Name {
			firstResponseAt.CompareAndSwap(nil, new(time.Now()))
		}
		return result
	}
}

// excuseAppError accepts a status 500 that the app itself has sent. A request that the gateway loses still fails.
func excuseAppError(r testapp.Result) testapp.Result {
	if r.Status == http.StatusInternalServerError && r.Version != "" {
		r.Err = nil
	}
	return r
}

// poll starts a load balancer that polls Marathon's API for the site's tasks, and sends requests to them.
func poll(s *site) *harness.Load { return startBalancer(s, nil) }

// followEvents is like poll, but reads the tasks only after an event of the site.
func followEvents(s *site) *harness.Load {
	stream := s.api().OpenEvents("?event_type=status_update_event&event_type=health_status_changed_event", nil)
	events := make(chan harness.Event, 1)
	go func() {
		defer close(events)
		for e := range stream.Events {
			// The events of other rows would hide a missing one. A pending event already causes a refresh.
			if e.Data["appId"] == s.id && len(events) == 0 {
				events <- e
			}
		}
	}()
	return startBalancer(s, events)
}

func startBalancer(s *site, events <-chan harness.Event) *harness.Load {
	api := s.api()
	return harness.StartLoad(s.t, events, func() ([]string, error) { return api.Addresses(s.id, true) })
}
