package kubernetes

import (
	"iter"
	"net/http"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"stadion/core"
	"stadion/offers/kubernetes/translate"
)

// K-19: Kubernetes deletes pods whose owner is gone. The owner of a new pod must therefore be kept, even if the driver
// has not yet seen the app or the pod.
func TestOwnersOfNewPodsStay(t *testing.T) {
	deleted := 0
	c := fixedResponseConfig(t, `{"metadata": {"name": "owner", "namespace": "marathon", "uid": "u1",
		"labels": {"stadion.io/app": "`+translate.ShortHash("/web")+`"}}}`, http.Header{},
		func(r *http.Request) {
			if r.Method == http.MethodDelete {
				deleted++
			}
		})
	// The specs were read before the launch.
	c.Specs = func() iter.Seq[core.RunSpec] { return func(func(core.RunSpec) bool) {} }
	d := New(*c, nil)
	to, err := c.restConfig()
	if err != nil {
		t.Fatal(err)
	}
	if d.api, err = newClientset(to); err != nil {
		t.Fatal(err)
	}
	d.writer = newWriter(d)
	store := func() cache.Store { return cache.NewStore(cache.MetaNamespaceKeyFunc) }
	o := newAppObjects(d)
	o.pods, o.templates, o.budgets = store(), store(), store()
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{translate.AnnotationApp: "/web"}}}
	owner, err := o.ownerReference(t.Context(), pod)
	if err != nil {
		t.Fatal(err)
	}
	if err := o.templates.Add(&corev1.PodTemplate{ObjectMeta: metav1.ObjectMeta{Name: owner.Name, Namespace: "marathon",
		UID: "u1", Labels: map[string]string{translate.LabelApp: translate.ShortHash("/web")}}}); err != nil {
		t.Fatal(err)
	}
	if o.reconcile(t.Context()); deleted > 0 {
		t.Fatal("the owner of a new pod is deleted")
	}
	o.owners[owner.Name] = ownerUse{lastUsed: time.Now().Add(-ownerRetention)}
	if o.reconcile(t.Context()); deleted != 1 {
		t.Fatalf("deleted %d unused owners, want 1", deleted)
	}
	if _, err := o.ownerReference(t.Context(), pod); err == nil {
		t.Error("a pod gets an owner that is being deleted")
	}
}
