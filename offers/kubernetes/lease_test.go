package kubernetes

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

// After a conflict, a server continues only if the Lease still names its own address and store.
func TestRenewalDetectsAnotherHolder(t *testing.T) {
	for name, test := range map[string]struct {
		holder, store string
		isReplaced    bool
	}{
		"lost response":     {"s1:8080", "original", false},
		"another server":    {"s2:8080", "original", true},
		"copy of the store": {"s1:8080", "copy", true},
	} {
		t.Run(name, func(t *testing.T) {
			stored := &coordinationv1.Lease{
				ObjectMeta: metav1.ObjectMeta{Name: leaseName, Annotations: map[string]string{annotationStore: test.store}},
				Spec:       coordinationv1.LeaseSpec{HolderIdentity: &test.holder},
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
			c.Store = "original"
			d := New(*c, nil)
			d.api = kubernetes.NewForConfigOrDie(&rest.Config{Host: server.URL})
			keeper := &leaseKeeper{d: d, last: stored.DeepCopy()}

			err := keeper.renew(t.Context())
			_, isReplaced := errors.AsType[*replacedError](err)
			if isReplaced != test.isReplaced || !isReplaced && err != nil {
				t.Errorf("renew() = %v, want a failover: %t", err, test.isReplaced)
			}
		})
	}
}
