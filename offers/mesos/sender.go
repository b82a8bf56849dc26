package mesos

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/offers"
)

func (s *session) startSenders() {
	s.senders.Go(s.sendOrdered)
	for range ackConnections {
		s.senders.Go(s.sendAcks)
	}

	// Wake the waiting senders when the stream ends.
	context.AfterFunc(s.ctx, func() {
		s.mu.Lock()
		s.changed.Broadcast()
		s.mu.Unlock()
	})
}

func (s *session) newPipeline() *pipeline {
	return &pipeline{client: s.d.client, target: s.target, header: s.d.client.requestHeader(s.target, s.streamID)}
}

// enqueue queues calls for the stream. If the stream has ended, it queues nothing and returns the calls.
func (s *session) enqueue(calls []offers.Call) (unsent []offers.Call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return calls
	}

	for _, c := range calls {
		switch c := c.(type) {
		case offers.Acknowledge:
			if len(c.UUID) > 0 { // an update without a UUID needs no acknowledgment
				s.acks = append(s.acks, c)
			}
		default:
			s.ordered = append(s.ordered, c)
		}
	}

	// Send must not block. Ending the stream limits the queues, and the reconciliation of the next stream repairs the loss.
	if len(s.ordered) > maxQueuedCalls || len(s.acks) > maxQueuedAcks {
		s.abort(ErrQueueFull)
	}
	s.changed.Broadcast()
	return unsent
}

// sendOrdered sends the calls in the ordered queue until the stream ends.
func (s *session) sendOrdered() {
	p := s.newPipeline()
	defer p.close()

	for {
		calls := s.nextCalls()
		if len(calls) == 0 {
			return
		}
		err := s.sendCalls(p, calls)
		s.windowDone()
		if err != nil {
			s.abort(err)
			return
		}
	}
}

// nextCalls waits for the next window of calls, and returns nil when the stream has ended. TEARDOWN and
// UPDATE_FRAMEWORK each have a window of their own.
func (s *session) nextCalls() []offers.Call {
	s.mu.Lock()
	defer s.mu.Unlock()

	for len(s.ordered) == 0 && !s.hasEnded() {
		s.changed.Wait()
	}
	if s.hasEnded() {
		return nil
	}

	n := 1
	if !isSentAlone(s.ordered[0]) {
		for n < min(len(s.ordered), callWindow) && !isSentAlone(s.ordered[n]) {
			n++
		}
	}

	calls := slices.Clone(s.ordered[:n])
	clear(s.ordered[:n])
	s.ordered = s.ordered[n:]
	s.inFlight++
	return calls
}

// isSentAlone reports whether the calls after a call depend on its response.
func isSentAlone(c offers.Call) bool {
	switch c.(type) {
	case teardown, heartbeat, offers.UpdateFramework:
		return true
	}
	return false
}

// requeue returns calls to the front of the ordered queue.
func (s *session) requeue(calls []offers.Call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ordered = slices.Insert(s.ordered, 0, calls...)
}

// windowDone records that a window from nextCalls or nextAcks has been sent.
func (s *session) windowDone() {
	s.mu.Lock()
	s.inFlight--
	s.changed.Broadcast()
	s.mu.Unlock()
}

// hasEnded reports whether the stream has ended. The caller must hold s.mu.
func (s *session) hasEnded() bool { return s.closed || s.ctx.Err() != nil }

// sendCalls sends calls in one window. Once the window has reached windowBytes, the remaining calls are requeued for
// the next window. An error means that the stream is no longer usable.
func (s *session) sendCalls(p *pipeline, calls []offers.Call) error {
	switch c := calls[0].(type) {
	case teardown:
		err := s.sendTeardown()
		c.done <- err
		return err
	case heartbeat:
		return s.sendHeartbeat(p)
	case offers.UpdateFramework:
		return s.updateRoles(p, c)
	}

	batch := calls[:0]
	bodies := make([][]byte, 0, len(calls))
	size := 0
	for ; len(calls) > 0 && size < windowBytes; calls = calls[1:] {
		c := calls[0]
		body, err := s.encodeCall(c)
		switch {
		case err != nil:
			s.handleRejection(c, fmt.Errorf("encode: %w", err))
		case body != nil:
			batch = append(batch, c)
			bodies = append(bodies, body)
			size += len(body)
		}
	}
	s.requeue(calls)
	if len(batch) == 0 {
		return nil
	}

	// A launch without a response may have been executed, so it is neither repeated nor reported as dropped.
	// Reconciliation determines its outcome.
	_, err := p.exchange(s.ctx, bodies, func(i int, respErr *responseError) { s.handleResponse(batch[i], respErr) })
	if err != nil {
		return fmt.Errorf("send calls: %w", err)
	}
	return nil
}

// encodeCall encodes a call. It returns a nil body for an ACCEPT or DECLINE call that must not be sent because its
// offers are no longer open, and for a REVIVE or SUPPRESS call that names only roles that the framework does not have.
func (s *session) encodeCall(c offers.Call) ([]byte, error) {
	switch c := c.(type) {
	case offers.Accept:
		if !s.consumeOffers(c.OfferIDs, true) {
			s.d.dropCalls([]offers.Call{c}, "its offers are no longer valid")
			s.declineUnused(c.OfferIDs)
			return nil, nil
		}
	case offers.Decline:
		if !s.consumeOffers(c.OfferIDs, false) {
			return nil, nil
		}
	case offers.Revive:
		roles, send := s.subscribedRoles(c.Roles)
		if !send {
			return nil, nil
		}
		return s.encoder.encode(offers.Revive{Roles: roles})
	case offers.Suppress:
		roles, send := s.subscribedRoles(c.Roles)
		if !send {
			return nil, nil
		}
		return s.encoder.encode(offers.Suppress{Roles: roles})
	}
	return s.encoder.encode(c)
}

// handleResponse processes the response to a call.
func (s *session) handleResponse(c offers.Call, respErr *responseError) {
	if respErr == nil {
		return
	}

	switch {
	case respErr.kind == nil:
		s.handleRejection(c, respErr)
	case respErr.status < 500: // the call was definitely not executed
		s.d.dropCalls([]offers.Call{c}, respErr.Error())
	}
}

// consumeOffers reports whether a call for the given offers can be sent. If so, it removes the offers from
// s.openOffers. If requireAll is true, every offer must be open on this stream. Otherwise, one open offer is enough.
func (s *session) consumeOffers(ids []string, requireAll bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	known := 0
	for _, id := range ids {
		if _, ok := s.openOffers[id]; ok {
			known++
		}
	}

	lacksRequiredOffer := requireAll && known < len(ids)
	if known == 0 || lacksRequiredOffer {
		return false
	}

	for _, id := range ids {
		delete(s.openOffers, id)
	}
	return true
}

// declineUnused declines the offers of an ACCEPT call that was dropped or rejected, if they are still open. The state
// machine believes that these offers were accepted, so it would never decline them itself.
func (s *session) declineUnused(ids []string) {
	s.mu.Lock()
	open := filter(ids, func(id string) bool {
		_, ok := s.openOffers[id]
		return ok
	})
	s.mu.Unlock()

	if len(open) > 0 {
		s.enqueue([]offers.Call{offers.Decline{OfferIDs: open, RefuseSeconds: new(unusedOfferRefuseSeconds)}})
	}
}

// handleRejection handles a call that the master has rejected or that could not be encoded. It is used only for errors
// that do not invalidate the stream.
func (s *session) handleRejection(c offers.Call, err error) {
	d := s.d
	d.cfg.Log.Warn("Mesos rejected a call", zap.String("call", fmt.Sprintf("%T", c)), zap.Error(err))

	accept, ok := c.(offers.Accept)
	if !ok {
		return
	}

	d.queueEvents(failedLaunchStatuses(&accept, core.TaskError, "TASK_INVALID", "Launch was rejected: "+err.Error(), d.now()))

	s.mu.Lock()
	for _, id := range accept.OfferIDs { // the offers were not consumed
		s.openOffers[id] = struct{}{}
	}
	s.mu.Unlock()
	s.declineUnused(accept.OfferIDs)
}

// sendAcks sends acknowledgments in windows until the stream ends.
func (s *session) sendAcks() {
	p := s.newPipeline()
	defer p.close()

	acks := make([]offers.Acknowledge, 0, ackWindow)
	for {
		acks = s.nextAcks(acks[:0])
		if len(acks) == 0 {
			return
		}
		err := s.sendAckWindow(p, acks)
		s.windowDone()
		if err != nil {
			s.abort(err)
			return
		}
	}
}

// sendAckWindow sends one window of acknowledgments. If the connection breaks, it opens a new connection and resends
// the acknowledgments that got no response. Resending is safe because duplicate acknowledgments are harmless.
// sendAckWindow returns an error if two consecutive attempts get no response at all.
func (s *session) sendAckWindow(p *pipeline, acks []offers.Acknowledge) error {
	bodies := make([][]byte, len(acks))
	for i := range acks {
		body, err := encodeAck(s.subscription.id, &acks[i])
		if err != nil {
			return fmt.Errorf("acknowledge: %w", err)
		}
		bodies[i] = body
	}

	// If the master rejects an acknowledgment, the agent resends the update.
	ignoreResponse := func(int, *responseError) {}
	for stalls := 0; ; {
		done, err := p.exchange(s.ctx, bodies, ignoreResponse)
		if err == nil {
			return nil
		}

		if done > 0 {
			stalls = 0
		} else {
			stalls++
		}
		_, isStreamInvalid := errors.AsType[*responseError](err)
		if isStreamInvalid || stalls > 1 || s.ctx.Err() != nil {
			return fmt.Errorf("acknowledge: %w", err)
		}
		bodies = bodies[done:]
	}
}

// nextAcks waits for acknowledgments and appends them to acks. It appends none when the stream has ended.
func (s *session) nextAcks(acks []offers.Acknowledge) []offers.Acknowledge {
	s.mu.Lock()
	defer s.mu.Unlock()

	for len(s.acks) == 0 && !s.hasEnded() {
		s.changed.Wait()
	}
	if s.hasEnded() {
		return acks
	}

	n := min(len(s.acks), ackWindow)
	acks = append(acks, s.acks[:n]...)
	clear(s.acks[:n])
	s.acks = s.acks[n:]
	s.inFlight++
	return acks
}

// teardown is the call that removes the framework. done receives its result.
type teardown struct {
	offers.Call
	done chan error
}

// sendTeardown sends TEARDOWN on a separate connection. The master closes the event stream before it responds to
// TEARDOWN. The request therefore uses the driver's context, because the session's context is canceled when the stream
// ends.
func (s *session) sendTeardown() error {
	p := s.newPipeline()
	defer p.close()

	body, err := encodeTeardown(s.subscription.id)
	if err != nil {
		return err
	}
	rejection, err := p.exchangeOne(s.d.ctx, body)
	if err != nil {
		return err
	}
	if rejection != nil {
		return rejection
	}
	return nil
}

// flush waits until all queued calls have been sent. If sendTeardown is true, it then sends TEARDOWN.
func (s *session) flush(ctx context.Context, sendTeardown bool) error {
	stop := context.AfterFunc(ctx, func() {
		s.mu.Lock()
		s.changed.Broadcast()
		s.mu.Unlock()
	})
	defer stop()

	if err := s.awaitEmptyQueues(ctx); err != nil || !sendTeardown {
		return err
	}

	t := teardown{done: make(chan error, 1)}
	if unsent := s.enqueue([]offers.Call{t}); len(unsent) > 0 {
		return context.Cause(s.ctx)
	}
	select {
	case err := <-t.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *session) awaitEmptyQueues(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.ordered)+len(s.acks)+s.inFlight > 0 {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if s.hasEnded() {
			return context.Cause(s.ctx)
		}
		s.changed.Wait()
	}
	return nil
}
