package handlers

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"stadion/marathonapi/auth"
	"stadion/marathonapi/limits"
)

const testPoolSize = 8 << 20

// memoryRequests returns a function that starts requests which share two pools of testPoolSize.
func memoryRequests() func(user, body string) *requestMemory {
	size := func() int { return testPoolSize }
	uploads, work := limits.NewMemoryPool(size), limits.NewMemoryPool(size)
	return func(user, body string) *requestMemory {
		return &requestMemory{ReadCloser: io.NopCloser(strings.NewReader(body)), ctx: context.Background(),
			user: new(auth.Rules).ActorFor(user), uploads: uploads, work: work}
	}
}

func TestOneUserCannotTakeAllRequestMemory(t *testing.T) {
	for name, c := range map[string]struct {
		bodySize int
		use      func(m *requestMemory) error
	}{
		"upload": {1500 << 10, func(m *requestMemory) error { _, err := io.ReadAll(m); return err }},
		"decode": {0, func(m *requestMemory) error { return m.reserveForDecoding(m.ctx, make([]byte, 300<<10)) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, body := memoryRequests(), strings.Repeat("x", c.bodySize)
				first, second := start("alice", body), start("alice", body)
				if err := errors.Join(c.use(first), c.use(start("bob", body))); err != nil {
					t.Fatal(err)
				}
				if err := c.use(second); !errors.Is(err, limits.ErrNoMemory) {
					t.Fatalf("a second large request of the same user: %v", err)
				}
				second.release()
				if err := start("alice", "").reserveForDecoding(t.Context(), []byte(`{"instances":1}`)); err != nil {
					t.Fatalf("a small request: %v", err)
				}
				waited := make(chan error)
				go func() { waited <- c.use(start("alice", body)) }()
				synctest.Wait()
				first.release()
				if err := <-waited; err != nil {
					t.Fatalf("a request that waited for memory: %v", err)
				}
			})
		})
	}
}

func TestBodyWithManyValuesIsTooLarge(t *testing.T) {
	err := memoryRequests()("alice", "").reserveForDecoding(t.Context(), []byte(strings.Repeat("0,", 50_000)))
	if status, body := toHTTPError(err); status != http.StatusRequestEntityTooLarge {
		t.Errorf("response = %d %s, want 413", status, body.Message)
	}
}

func TestLargeResponsesWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, response := memoryRequests(), make([]byte, testPoolSize)
		first := start("alice", "")
		if err := first.reserveForEncoding(t.Context(), response); err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 1)
		go func() { done <- start("alice", "").reserveForEncoding(t.Context(), response) }()
		if synctest.Wait(); len(done) > 0 {
			t.Fatal("the second response did not wait")
		}
		first.release()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}
