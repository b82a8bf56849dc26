package kubernetes

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/tools/cache"
)

// Looking up a pod never deletes it, even if the lookup is repeated. A kill that arrives during a lookup is not lost.
func TestLookupDeletesNothing(t *testing.T) {
	var w *writer
	var requests []string
	c := fixedResponseConfig(t, `{"metadata": {"name": "web"}}`, http.Header{}, func(r *http.Request) {
		if requests = append(requests, r.Method); len(requests) == 2 {
			w.delete("web", "u1", new(int64(7)))
		}
	})
	d := New(*c, nil)
	to, err := c.restConfig()
	if err != nil {
		t.Fatal(err)
	}
	if d.api, err = newClientset(to); err != nil {
		t.Fatal(err)
	}
	w = newWriter(d)
	d.objects = newAppObjects(d)
	d.objects.pods = cache.NewStore(cache.MetaNamespaceKeyFunc)
	run := func() {
		t.Helper()
		if err := errors.Join(w.runRequest("get pod web"), w.deleteOne("web")); err != nil {
			t.Fatal(err)
		}
	}
	w.fetchPod("web")
	run()
	run() // queued by a second lookup during the first
	if !slices.Equal(requests, []string{"GET"}) {
		t.Fatalf("requests %q", requests)
	}
	w.fetchPod("web")
	if err := w.runRequest("get pod web"); err != nil { // the pod is killed during this call
		t.Fatal(err)
	}
	if x := w.toDelete["web"]; x.uid != "u1" {
		t.Errorf("pending deletion = %+v, want UID u1", x)
	}
	run()
	run()
	if !slices.Equal(requests, []string{"GET", "GET", "DELETE"}) {
		t.Errorf("requests %q", requests)
	}
}

// K-25: a server that may have lost the leadership does not destroy a volume, because the next leader may be using it.
func TestFormerLeaderChangesNoClaim(t *testing.T) {
	c := fixedResponseConfig(t, `{"metadata": {"name": "data"}}`, http.Header{}, func(r *http.Request) {
		t.Errorf("the writer sent %s %s without the lease", r.Method, r.URL.Path)
	})
	c.Extend = func(context.Context) (time.Time, error) { return time.Now(), nil }
	d := New(*c, nil)
	restConfig, err := c.restConfig()
	if err != nil {
		t.Fatal(err)
	}
	d.api = mustClientset(restConfig)
	w := newWriter(d)
	d.writer = w
	w.unmarkClaim("data")
	w.deleteClaim("data")
	for _, request := range []string{"unmark claim data", "delete claim data"} {
		if err := w.runRequest(request); !errors.Is(err, errShortLease) {
			t.Errorf("runRequest(%q) = %v, want %v", request, err, errShortLease)
		}
	}
}

// K-25: a write that a webhook delays is canceled when the etcd lease can no longer be extended.
func TestSlowWriteEndsWithLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testConfig()
		end := time.Now().Add(20 * time.Second)
		c.Extend = func(context.Context) (time.Time, error) { return end, nil }
		d := New(*c, nil)
		d.writer = &writer{d: d}
		_ = d.writeAsLeader(t.Context(), func(ctx context.Context) error {
			<-ctx.Done()
			return nil
		})
		if left := time.Until(end); left < 0 || left > tickInterval {
			t.Errorf("the write was canceled %v before the end of the lease, want 0 to %v", left, tickInterval)
		}
	})
}

func TestRequestThatReplacesARunningOneIsNotLost(t *testing.T) {
	w := newWriter(New(*fixedResponseConfig(t, `{}`, http.Header{}, func(*http.Request) {}), nil))
	hasRun := false
	w.enqueue("write", func(context.Context) error {
		w.enqueue("write", func(context.Context) error { hasRun = true; return nil })
		return nil
	})

	err := errors.Join(w.runRequest("write"), w.runRequest("write"))
	if err != nil || !hasRun || len(w.requests) > 0 {
		t.Errorf("the replacement has run: %t, with the error %v and %d pending requests; want it to run", hasRun, err, len(w.requests))
	}
}
