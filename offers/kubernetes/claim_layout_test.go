package kubernetes

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// K-12: a new claim hides the lost+found in its root, and a claim of an earlier release keeps its layout.
func TestClaimsKeepTheirLayout(t *testing.T) {
	config := testConfig()
	op := launch(t, config, definition(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],
		"container":{"type":"DOCKER","docker":{"image":"db"},"volumes":[
		{"containerPath":"d","mode":"RW","persistent":{"type":"root","size":10}},
		{"containerPath":"/wal","hostPath":"d/wal","mode":"RW"}]}}`)))
	for annotation, want := range map[string][]string{annotationVolume: {"", "wal"},
		annotationVolumeInDirectory: {"data", "data/wal"}} {
		p, err := config.buildPod("fw", "node1", op)
		if err != nil {
			t.Fatal(err)
		}
		claim := &corev1.PersistentVolumeClaim{}
		claim.Annotations = map[string]string{annotation: "{}"}
		c := &cluster{reservations: map[string]*reservation{
			"r": {claims: map[string]*corev1.PersistentVolumeClaim{claimsOf(p)[0]: claim}}}}
		c.applyClaimLayouts(p)
		mounts := p.Spec.Containers[0].VolumeMounts
		got := []string{mounts[1].SubPath, mounts[2].SubPath}
		if !slices.Equal(got, want) || mounts[0].SubPath != "" {
			t.Errorf("with the annotation %s, the mounts are %v, want the directories %q", annotation, mounts, want)
		}
	}
}
