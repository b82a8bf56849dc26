package mesos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	scheduler "github.com/mesos/mesos-go/api/v1/lib/scheduler"
	"go.uber.org/zap"

	"stadion/offers"
)

// Exit codes, as in Marathon.
const (
	exitSchedulerError   = 106
	exitFrameworkRemoved = 110
)

// session is one event stream, from the response to SUBSCRIBE until the stream ends.
type session struct {
	d                *Driver
	ctx              context.Context
	cancel           context.CancelCauseFunc
	target           *url.URL
	streamID         string
	subscription     subscription
	roles            []string // the framework's current roles; used only by the sender of the ordered queue
	encoder          encoder
	watchdog         *time.Timer
	heartbeatTimeout time.Duration
	subscribed       bool // SUBSCRIBED has been received

	senders sync.WaitGroup

	mu         sync.Mutex
	changed    sync.Cond // signaled when a call is queued or sent, or the session ends
	closed     bool
	ordered    []offers.Call
	acks       []offers.Acknowledge
	inFlight   int                 // number of windows in flight
	openOffers map[string]struct{} // offers of this stream not yet used or rescinded
}

func newSession(ctx context.Context, cancel context.CancelCauseFunc, d *Driver, target *url.URL, streamID string,
	sub subscription) *session {
	s := &session{
		d:                d,
		ctx:              ctx,
		cancel:           cancel,
		target:           target,
		streamID:         streamID,
		subscription:     sub,
		roles:            sub.roles,
		heartbeatTimeout: time.Duration(d.cfg.HeartbeatFailures) * defaultHeartbeat,
		openOffers:       map[string]struct{}{},
	}
	s.changed.L = &s.mu
	return s
}

// abort ends the stream. If it is called several times, the first error is kept.
func (s *session) abort(err error) { s.cancel(err) }

// endCause returns the reason why the stream ended. That is the error passed to abort, if abort was called, and the
// given read error otherwise.
func (s *session) endCause(err error) error {
	if cause := context.Cause(s.ctx); cause != nil {
		return cause
	}
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("the master closed the stream: %w", err)
	}
	return fmt.Errorf("read the stream: %w", err)
}

// read processes records until the stream ends. It always returns a non-nil error.
func (s *session) read(body io.ReadCloser, leaderChanged <-chan struct{}) error {
	// Closing the body interrupts a blocked read.
	defer context.AfterFunc(s.ctx, func() { _ = body.Close() })()
	if leaderChanged != nil {
		go func() {
			select {
			case <-leaderChanged:
				s.abort(ErrLeaderChanged)
			case <-s.ctx.Done():
			}
		}()
	}

	s.watchdog = time.AfterFunc(s.heartbeatTimeout, func() { s.abort(ErrHeartbeatTimeout) })
	defer s.watchdog.Stop()

	events := &decoder{interner: newInterner(), now: s.d.now}
	records := newRecordReader(body, maxFrameBytes)
	for {
		if err := s.waitForAcks(); err != nil {
			return err
		}

		s.watchdog.Reset(s.heartbeatTimeout)
		record, err := records.next()
		if err != nil {
			return s.endCause(err)
		}

		// Time spent blocked in the sink must not count toward the heartbeat timeout.
		s.watchdog.Stop()
		msg, err := events.decode(record)
		if err != nil {
			return err
		}
		if err := s.handle(&msg); err != nil {
			return err
		}
		if s.ctx.Err() != nil {
			return s.endCause(nil)
		}
	}
}

// waitForAcks blocks the reader while too many acknowledgments are queued.
func (s *session) waitForAcks() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.acks) <= ackHighWater {
		return nil
	}

	s.watchdog.Stop()
	for len(s.acks) > ackHighWater && !s.hasEnded() {
		s.changed.Wait()
	}
	if s.ctx.Err() != nil {
		return s.endCause(nil)
	}
	return nil
}

func (s *session) handle(msg *decodedRecord) error {
	switch {
	case msg.subscribed != nil:
		return s.handleSubscribed(msg.subscribed)
	case msg.errorMessage != "":
		return s.handleError(msg.errorMessage)
	case msg.event == nil:
		return nil
	case !s.subscribed:
		return fmt.Errorf("the stream began with %T instead of SUBSCRIBED", msg.event)
	}

	switch e := msg.event.(type) {
	case offers.ResourceOffers:
		s.mu.Lock()
		for i := range e.Offers {
			s.openOffers[e.Offers[i].ID] = struct{}{}
		}
		s.mu.Unlock()
	case offers.StatusUpdate:
		// The master creates such an update just before sending it and never retries it, so its timestamp shows the
		// master's current time.
		isCreatedByMaster := e.Source == "MASTER" && len(e.UUID) == 0
		if isCreatedByMaster && e.Timestamp != 0 {
			s.d.clock.Observe(e.Timestamp.Time(), time.Now())
		}
	case offers.OfferRescinded:
		s.mu.Lock()
		delete(s.openOffers, e.OfferID)
		s.mu.Unlock()
	}
	s.d.emit(msg.event)
	return nil
}

// handleSubscribed starts the senders and emits Subscribed.
func (s *session) handleSubscribed(e *scheduler.Event_Subscribed) error {
	if s.subscribed {
		return errors.New("received a second SUBSCRIBED event on one stream")
	}
	if err := checkVersion(e.GetMasterInfo().GetVersion()); err != nil {
		return schedulerError(err.Error())
	}

	if seconds := e.GetHeartbeatIntervalSeconds(); seconds > 0 && seconds < 3600 {
		s.heartbeatTimeout = time.Duration(seconds * float64(s.d.cfg.HeartbeatFailures) * float64(time.Second))
	}

	id := e.GetFrameworkID().GetValue()
	if id == "" {
		return errors.New("the SUBSCRIBED event has no framework ID")
	}
	if s.subscription.id != "" && id != s.subscription.id {
		return schedulerError(fmt.Sprintf(
			"the master at %s subscribed framework %s under the ID %s, so it belongs to a different cluster or is "+
				"not a Mesos master. Check --master. The stored state is unchanged", s.target.Host, s.subscription.id, id))
	}

	s.subscription.id = id
	hasRefinement := slices.Contains(s.d.cfg.Framework.Capabilities, "RESERVATION_REFINEMENT")
	s.encoder = encoder{frameworkID: id, refinement: hasRefinement}
	if err := s.d.cfg.Gate.Enter(s.ctx, s.verifyStream); err != nil {
		return err
	}
	s.subscribed = true

	d := s.d
	d.mu.Lock()
	d.subscription.id = id
	d.roles.accept(s.subscription.roles, d.subscription.roles)
	d.session = s
	d.mu.Unlock()

	region, _ := faultDomain(e.GetMasterInfo().GetDomain())
	base := s.target.Scheme + "://" + s.target.Host
	d.cfg.Log.Info("subscribed to Mesos", zap.String("master", base), zap.String("framework", id))
	s.startSenders()
	s.scheduleHeartbeat()
	d.emit(offers.Subscribed{FrameworkID: id, MasterURL: base, MasterID: e.GetMasterInfo().GetID(), HomeRegion: region})
	return nil
}

// handleError uses the message of an ERROR event to decide whether to subscribe again or to stop the driver.
func (s *session) handleError(message string) error {
	lower := strings.ToLower(message)
	switch {
	case isFrameworkRemoved(lower) && s.d.cfg.Recover:
		s.d.forgetFrameworkID()
		return fmt.Errorf("%s. Framework %s and its tasks are gone; registering as a new framework", message,
			s.subscription.id)
	case isFrameworkRemoved(lower) || strings.Contains(lower, "failover timeout"):
		return &fatalError{offers.FatalError{ExitCode: exitFrameworkRemoved, Message: fmt.Sprintf(
			"%s. Mesos has removed framework %s and its tasks, after a teardown or an expired failover timeout. "+
				"The stored state is unchanged. To register as a new framework, restart with --recover_framework",
			message, s.subscription.id)}}
	case strings.Contains(lower, "framework failed over"):
		return schedulerError(fmt.Sprintf(
			"%s. Another scheduler has subscribed as framework %s. If this cluster was taken over from Marathon, an old "+
				"Marathon may have been restarted. Stop and disable it, because it kills the tasks and destroys the "+
				"volumes that it does not know", message, s.subscription.id))
	case strings.Contains(lower, "changing framework's principal"):
		return schedulerError(fmt.Sprintf(
			"%s Framework %s was registered with a different --mesos_authentication_principal, or without one. "+
				"Restart with the original setting", message, s.subscription.id))
	case !s.subscribed:
		if err := s.d.handleRejectedSubscribe(s.subscription.roles, message); err != nil {
			return err
		}
	case isRoleRejection(message):
		return fmt.Errorf("%w: %s", errRolesRejected, message)
	}
	return schedulerError(message)
}

func isFrameworkRemoved(message string) bool {
	return strings.Contains(message, "framework has been removed")
}

// end closes the session. It drops the queued calls and emits Disconnected.
func (s *session) end(err error) {
	s.abort(err)
	s.mu.Lock()
	s.closed = true
	s.changed.Broadcast()
	s.mu.Unlock()
	s.senders.Wait()

	if !s.subscribed {
		return
	}

	d := s.d
	d.mu.Lock()
	d.session = nil
	d.mu.Unlock()

	s.mu.Lock()
	unsent := s.ordered
	s.ordered, s.acks = nil, nil
	s.mu.Unlock()
	for _, c := range unsent {
		if t, ok := c.(teardown); ok {
			t.done <- err
		}
	}

	d.dropCalls(unsent, "the connection to the master was lost")
	d.emit(offers.Disconnected{Reason: err.Error()})
}
