package kubernetes

import (
	"encoding/json"
	"iter"
	"net/http"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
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

// K-19: the budget of members is never lowered, because a second eviction can break their quorum.
func TestBudgetOfMembersAllowsOneEviction(t *testing.T) {
	var written policyv1.PodDisruptionBudget
	c := fixedResponseConfig(t, `{}`, http.Header{}, func(r *http.Request) {
		if err := json.NewDecoder(r.Body).Decode(&written); err != nil {
			t.Error(err)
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

	var app core.App
	err = json.Unmarshal([]byte(`{"id":"/db","instances":3,"cmd":"db $STADION_MEMBER",
		"container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":1}}]}}`), &app)
	if err != nil {
		t.Fatal(err)
	}

	// One member has been missing for longer than other apps may block a drain.
	labels, annotations := d.appMetadata(app.ID, 1)
	o := newAppObjects(d)
	o.budgets = cache.NewStore(cache.MetaNamespaceKeyFunc)
	o.exhaustedSince["db"] = time.Now().Add(-2 * maxEvictionDelay)
	err = o.budgets.Add(&policyv1.PodDisruptionBudget{
		ObjectMeta: metav1.ObjectMeta{Name: "db", Namespace: c.Namespace, Labels: labels, Annotations: annotations},
		Spec:       policyv1.PodDisruptionBudgetSpec{MinAvailable: new(intstr.FromInt32(2))},
		Status:     policyv1.PodDisruptionBudgetStatus{CurrentHealthy: 2},
	})
	if err != nil {
		t.Fatal(err)
	}

	if o.ensureBudget(t.Context(), "db", &app); written.Spec.MinAvailable.String() != "2" {
		t.Errorf("minAvailable = %v, want 2", written.Spec.MinAvailable)
	}
}
