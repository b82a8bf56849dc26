package export

import (
	"fmt"
	"maps"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes"
	"stadion/offers/kubernetes/translate"
)

// labelOrdinal distinguishes the pods of the StatefulSets of one app.
const labelOrdinal = "stadion.io/ordinal"

// keptVolumes holds the existing claims of one instance, by the container path of their volumes.
type keptVolumes map[string]*corev1.PersistentVolumeClaim

// statefulSetsWithKeptVolumes returns one StatefulSet for each instance that has claims. A single StatefulSet would
// derive the names of its claims from a template, and a claim cannot be renamed. The StatefulSets of instances that are
// stopped because the app was scaled down have no replica.
func (m *manifest) statefulSetsWithKeptVolumes(op *offers.Operation) (sets []any) {
	paths := make(map[string]string) // by the name of the claim in the sample launch
	for _, r := range persistentResources(op) {
		paths[translate.ClaimName(r.Disk.PersistenceID)] = r.Disk.ContainerPath
	}

	for n, volumes := range m.kept {
		t := m.template.DeepCopy()
		for _, v := range t.Spec.Volumes {
			if v.PersistentVolumeClaim == nil || paths[v.PersistentVolumeClaim.ClaimName] == "" {
				continue
			}
			path := paths[v.PersistentVolumeClaim.ClaimName]
			claim, exists := volumes[path]
			if !exists {
				m.reportObstacle("the volume %s: an instance has no claim for it", path)
				continue
			}
			v.PersistentVolumeClaim.ClaimName = claim.Name
			kubernetes.MountDataDirectory(&t.Spec, v.Name)
			m.reportNotExported("the PersistentVolumeClaim %s: it is left out, so that pruning never deletes the data", claim.Name)
		}

		selector := m.selector()
		selector.MatchLabels[labelOrdinal] = strconv.Itoa(n)
		maps.Copy(t.Labels, selector.MatchLabels)

		name := m.name
		if len(m.kept) > 1 {
			name = fmt.Sprintf("%s-%d", m.name, n)
		}
		replicas := int32(0)
		if n < m.spec.InstanceCount() {
			replicas = 1
		}

		sets = append(sets, &appsv1.StatefulSet{
			TypeMeta:   metav1.TypeMeta{APIVersion: "apps/v1", Kind: "StatefulSet"},
			ObjectMeta: m.metadata(translate.ShortenName(name)),
			Spec:       appsv1.StatefulSetSpec{Replicas: &replicas, Selector: selector, Template: *t, ServiceName: m.serviceName},
		})
	}

	m.reportNotExported("scaling: each StatefulSet mounts the claims of one instance, so it must never have more than 1 replica")
	if _, isSet := m.spec.SpecLabels()[core.LabelAutoscale]; isSet {
		m.reportNotExported("labels.%s", core.LabelAutoscale)
	}
	return sets
}

// persistentResources returns the persistent volumes of a launch.
func persistentResources(op *offers.Operation) (volumes []offers.Resource) {
	add := func(list []offers.Resource) {
		for _, r := range list {
			if r.Disk != nil && r.Disk.PersistenceID != "" {
				volumes = append(volumes, r)
			}
		}
	}

	for _, task := range op.Tasks() {
		add(task.Resources)
	}
	if op.LaunchGroup != nil {
		add(op.LaunchGroup.Executor.Resources)
	}
	return volumes
}
