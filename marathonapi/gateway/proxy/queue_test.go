package proxy

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// T-47: A request that arrives just as a slot becomes free does not overtake the waiting ones.
func TestQueueServesRequestsInOrder(t *testing.T) {
	p := start(t, tableOf()).Proxy
	synctest.Test(t, func(t *testing.T) {
		spec := backendOf("web", targetAt("a", "127.0.0.1:1"))
		spec.MaxConns = 1
		b := newBackend(p)
		b.update(spec, new(atomic.Int64), false)
		held := must(b.acquire(t.Context(), &selection{}))

		// The first request leaves while it waits, which must not block the others.
		const count = 5
		served := make(chan int, count)
		impatient, leave := context.WithCancel(t.Context())
		for i := range count {
			ctx := t.Context()
			if i == 0 {
				ctx = impatient
			}
			go func() {
				if _, err := b.acquire(ctx, &selection{}); err == nil {
					served <- i
				}
			}()
			synctest.Wait()
		}
		leave()
		synctest.Wait()

		for want := 1; want < count; want++ {
			b.release(held)
			if _, err := b.acquire(canceledContext(), &selection{}); err == nil && want < count-1 {
				t.Fatalf("a new request has overtaken request %d", want)
			}
			expect(t, "next request", <-served, want)
		}
	})
}

// T-47: A request that waits for its own instance delays no other request.
func TestStickyRequestDoesNotBlockTheQueue(t *testing.T) {
	p := start(t, tableOf()).Proxy
	synctest.Test(t, func(t *testing.T) {
		spec := backendOf("web", targetAt("a", "127.0.0.1:1"), targetAt("b", "127.0.0.1:2"))
		spec.MaxConns, spec.Sticky = 1, true
		b := newBackend(p)
		b.update(spec, new(atomic.Int64), false)
		busy, other := must(b.acquire(t.Context(), &selection{})), must(b.acquire(t.Context(), &selection{}))

		go func() { _, _ = b.acquire(t.Context(), &selection{cookie: busy.cookie}) }()
		synctest.Wait()
		go func() {
			synctest.Wait()
			b.release(other)
		}()
		expect(t, "instance of the next request", must(b.acquire(t.Context(), &selection{})), other)
	})
}
