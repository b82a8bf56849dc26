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
	files := translate.ConfigFiles(&m.template.ObjectMeta, &m.template.Spec)
	if len(files) == 0 {
		return nil
	}

	name := m.name + ".files." + translate.ShortHash(strings.Join(slices.Sorted(maps.Keys(files)), " "))
	translate.MoveConfigFiles(&m.template.ObjectMeta, &m.template.Spec, func(items []corev1.KeyToPath) corev1.VolumeSource {
		reference := corev1.LocalObjectReference{Name: name}
		return corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{LocalObjectReference: reference, Items: items}}
	})
	return &corev1.ConfigMap{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"}, ObjectMeta: m.metadata(name), Data: files}
}
