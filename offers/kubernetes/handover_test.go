package kubernetes

import (
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/inspect"
)

// The leader commits a handover only if the command has deleted the definition, and undoes every abandoned handover.
func TestHandoverOutcome(t *testing.T) {
	for _, c := range []struct {
		phase                     string
		hasDefinition, stopsFirst bool
		idle                      time.Duration
		want                      string
	}{
		{"", true, false, guardTimeout - time.Second, "wait"},
		{"", true, true, guardTimeout, "undo"},
		{"", true, false, guardTimeout, "wait"}, // the traffic must return first
		{"", true, false, guardTimeout + trafficDelay, "undo"},
		{"", false, true, guardTimeout, "undo"}, // a user has deleted the app
		{phaseCanceled, true, true, 0, "undo"},
		{phaseCommitting, true, true, 0, "wait"},
		{phaseCommitting, true, true, guardTimeout, "undo"},
		{phaseCommitting, false, true, time.Hour, "commit"},
	} {
		h := &handoverState{record: inspect.HandoverRecord{StopsFirst: c.stopsFirst}, idle: c.idle, hasDefinition: c.hasDefinition,
			guard:     &corev1.Service{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{annotationPhase: c.phase}}},
			forwarder: &corev1.Service{}}
		got := "wait"
		if h.isCommitted() {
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
		s, err := newHandoverService(roleForwarder, &record)
		if err != nil {
			t.Fatal(err)
		}
		existing[s.Name] = s
	}
	c := &serviceController{d: &Driver{}}
	c.publishHandovers(existing, time.Now())
	const run = "/20260101000000Abcde"
	for id, want := range map[string]bool{"/shop/db": true, "/shop/report" + run: true, "/shop/report": false, "/shop/db" + run: false} {
		err := c.d.checkNotHandedOver(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{annotationApp: id}}})
		if got := err != nil && !isRetryable(err); got != want {
			t.Errorf("checkNotHandedOver(%s) = %v, want a rejection: %t", id, err, want)
		}
	}
}

// A CronJob starts at the same times as its job, or gets no schedule.
func TestExportedSchedules(t *testing.T) {
	for timing, want := range map[core.Timing]string{
		{Cron: "*/5 2 * * FRI-SUN", Zone: "Europe/Berlin"}: "*/5 2 * * 0,5,6",
		{Cron: "0 2 1 * MON", Zone: "UTC"}:                 "",
		{Cron: "0 2 L * *", Zone: "UTC"}:                   "",
		{Cron: "0 2 * * * 2040", Zone: "UTC"}:              "",
		{Cron: "0 2 * * *", Zone: "GMT+2"}:                 "",
		{Interval: "R/2020-01-01T02:30:00Z/P1D"}:           "30 2 * * *",
		{Interval: "R/2020-01-01T07:30:00Z/PT6H"}:          "30 1-23/6 * * *",
		{Interval: "R/2020-01-01T07:20:00Z/PT15M"}:         "5-59/15 * * * *",
		{Interval: "R/2020-01-01T07:20:00Z/PT7M"}:          "",
		{Interval: "R3/2020-01-01T02:30:00Z/P1D"}:          "",
	} {
		s := &core.Schedule{Timing: timing}
		err := s.Compile()
		if err != nil {
			t.Fatal(err)
		}
		got, _, err := toCronSchedule(s, time.Now())
		if got != want || (err != nil) != (want == "") {
			t.Errorf("toCronSchedule(%+v) = %q, %v, want %q", timing, got, err, want)
		}
	}
}

// The gateways use a forwarder only after the nodes have had time to open its ports, and until the handover is abandoned.
func TestGatewaysWaitForForwarder(t *testing.T) {
	for phase, want := range map[string]bool{"": false, phaseForwarding: true, phaseCommitting: true, phaseCanceled: false} {
		h := &handoverState{hasDefinition: true,
			guard:     &corev1.Service{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{annotationPhase: phase}}},
			forwarder: &corev1.Service{Spec: corev1.ServiceSpec{ClusterIPs: []string{"10.96.0.9"}, Ports: make([]corev1.ServicePort, 1)}}}
		if got := len(h.describe(nil).ClusterIPs) > 0; got != want {
			t.Errorf("in the phase %q, the gateways use the forwarder: %t, want %t", phase, got, want)
		}
	}
}

// A command that was suspended for too long creates nothing, because Stadion may run the app again.
func TestExpiredHandoverCreatesNothing(t *testing.T) {
	h := &handover{guard: &guard{renewedAt: time.Now().Add(-guardTimeout)}}
	err := h.create(t.Context(), &unstructured.Unstructured{})
	if !errors.Is(err, errGuardExpired) {
		t.Errorf("create() = %v, want %v", err, errGuardExpired)
	}
}

func TestPreparedSecretNeedsAllValues(t *testing.T) {
	h := &handover{manifest: &manifest{secretKeys: map[string]offers.SecretSource{"token": {}}}}
	for key, isComplete := range map[string]bool{"token": true, "other": false} {
		err := h.checkPreparedSecret(&unstructured.Unstructured{Object: map[string]any{"data": map[string]any{key: "eA=="}}})
		if (err == nil) != isComplete {
			t.Errorf("checkPreparedSecret() with the key %s = %v, want success: %t", key, err, isComplete)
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
	h := &handoverState{record: inspect.HandoverRecord{ID: "/db", Claims: []string{claim.Name, "deleted"}},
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
	if err != nil || got.DeletionTimestamp != nil || got.Labels[labelFramework] != "" {
		t.Errorf("the claim is %v, %v, want it to be kept and released", got, err)
	}
}
