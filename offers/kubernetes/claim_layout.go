package kubernetes

import (
	"cmp"
	"encoding/json"
	"path"

	corev1 "k8s.io/api/core/v1"
)

// A new file system is not empty, because its root contains lost+found. Programs such as PostgreSQL reject such a
// directory, so a claim keeps the files of its volume in dataDirectory. Claims of earlier releases keep them in the root.
const (
	dataDirectory = "data"
	// annotationVolumeInDirectory replaces annotationVolume on a claim that uses dataDirectory. An earlier release
	// ignores such a claim, instead of starting the app on its seemingly empty root.
	annotationVolumeInDirectory = "stadion.io/volume-in-directory"
)

// recordOf returns the record of a claim that Stadion has created, or an error if the claim has no valid record.
func recordOf(claim *corev1.PersistentVolumeClaim) (record claimRecord, err error) {
	encoded := cmp.Or(claim.Annotations[annotationVolumeInDirectory], claim.Annotations[annotationVolume])
	err = json.Unmarshal([]byte(encoded), &record)
	return record, err
}

// claimDirectory returns the directory of a claim that holds the files of its volume, or "" for the root.
func claimDirectory(claim *corev1.PersistentVolumeClaim) string {
	if claim.Annotations[annotationVolumeInDirectory] == "" {
		return ""
	}
	return dataDirectory
}

// mountDirectory makes all mounts of a pod's volume start at a directory of that volume.
func mountDirectory(spec *corev1.PodSpec, volumeName, dir string) {
	for _, containers := range [][]corev1.Container{spec.InitContainers, spec.Containers} {
		for _, container := range containers {
			for n, m := range container.VolumeMounts {
				if m.Name == volumeName {
					container.VolumeMounts[n].SubPath = path.Join(dir, m.SubPath)
				}
			}
		}
	}
}

// applyClaimLayouts makes a pod mount each persistent volume at the directory in which its claim keeps the files.
func (c *cluster) applyClaimLayouts(p *corev1.Pod) {
	for _, volume := range p.Spec.Volumes {
		if volume.PersistentVolumeClaim == nil {
			continue
		}
		for _, r := range c.reservations {
			claim := r.claims[volume.PersistentVolumeClaim.ClaimName]
			if claim != nil {
				mountDirectory(&p.Spec, volume.Name, claimDirectory(claim))
			}
		}
	}
}
