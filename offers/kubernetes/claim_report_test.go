package kubernetes

import (
	"iter"
	"maps"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
)

// claimCluster is a fakeCluster with one waiting instance that has a bound claim and needs three of the node's four CPUs.
type claimCluster struct {
	*fakeCluster
	spec     core.RunSpec
	instance *core.Instance
	claim    *corev1.PersistentVolumeClaim
}

func newClaimCluster(t *testing.T) *claimCluster {
	s := &claimCluster{fakeCluster: newFakeCluster(t, "web")}
	s.onNodeUpdate(aNode("n1", "4"))
	s.markConnected("")
	s.spec = spectest.Parse(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],"portDefinitions":[{"port":0}],"cpus":3,"mem":64,
		"container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"type":"root","size":100}}]}}`))
	s.instance = &core.Instance{ID: core.NewInstanceID(s.spec.SpecID(), "1"), Spec: s.spec.SpecID(), Role: "web",
		Goal: core.GoalRunning, Condition: core.Scheduled}

	o, m := s.match(s.spec, s.instance)
	s.instance.Agent, s.instance.Reservation = o.Agent, m.Reservation
	s.instance.Reservation.IsUnused = false
	s.cfg.Residents = func() iter.Seq2[*core.Instance, core.RunSpec] {
		return maps.All(map[*core.Instance]core.RunSpec{s.instance: s.spec})
	}

	s.claim = s.claims[0]
	s.claim.Spec.VolumeName = "disk"
	s.onClaimUpdate(s.claim)
	s.wantState(core.ClaimBound)
	return s
}

func (s *claimCluster) wantState(want core.ClaimState) {
	s.t.Helper()
	s.publishClaims()
	reports := takeEvents[offers.Claims](s.fakeCluster)
	if len(reports) != 1 || reports[0][s.instance.Reservation.Volumes[0].ID] != (core.Claim{Name: s.claim.Name, State: want}) {
		s.t.Fatalf("reports = %v, want one with the %s claim %s", reports, want, s.claim.Name)
	}
}

// offersVolume reports whether the node's next offer contains the volume.
func (s *claimCluster) offersVolume() bool {
	s.publishClaims()
	s.revive(nil)
	o := s.newOffers()[0]
	s.decline(s.now, []string{o.ID}, 0)
	return slices.ContainsFunc(o.Resources, func(r offers.Resource) bool { return r.Disk != nil && r.Disk.PersistenceID != "" })
}

// K-54: a claim that an administrator replaces is reported in each state, and the instance starts on the new claim.
func TestReplacedClaimIsAdopted(t *testing.T) {
	s := newClaimCluster(t)
	terminating := s.claim.DeepCopy()
	terminating.DeletionTimestamp = &metav1.Time{Time: s.now}
	s.onClaimUpdate(terminating)
	if s.wantState(core.ClaimTerminating); s.offersVolume() {
		t.Error("a terminating claim is offered")
	}

	s.onClaimDelete(terminating)
	s.wantState(core.ClaimMissing)

	replacement := &corev1.PersistentVolumeClaim{Spec: s.claim.Spec, ObjectMeta: metav1.ObjectMeta{
		Name: s.claim.Name, UID: "new", Labels: map[string]string{translate.LabelFramework: "other"}}}
	s.onClaimUpdate(replacement)
	if s.wantState(core.ClaimForeign); len(s.claims) != 1 {
		t.Fatal("the claim of another installation was adopted")
	}

	replacement.Labels = nil
	s.publishClaims()
	adopted := replacement.DeepCopy()
	adopted.Labels, adopted.Annotations = s.claims[1].Labels, s.claims[1].Annotations
	s.onClaimUpdate(adopted)
	s.wantState(core.ClaimBound)

	s.match(s.spec, s.instance)
	if got := translate.ClaimsOf(s.made[0]); !slices.Equal(got, []string{s.claim.Name}) {
		t.Errorf("the pod mounts %v, want the replaced claim", got)
	}
}

// K-27: a discarded volume takes no room, and is offered for its destruction even if its instance would no longer fit.
func TestDiscardedClaimTakesNoRoom(t *testing.T) {
	s := newClaimCluster(t)
	r := s.instance.Reservation
	s.instance.Goal, r.OrphanedAt, r.IsRetained, r.ExpiresAt = core.GoalStopped, 1, true, 2
	if s.offersVolume() {
		t.Error("a discarded volume is offered")
	}

	s.onNodeUpdate(aNode("n1", "1"))
	s.instance.Goal, r.Volumes[0].DeleteRequested = core.GoalDecommissioned, true
	if !s.offersVolume() {
		t.Error("an expired volume is not offered")
	}
}

// K-27: the mark of an earlier release is reported until an instance records the volume, and is then removed.
func TestMarkOfClaimIsHandedToScheduler(t *testing.T) {
	s := newClaimCluster(t)
	s.claim.Annotations[annotationDestroyed] = "2026-01-01T00:00:00Z"
	if s.publishClaims(); !slices.Equal(s.deleted, []string{"mark of " + s.claim.Name}) {
		t.Errorf("writes = %q, want the removal of the mark", s.deleted)
	}

	s.cfg.Residents = nil
	if claim := s.reviewClaims()[s.instance.Reservation.Volumes[0].ID]; !claim.WasDestroyed || !s.offersVolume() {
		t.Errorf("claim without an instance = %+v, want it reported as destroyed and offered", claim)
	}
}

func TestClaimsAreNamedAfterTheirApp(t *testing.T) {
	s := newClaimCluster(t)
	if len(s.deleted) > 0 {
		t.Errorf("writes for a new claim = %q, want none", s.deleted)
	}

	// The claim has one label of its former app, lacks the second, and has an administrator's value for the third.
	s.instance.Spec = "/acme/db"
	s.claim.Labels[translate.LabelManagedBy] = "admin"
	delete(s.claim.Labels, "app.kubernetes.io/part-of")
	s.publishClaims()
	s.publishClaims()
	want := "name /acme/db map[app.kubernetes.io/name:acme-db app.kubernetes.io/part-of:acme]"
	if !slices.Equal(s.deleted, []string{want}) {
		t.Errorf("writes = %q, want only %q", s.deleted, want)
	}
}
