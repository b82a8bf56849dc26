package server

import (
	"context"
	"sync"
	"time"
)

// scope owns the goroutines and WebSockets of a term. The process can outlive a term, so its exit does not clean up after one.
// A scope is safe for concurrent use.
type scope struct {
	ctx    context.Context // canceled by stop
	cancel context.CancelFunc

	mu      sync.Mutex // keeps goroutines from starting after stop
	running sync.WaitGroup
}

func newScope() *scope {
	ctx, cancel := context.WithCancel(context.Background())
	return &scope{ctx: ctx, cancel: cancel}
}

// start calls run in a goroutine, unless the scope has stopped. run must return soon after its context is canceled.
func (s *scope) start(run func(context.Context)) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.ctx.Err() == nil {
		s.running.Go(func() { run(s.ctx) })
	}
}

// bind returns a copy of ctx that is also canceled when the scope stops. The caller must call release.
func (s *scope) bind(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancel(ctx)
	unbind := context.AfterFunc(s.ctx, cancel)
	return ctx, func() {
		unbind()
		cancel()
	}
}

// stop cancels all contexts of the scope. It does not wait.
func (s *scope) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancel()
}

// stopAndWait stops the scope, and reports whether its goroutines have returned within the timeout.
func (s *scope) stopAndWait(timeout time.Duration) bool {
	s.stop()

	done := make(chan struct{})
	go func() {
		s.running.Wait()
		close(done)
	}()

	select {
	case <-done:
		return true
	case <-time.After(timeout):
		return false
	}
}
