package kubernetes

import (
	"encoding/json"
	"path"

	corev1 "k8s.io/api/core/v1"
)

// A new file system is not empty, because its root contains lost+found. Programs such as PostgreSQL reject such a
// directory, so a claim keeps the files of its volume in dataDirectory.
const dataDirectory = "data"

// claimRecordOf returns the record of a claim that Stadion has created, or an error if the claim has no valid record.
func claimRecordOf(claim *corev1.PersistentVolumeClaim) (record claimRecord, err error) {
	err = json.Unmarshal([]byte(claim.Annotations[annotationVolume]), &record)
	return record, err
}

// applyClaimLayout makes a pod mount each persistent volume at dataDirectory. External volumes use the root of their claim.
func (c *cluster) applyClaimLayout(p *corev1.Pod) {
	for _, volume := range p.Spec.Volumes {
		if volume.PersistentVolumeClaim == nil {
			continue
		}
		for _, r := range c.reservations {
			if r.claims[volume.PersistentVolumeClaim.ClaimName] != nil {
				MountDataDirectory(&p.Spec, volume.Name)
			}
		}
	}
}

// MountDataDirectory makes all mounts of a pod's volume start at dataDirectory.
func MountDataDirectory(spec *corev1.PodSpec, volumeName string) {
	for _, containers := range [][]corev1.Container{spec.InitContainers, spec.Containers} {
		for _, container := range containers {
			for n, m := range container.VolumeMounts {
				if m.Name == volumeName {
					container.VolumeMounts[n].SubPath = path.Join(dataDirectory, m.SubPath)
				}
			}
		}
	}
}
