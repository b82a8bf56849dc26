package mesos

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// Errors of a connection to the master. Each one ends the stream, and the driver then subscribes again.
var (
	// ErrUnauthorized means that the principal or the secret is wrong or missing (HTTP 401).
	ErrUnauthorized = errors.New("the master rejected the principal or the secret")
	// ErrNotSubscribed means that the master considers the framework disconnected (HTTP 403).
	ErrNotSubscribed = errors.New("the master considers the framework disconnected")
	// ErrStaleStream means that a newer stream has replaced this stream, or that the master does not know the framework
	// (HTTP 400).
	ErrStaleStream = errors.New("the framework's stream ID is stale")
	// ErrNotFound means that the server at the address is not a Mesos master (HTTP 404).
	ErrNotFound = errors.New("no scheduler API at the master's address")
	// ErrNoLeader means that there is no leading master or that the leader is still recovering (HTTP 5xx or 429).
	ErrNoLeader = errors.New("the master is not ready")
	// ErrMoved means that a call was redirected because another master is the leader (HTTP 307).
	ErrMoved = errors.New("another master is the leader")
	// ErrRedirectLoop means that the masters keep redirecting to each other.
	ErrRedirectLoop = errors.New("too many redirects between masters")
	// ErrHeartbeatTimeout means that too many heartbeats were missed.
	ErrHeartbeatTimeout = errors.New("no heartbeats received from the master")
	// ErrQueueFull means that calls are queued faster than the master accepts them.
	ErrQueueFull = errors.New("the queue of calls to the master is full")
	// ErrLeaderChanged means that ZooKeeper reports a different leading master.
	ErrLeaderChanged = errors.New("the leading master changed")
	// ErrUpdateRejected means that the master rejected UPDATE_FRAMEWORK, so the roles can be changed only by a new
	// SUBSCRIBE.
	ErrUpdateRejected = errors.New("the master requires a new subscription to change roles")

	errClosed          = errors.New("the driver was closed")
	errOwnRoleRejected = errors.New("the master rejected the server's role")
)

// responseError is a response from the master with a status other than 200 or 202.
type responseError struct {
	status int
	body   string
	kind   error // one of the errors above; nil if only this call was rejected
}

func (e *responseError) Error() string {
	s := fmt.Sprintf("the master responded with %d", e.status)
	if e.body != "" {
		s += ": " + e.body
	}
	if e.kind != nil {
		s += " (" + e.kind.Error() + ")"
	}
	return s
}

func (e *responseError) Unwrap() error { return e.kind }

// classifyResponse classifies the response to a call. It returns nil if the call was accepted.
func classifyResponse(status int, body string) *responseError {
	e := &responseError{status: status, body: body}
	switch status {
	case http.StatusOK, http.StatusAccepted:
		return nil
	case http.StatusBadRequest:
		if isAboutStaleStream(body) {
			e.kind = ErrStaleStream
		}
	case http.StatusUnauthorized:
		e.kind = ErrUnauthorized
	case http.StatusForbidden:
		if !strings.Contains(body, "Not authorized") {
			e.kind = ErrNotSubscribed
		}
	case http.StatusNotFound:
		e.kind = ErrNotFound
	case http.StatusMovedPermanently, http.StatusFound, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
		e.kind = ErrMoved
	default:
		if isNotReady(status) {
			e.kind = ErrNoLeader
		}
	}
	return e
}

// isAboutStaleStream reports whether the body of a response with status 400 rejects the stream rather than the call.
func isAboutStaleStream(body string) bool {
	return strings.Contains(body, "stream ID") || strings.Contains(body, streamIDHeader) ||
		strings.Contains(body, "Framework cannot be found")
}

// isNotReady reports whether an HTTP status means that the master cannot serve requests at present.
func isNotReady(status int) bool {
	return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests
}

func filter(list []string, keep func(string) bool) []string {
	var out []string
	for _, s := range list {
		if keep(s) {
			out = append(out, s)
		}
	}
	return out
}

func without(list, excluded []string) []string {
	return filter(list, func(s string) bool { return !slices.Contains(excluded, s) })
}
