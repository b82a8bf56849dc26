package kubernetes

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
)

// K-12: a claim hides the lost+found in its root.
func TestClaimIsMountedAtDataDirectory(t *testing.T) {
	config := testConfig()
	op := launch(t, config, spectest.Parse(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],
		"container":{"type":"DOCKER","docker":{"image":"db"},"volumes":[
		{"containerPath":"d","mode":"RW","persistent":{"type":"root","size":10}},
		{"containerPath":"/wal","hostPath":"d/wal","mode":"RW"}]}}`)))
	want := []string{"data", "data/wal"}
	p, err := config.BuildPod("fw", "node1", op)
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{reservations: map[string]*reservation{
		"r": {claims: map[string]*corev1.PersistentVolumeClaim{translate.ClaimsOf(p)[0]: {}}}}}
	c.applyClaimLayout(p)
	mounts := p.Spec.Containers[0].VolumeMounts
	got := []string{mounts[1].SubPath, mounts[2].SubPath}
	if !slices.Equal(got, want) || mounts[0].SubPath != "" {
		t.Errorf("the mounts are %v, want the directories %q", mounts, want)
	}
}
