package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"stadion/core"
	"stadion/offers/fence"
	"stadion/offers/kubernetes/translate"
)

// After a conflict, a server continues only if the Lease still names its own address and term.
func TestRenewalDetectsAnotherHolder(t *testing.T) {
	for name, test := range map[string]struct {
		holder     string
		term       int64
		isReplaced bool
	}{
		"lost response":     {"s1:8080", 0, false},
		"another server":    {"s2:8080", 0, true},
		"copy of the store": {"s1:8080", 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			stored := &coordinationv1.Lease{
				ObjectMeta: metav1.ObjectMeta{Name: leaseName,
					Annotations: map[string]string{fence.Key: fence.Claim{Term: test.term}.String()}},
				Spec: coordinationv1.LeaseSpec{HolderIdentity: &test.holder},
			}
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method != http.MethodGet {
					w.WriteHeader(http.StatusConflict)
					return
				}
				w.Header().Set("Content-Type", "application/json")
				_ = json.NewEncoder(w).Encode(stored)
			}))
			defer server.Close()
			c := testConfig()
			c.Address = "s1:8080"
			d := New(*c, nil)
			d.api = mustClientset(&rest.Config{Host: server.URL})
			keeper := &leaseKeeper{d: d, last: stored.DeepCopy()}

			err := keeper.renew(t.Context())
			_, isReplaced := errors.AsType[*replacedError](err)
			if isReplaced != test.isReplaced || !isReplaced && err != nil {
				t.Errorf("renew() = %v, want a failover: %t", err, test.isReplaced)
			}
		})
	}
}

// newGate returns the gate of an installation.
func newGate(t *testing.T, generation uint64) *fence.Gate {
	t.Helper()
	f, err := fence.Begin(t.Context(), fence.Config{HasQuorum: func() bool { return true },
		Save: func(context.Context, fence.Record) error { return nil }}, fence.Record{Generation: generation})
	if err != nil {
		t.Fatal(err)
	}
	return f.NewGate("kubernetes")
}

// K-25: while another installation renews the Lease, a server neither takes it nor deletes a pod, even if the API server
// closes all watches.
func TestLiveHolderIsLeftAlone(t *testing.T) {
	holder := newGate(t, 2)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("unexpected request %s %s", r.Method, r.URL)
		}
		w.Header().Set("Content-Type", "application/json")
		if !r.URL.Query().Has("watch") {
			_ = json.NewEncoder(w).Encode(coordinationv1.Lease{Spec: coordinationv1.LeaseSpec{HolderIdentity: new("live:8080")},
				ObjectMeta: metav1.ObjectMeta{Name: leaseName, Annotations: map[string]string{fence.Key: holder.NextClaim().String()}}})
		}
	}))
	defer server.Close()
	c := testConfig()
	c.Gate = newGate(t, 1)
	d := New(*c, nil)
	d.api = mustClientset(&rest.Config{Host: server.URL})
	err := d.lease.acquire(t.Context())
	if !errors.Is(err, fence.ErrWaiting) {
		t.Errorf("acquire() = %v, want %v", err, fence.ErrWaiting)
	}
	err = (&writer{d: d}).deletePod(t.Context(), "web", deletion{uid: "1"})
	if err == nil || !isRetryable(err) {
		t.Errorf("deletePod() = %v, want a retryable error", err)
	}
}

// A Service without a definition is deleted only if this installation has had the definition.
func TestServiceOfAnotherInstallationIsKept(t *testing.T) {
	c := testConfig()
	c.IsUnknownApp = func(id core.PathID) bool { return id == "/newer" }
	d := New(*c, nil)
	d.api = mustClientset(&rest.Config{})
	existing := map[string]*corev1.Service{"removed": {}, "inherited": {}}
	for _, s := range existing {
		s.Labels, s.Annotations = d.appMetadata("/shop", 0)
	}
	existing["inherited"].Annotations[translate.AnnotationApp] = "/newer"
	writes := (&serviceController{d: d}).listWrites(nil, existing)
	if len(writes) != 1 || writes[0].name != "removed" {
		t.Errorf("listWrites() = %v, want only the deletion of the removed app's Service", writes)
	}
}
