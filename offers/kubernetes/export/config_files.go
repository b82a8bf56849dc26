package export

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/offers/kubernetes/translate"
)

// extractConfigFiles moves the configuration files from the annotations of the pod template to a ConfigMap. It returns nil if there
// are none. The name depends on the contents, so that the export of a changed file replaces the pods, and a rollback finds its files.
func (m *manifest) extractConfigFiles() *corev1.ConfigMap {
	files := make(map[string]string) // Each key has a hash of its file.
	var volumes []*corev1.Volume
	for i := range m.template.Spec.Volumes {
		v := &m.template.Spec.Volumes[i]
		if key := translate.ConfigFileOf(v); key != "" {
			files[key] = m.template.Annotations[key]
			delete(m.template.Annotations, key)
			volumes = append(volumes, v)
		}
	}
	if len(files) == 0 {
		return nil
	}

	name := m.name + ".files." + translate.ShortHash(strings.Join(slices.Sorted(maps.Keys(files)), " "))
	for _, v := range volumes {
		file := v.DownwardAPI.Items[0]
		v.VolumeSource = corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{
			LocalObjectReference: corev1.LocalObjectReference{Name: name},
			Items:                []corev1.KeyToPath{{Key: file.Path, Path: file.Path, Mode: file.Mode}},
		}}
	}
	return &corev1.ConfigMap{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"}, ObjectMeta: m.metadata(name), Data: files}
}
