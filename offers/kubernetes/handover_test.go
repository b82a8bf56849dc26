package kubernetes

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/offers"
	"stadion/offers/inspect"
	"stadion/offers/kubernetes/translate"
)

// The leader commits a handover only if the command has deleted the definition, and undoes every abandoned handover.
func TestHandoverOutcome(t *testing.T) {
	for _, c := range []struct {
		phase                     string
		hasDefinition, stopsFirst bool
		idle                      time.Duration
		want                      string
	}{
		{"", true, false, GuardTimeout - time.Second, "wait"},
		{"", true, true, GuardTimeout, "undo"},
		{"", true, false, GuardTimeout, "wait"}, // the traffic must return first
		{"", true, false, GuardTimeout + TrafficDelay, "undo"},
		{"", false, true, GuardTimeout, "undo"}, // a user has deleted the app
		{PhaseCanceled, true, true, 0, "undo"},
		{PhaseCommitting, true, true, 0, "wait"},
		{PhaseCommitting, true, true, GuardTimeout, "undo"},
		{PhaseCommitting, false, true, time.Hour, "commit"},
	} {
		h := &HandoverState{record: inspect.HandoverRecord{StopsFirst: c.stopsFirst}, idle: c.idle, hasDefinition: c.hasDefinition,
			guard:     &corev1.Service{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{AnnotationPhase: c.phase}}},
			forwarder: &corev1.Service{}}
		got := "wait"
		if h.IsCommitted() {
			got = "commit"
		} else if h.isUndoDue() {
			got = "undo"
		}
		if got != c.want {
			t.Errorf("the outcome of %+v is %s", c, got)
		}
	}
}

// A definition that a restored backup brings back gets no pod, and does not affect a job or app of a similar name.
func TestHandedOverDefinitionsGetNoPods(t *testing.T) {
	existing := make(map[string]*corev1.Service)
	for _, record := range []inspect.HandoverRecord{{ID: "/shop/db"}, {ID: "/jobs/shop/report", Job: "metronome/shop.report"}} {
		s, err := NewHandoverService(RoleForwarder, &record)
		if err != nil {
			t.Fatal(err)
		}
		existing[s.Name] = s
	}
	c := &serviceController{d: &Driver{}}
	c.publishHandovers(existing, time.Now())
	const run = "/20260101000000Abcde"
	for id, want := range map[string]bool{"/shop/db": true, "/shop/report" + run: true, "/shop/report": false, "/shop/db" + run: false} {
		err := c.d.checkNotHandedOver(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Annotations: map[string]string{translate.AnnotationApp: id}}})
		if got := err != nil && !isRetryable(err); got != want {
			t.Errorf("checkNotHandedOver(%s) = %v, want a rejection: %t", id, err, want)
		}
	}
}

// The gateways use a forwarder only after the nodes have had time to open its ports, and until the handover is abandoned.
func TestGatewaysWaitForForwarder(t *testing.T) {
	for phase, want := range map[string]bool{"": false, PhaseForwarding: true, PhaseCommitting: true, PhaseCanceled: false} {
		h := &HandoverState{hasDefinition: true,
			guard:     &corev1.Service{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{AnnotationPhase: phase}}},
			forwarder: &corev1.Service{Spec: corev1.ServiceSpec{ClusterIPs: []string{"10.96.0.9"}, Ports: make([]corev1.ServicePort, 1)}}}
		if got := len(h.Describe(nil).ClusterIPs) > 0; got != want {
			t.Errorf("in the phase %q, the gateways use the forwarder: %t, want %t", phase, got, want)
		}
	}
}

// The scheduler may destroy the volume of a handed-over app after the forwarder has been deleted. The claim must survive.
func TestRealHandedOverClaimIsKept(t *testing.T) {
	t.Parallel()
	d := newSubscribedDriver(t)
	claim := d.newClaim(&offers.Resource{Value: 1, Disk: &offers.DiskInfo{PersistenceID: "db#data#1"}}, "{}")
	_, err := d.writer.claims().Create(t.Context(), claim, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	h := &HandoverState{record: inspect.HandoverRecord{ID: "/db", Claims: []string{claim.Name, "deleted"}},
		guard: &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "guard"}}}
	err = (&serviceController{d: d.Driver}).commitHandover(t.Context(), h, nil)
	if err != nil {
		t.Fatal(err)
	}
	d.writer.deleteClaim(claim.Name)
	err = d.writer.flush(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	got, err := d.writer.claims().Get(t.Context(), claim.Name, metav1.GetOptions{})
	if err != nil || got.DeletionTimestamp != nil || got.Labels[translate.LabelFramework] != "" {
		t.Errorf("the claim is %v, %v, want it to be kept and released", got, err)
	}
}
