package handlers

import (
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/compat"
	"stadion/marathonapi/controllers/notify"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/render"
)

const (
	httpCallback      = "http_callback" // the value of --event_subscriber that enables callbacks
	paramCallbackURL  = "callbackUrl"
	maxCallbackLength = 2048 // bytes
)

// A callback receives the events of all teams and makes the leader send requests, so only administrators manage callbacks.
var callbackRoutes = []Route{
	{
		Method: "GET", Pattern: "/v2/eventSubscriptions", Summary: "list the event callbacks (compatibility version 1.4 only)",
		Response: openapi.ObjectWith("CallbackList", "callbackUrls", openapi.SchemaOf[[]string]()),
		Needs:    needAdministrator, handle: (*Server).listCallbacks,
	},
	{
		Method: "POST", Pattern: "/v2/eventSubscriptions", Query: []string{paramCallbackURL},
		Summary: "add an event callback (compatibility version 1.4 only)", Needs: needAdministrator, handle: (*Server).changeCallback,
	},
	{
		Method: "DELETE", Pattern: "/v2/eventSubscriptions", Query: []string{paramCallbackURL},
		Summary: "remove an event callback (compatibility version 1.4 only)", Needs: needAdministrator, handle: (*Server).changeCallback,
	},
}

// callbackSenders tracks one goroutine for each callback, so that a slow receiver delays only its own events.
type callbackSenders struct {
	mu    sync.Mutex
	term  context.Context               // canceled at the end of the term; nil before the first term
	stops map[string]context.CancelFunc // by URL
}

// StartEventCallbacks subscribes the URLs of --http_endpoints and posts events to all callbacks until ctx is canceled. Call it
// at the start of each term, once the loop accepts commands.
func (s *Server) StartEventCallbacks(ctx context.Context) {
	snap := s.loop.Snapshot()
	if snap == nil {
		return
	}

	isEnabled := s.cfg.EventSubscriber == httpCallback
	isOld := snap.CompatVersion() == core.Compat1_4
	hasStoredCallbacks := isOld && len(snap.EventCallbacks()) > 0
	switch {
	case isEnabled && isOld:
		for _, address := range s.cfg.EventEndpoints {
			_, err := s.loop.Submit(ctx, machine.SetEventCallback{URL: address, IsSubscribed: true})
			if err != nil {
				s.log.Warn("failed to subscribe a URL of --http_endpoints", zap.Error(err))
			}
		}
	case isEnabled || hasStoredCallbacks:
		s.log.Warn("event callbacks are not sent; they need --event_subscriber http_callback and the compatibility version 1.4")
	}
	if !isEnabled {
		return
	}

	s.callbacks.mu.Lock()
	s.callbacks.term = ctx
	s.callbacks.stops = map[string]context.CancelFunc{}
	s.callbacks.mu.Unlock()
	s.syncCallbacks(true)
}

// syncCallbacks starts and stops senders to match the stored callbacks. If fromStart is set, new senders also post the
// earlier events of the term.
func (s *Server) syncCallbacks(fromStart bool) {
	c := &s.callbacks
	c.mu.Lock()
	defer c.mu.Unlock()

	snap := s.loop.Snapshot()
	if snap == nil || c.term == nil {
		return
	}

	for address, stop := range c.stops {
		if !slices.Contains(snap.EventCallbacks(), address) {
			stop()
			delete(c.stops, address)
		}
	}

	for _, address := range snap.EventCallbacks() {
		if c.stops[address] == nil {
			ctx, stop := context.WithCancel(c.term)
			c.stops[address] = stop
			go s.postEvents(ctx, address, s.eventHub.Follow(ctx, snap.Term, fromStart))
		}
	}
}

// postEvents posts events to one callback, in order. As in Marathon, a failed request is not repeated.
func (s *Server) postEvents(ctx context.Context, address string, payloads iter.Seq[[]byte]) {
	isFailing := false
	for payload := range payloads {
		snap := s.loop.Snapshot()
		if snap == nil || snap.CompatVersion() != core.Compat1_4 {
			continue
		}
		body := compat.CallbackBody(payload, &snap.View, &s.translatedSpecs)
		if body == nil {
			continue
		}

		err := notify.PostJSON(ctx, address, "", json.RawMessage(body))
		if err != nil && !isFailing && ctx.Err() == nil {
			s.log.Warn("failed to post an event to a callback", zap.String("host", callbackHost(address)), zap.Error(err))
		}
		isFailing = err != nil
	}
}

// callbackHost returns the host and port of a callback, or "" if the address is not a valid URL for a callback.
func callbackHost(address string) string {
	u, err := url.Parse(address)
	if err != nil || len(address) > maxCallbackLength {
		return ""
	}
	if u.Scheme != "http" && u.Scheme != "https" {
		return ""
	}
	return u.Host
}

// publicCallbackURL returns the URL of a callback without its user, password and query. It returns "" for an invalid or
// ambiguous URL, in which the password cannot be located.
func publicCallbackURL(address string) string {
	u, err := url.Parse(address)
	if err != nil || callbackHost(address) == "" {
		return ""
	}

	// If a password contains an unescaped slash or question mark, the user is parsed as the host.
	if u.User == nil && u.Port() != "" && strings.Contains(address, "@") {
		return ""
	}
	return compat.WithoutCredentials(address)
}

// checkCallbacksEnabled returns the error of a Marathon that has no callbacks, or nil if this server sends them.
func (s *Server) checkCallbacksEnabled(r *request) error {
	switch {
	case r.snap.CompatVersion() != core.Compat1_4:
		return errNoRoute
	case s.cfg.EventSubscriber != httpCallback:
		return core.Errorf(core.BadRequest, "http event callback system is not running on this Marathon instance. "+
			"Please re-start this instance with\n\"--event_subscriber http_callback\".")
	}
	return nil
}

func (s *Server) listCallbacks(r *request) error {
	if err := s.checkCallbacksEnabled(r); err != nil {
		return err
	}
	return r.respond(http.StatusOK, map[string][]string{"callbackUrls": append([]string{}, r.snap.EventCallbacks()...)})
}

// changeCallback handles POST and DELETE /v2/eventSubscriptions. The response is the event that it publishes.
func (s *Server) changeCallback(r *request) error {
	if err := s.checkCallbacksEnabled(r); err != nil {
		return err
	}

	cmd := machine.SetEventCallback{URL: r.QueryParam(paramCallbackURL), IsSubscribed: r.Request().Method == http.MethodPost}
	if cmd.IsSubscribed && callbackHost(cmd.URL) == "" {
		return core.NewValidationError("/"+paramCallbackURL, "must be an http or https URL of at most 2048 bytes")
	}

	// The senders must follow a stored change even if the client disconnects.
	if _, err := s.loop.Submit(context.WithoutCancel(r.Request().Context()), cmd); err != nil {
		return err
	}
	s.syncCallbacks(false)

	event := core.Event{Type: "unsubscribe_event", At: core.NewTimestamp(s.now()), Body: struct {
		ClientIP string `json:"clientIp"`
		URL      string `json:"callbackUrl"`
	}{clientIP(r.Request()), publicCallbackURL(cmd.URL)}}
	if cmd.IsSubscribed {
		event.Type = "subscribe_event"
	}

	payload, err := render.Event(&event)
	if err != nil {
		return err
	}
	if err := s.eventHub.Publish(r.snap.Term, 0, []core.Event{event}); err != nil {
		return err
	}
	return r.Blob(http.StatusOK, typeJSON, payload)
}

// eventSubscriberInfo returns the value of event_subscriber in /v2/info.
func (s *Server) eventSubscriberInfo() map[string]any {
	var endpoints []string
	for _, address := range s.cfg.EventEndpoints {
		endpoints = append(endpoints, publicCallbackURL(address))
	}
	return map[string]any{"type": httpCallback, "http_endpoints": endpoints}
}
