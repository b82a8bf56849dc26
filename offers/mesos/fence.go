package mesos

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	operator "github.com/mesos/mesos-go/api/v1/lib/master"
	"go.uber.org/zap"

	"stadion/offers"
	"stadion/offers/fence"
)

// errDisplaced means that another scheduler has subscribed as the framework.
var errDisplaced = errors.New("another scheduler has subscribed")

// HolderReader returns a function that reads the scheduler of a framework from the leading master without subscribing.
func HolderReader(cfg Config, frameworkID string) fence.Reader {
	return newHolderReader(frameworkID, func(ctx context.Context, call []byte) (*masterResponse, error) {
		return requestMaster(ctx, cfg, http.MethodPost, operatorPath, call)
	})
}

// holderReaderAt is like HolderReader, but begins at the master with the given base URL.
func (d *Driver) holderReaderAt(base string) fence.Reader {
	d.mu.Lock()
	defer d.mu.Unlock()
	return newHolderReader(d.subscription.id, func(ctx context.Context, call []byte) (*masterResponse, error) {
		ctx, cancel := context.WithTimeout(ctx, d.cfg.CallTimeout)
		defer cancel()
		return d.client.followRedirects(ctx, http.MethodPost, base+operatorPath, call)
	})
}

func newHolderReader(frameworkID string, send func(context.Context, []byte) (*masterResponse, error)) fence.Reader {
	return func(ctx context.Context) (fence.Holder, error) {
		if frameworkID == "" {
			return fence.Holder{Presence: fence.Vacant}, nil
		}
		call, err := (&operator.Call{Type: operator.Call_GET_FRAMEWORKS}).Marshal()
		if err != nil {
			return fence.Holder{}, err
		}
		res, err := send(ctx, call)
		if err == nil && (res.status >= http.StatusInternalServerError || res.status == http.StatusTooManyRequests) {
			err = classifyResponse(res.status, "")
		}
		if err != nil {
			return fence.Holder{}, fmt.Errorf("list the frameworks on Mesos: %w", err)
		}
		var response operator.Response
		if res.status != http.StatusOK || response.Unmarshal(res.body) != nil {
			// A failover must also work if the principal may use only the scheduler API.
			return fence.Holder{Presence: fence.Unknown}, nil
		}
		return holderIn(response.GetFrameworks, frameworkID), nil
	}
}

func holderIn(list *operator.Response_GetFrameworks, frameworkID string) fence.Holder {
	hasID := func(f operator.Response_GetFrameworks_Framework) bool {
		return f.FrameworkInfo.ID.GetValue() == frameworkID
	}
	n := slices.IndexFunc(list.GetFrameworks(), hasID)
	if n < 0 && slices.ContainsFunc(list.GetCompletedFrameworks(), hasID) {
		return fence.Holder{Presence: fence.Vacant}
	}
	if n < 0 {
		return fence.Holder{Presence: fence.Unknown}
	}
	framework := &list.Frameworks[n]
	h := fence.Holder{Presence: fence.Disconnected}
	switch {
	case framework.Connected:
		h.Presence = fence.Connected
	case framework.Recovered:
		h.Presence = fence.Recovering
	}
	for _, label := range framework.FrameworkInfo.Labels.GetLabels() {
		if label.Key == fence.Key {
			h.Claim = fence.ParseClaim(label.GetValue())
		}
	}
	return h
}

// runFencedStream is like runStream, but subscribes only if the fence admits this server.
func (d *Driver) runFencedStream(base string, changed <-chan struct{}) error {
	gate := d.cfg.Gate
	if gate == nil {
		return d.runStream(base, changed)
	}
	err := gate.Admit(d.ctx, d.holderReaderAt(base))
	if err == nil {
		err = d.runStream(base, changed)
	}
	if isDisplacement(err) && !d.isReconnectDisabled() {
		verdict := gate.HandleDisplacement(d.ctx, d.holderReaderAt(base))
		if verdict == nil {
			return errDisplaced
		}
		if errors.Is(verdict, fence.ErrOccupied) {
			err = verdict
		}
	}
	if errors.Is(err, fence.ErrOccupied) {
		return &fatalError{offers.FatalError{Message: err.Error(), ExitCode: offers.ExitOccupied}}
	}
	return err
}

// isDisplacement reports whether a stream has ended because another scheduler has subscribed.
func isDisplacement(err error) bool {
	return strings.Contains(strings.ToLower(err.Error()), "framework failed over")
}

// verifyStream returns an error unless the master still accepts calls for this stream.
func (s *session) verifyStream() error {
	p := s.newPipeline()
	defer p.close()
	body, err := s.encoder.encode(offers.Decline{})
	if err != nil {
		return err
	}
	_, err = p.exchangeOne(s.ctx, body)
	if errors.Is(err, ErrStaleStream) && strings.Contains(err.Error(), "didn't match") {
		return s.handleError("Framework failed over")
	}
	return err
}

// heartbeat is the call that renews the claim in the framework's labels.
type heartbeat struct{ offers.Call }

// scheduleHeartbeat queues the next heartbeat after the interval. The queue of an ended stream ignores it.
func (s *session) scheduleHeartbeat() {
	if s.d.cfg.Gate != nil {
		time.AfterFunc(fence.HeartbeatInterval, func() { s.enqueue([]offers.Call{heartbeat{}}) })
	}
}

// sendHeartbeat renews the claim without changing the roles. An error means that the stream is no longer usable.
func (s *session) sendHeartbeat(p *pipeline) error {
	s.d.mu.Lock()
	// The list may anticipate SUPPRESS and REVIVE calls that are still queued. They lead to the same result.
	suppressed := s.d.subscription.suppressed
	s.d.mu.Unlock()
	rejection, err := s.sendUpdate(p, subscription{id: s.subscription.id, roles: s.roles, suppressed: suppressed})
	if rejection != nil {
		s.d.cfg.Log.Info("Mesos does not accept heartbeats, so a copy of this installation notices it only after subscribing",
			zap.Error(rejection))
		return err
	}
	s.scheduleHeartbeat()
	return err
}
