package export

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes"
	"stadion/offers/kubernetes/translate"
)

// dockerTaskLabel is the label of a Docker container that holds its task ID. An exported pod has no task ID.
const dockerTaskLabel = "MESOS_TASK_ID"

// podTemplate returns a pod template without the settings that tie the pod to this server or to one node.
func (m *manifest) podTemplate(p *corev1.Pod) corev1.PodTemplateSpec {
	isStadionKey := func(key, _ string) bool {
		domain, _, _ := strings.Cut(key, "/")
		return domain == "stadion.io" || strings.HasSuffix(domain, ".stadion.io") || strings.HasPrefix(key, "STADION_")
	}
	maps.DeleteFunc(p.Labels, isStadionKey)
	maps.DeleteFunc(p.Annotations, isStadionKey)
	delete(p.Labels, translate.LabelManagedBy)
	delete(p.Labels, dockerTaskLabel)
	delete(p.Annotations, dockerTaskLabel)

	p.Labels[translate.LabelAppName] = m.name
	p.Labels[labelInstance] = m.name

	s := &p.Spec
	s.RestartPolicy = corev1.RestartPolicyAlways
	s.NodeName = ""
	s.Affinity = nil
	m.leaveNodeNetwork(s)
	s.Tolerations = slices.DeleteFunc(s.Tolerations, func(t corev1.Toleration) bool {
		return !slices.Contains(m.Tolerations, t.Key) && !m.IsPatchToleration(m.spec.SpecID(), t)
	})

	for i := range s.Containers {
		ctr := &s.Containers[i]
		ctr.Env = m.exportEnv(ctr.Env)
		if probe := ctr.ReadinessProbe; probe != nil && probe.HTTPGet != nil && probe.HTTPGet.HTTPHeaders != nil {
			translate.SetHostHeader(probe.HTTPGet, "localhost") // The node is not known.
		}
		m.setLiveness(ctr)
	}

	return corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: p.Labels, Annotations: p.Annotations}, Spec: *s}
}

// perInstanceEnv maps each variable that differs between instances to the pod field that provides its value. Variables
// that map to "" are omitted from the export.
var perInstanceEnv = map[string]string{
	"HOST":                            "status.podIP",
	"MESOS_TASK_ID":                   "metadata.name",
	"MESOS_EXECUTOR_ID":               "metadata.name",
	"MESOS_SLAVE_ID":                  "spec.nodeName",
	"MESOS_FRAMEWORK_ID":              "",
	"MESOS_ALLOCATION_ROLE":           "",
	"MARATHON_APP_VERSION":            "",
	"MARATHON_APP_ENFORCE_GROUP_ROLE": "",
}

// exportEnv returns the variables with the values of the sample launch replaced according to perInstanceEnv. A variable
// that the definition overrides keeps its value.
func (m *manifest) exportEnv(env []corev1.EnvVar) (out []corev1.EnvVar) {
	for _, v := range env {
		field, differs := perInstanceEnv[v.Name]
		if v.Name == m.EnvPrefix+"HOST" {
			field = perInstanceEnv["HOST"]
			differs = true
		}

		isSample := v.Value == translate.SampleName || strings.Contains(v.Value, translate.SampleUUID)
		switch {
		case !differs, !isSample && translate.SetsVariable(m.spec, v.Name):
			out = append(out, v)
		case field != "":
			out = append(out, corev1.EnvVar{Name: v.Name,
				ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: field}}})
		}
	}
	return out
}

// setLiveness adds a liveness probe for a health check that the Stadion server would run. The kubelet then kills an
// unhealthy instance in place of the server.
func (m *manifest) setLiveness(ctr *corev1.Container) {
	a, ok := m.spec.(*core.App)
	if !ok || ctr.LivenessProbe != nil || ctr.ReadinessProbe == nil {
		return
	}
	for _, h := range a.HealthChecks {
		if h.IsRunByServer() && h.MaxConsecutiveFailures > 0 {
			probe := *ctr.ReadinessProbe
			probe.PeriodSeconds = translate.CeilSeconds(float64(h.IntervalSeconds))
			translate.DeriveProbes(ctr, probe, float64(h.GracePeriodSeconds), h.MaxConsecutiveFailures+1)
			return
		}
	}
}

// extractClaims moves the persistent volumes out of the pod template and returns them as the claim templates of a StatefulSet.
func (m *manifest) extractClaims(op *offers.Operation, t *corev1.PodTemplateSpec) (out []corev1.PersistentVolumeClaim) {
	volumes := make(map[string]offers.Resource) // by the claim's name
	for _, r := range persistentResources(op) {
		volumes[translate.ClaimName(r.Disk.PersistenceID)] = r
	}

	t.Spec.Volumes = slices.DeleteFunc(t.Spec.Volumes, func(v corev1.Volume) bool {
		if v.PersistentVolumeClaim == nil {
			return false
		}
		volume, isPersistent := volumes[v.PersistentVolumeClaim.ClaimName]
		if !isPersistent {
			return false
		}
		m.reportNotExported("the data of the volume %s: copy it into the new claims, starting with %s-%s-0",
			volume.Disk.ContainerPath, v.Name, translate.ShortenName(m.name))

		claim := corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: v.Name}}
		claim.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
		claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: translate.MebibyteQuantity(volume.Value)}
		if m.StorageClass != "" {
			claim.Spec.StorageClassName = &m.StorageClass
		}
		out = append(out, claim)
		return true
	})

	for _, claim := range out {
		kubernetes.MountDataDirectory(&t.Spec, claim.Name)
	}
	return out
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

// workload returns the Deployment or StatefulSet of the spec.
func (m *manifest) workload(replicas *int32, t corev1.PodTemplateSpec, claims []corev1.PersistentVolumeClaim) any {
	meta := m.metadata(m.name)
	selector := m.selector()
	if len(claims) > 0 {
		return &appsv1.StatefulSet{
			TypeMeta:   metav1.TypeMeta{APIVersion: "apps/v1", Kind: "StatefulSet"},
			ObjectMeta: m.metadata(translate.ShortenName(m.name)),
			Spec: appsv1.StatefulSetSpec{
				Replicas:             replicas,
				Selector:             selector,
				Template:             t,
				ServiceName:          m.serviceName,
				VolumeClaimTemplates: claims,
				PodManagementPolicy:  appsv1.ParallelPodManagement,
			},
		}
	}

	strategy := appsv1.DeploymentStrategy{Type: appsv1.RollingUpdateDeploymentStrategyType, RollingUpdate: rollingUpdate(m.spec)}
	if core.StopsBeforeMoving(m.spec) { // A rolling update starts the new pod while the old pod is still terminating.
		strategy = appsv1.DeploymentStrategy{Type: appsv1.RecreateDeploymentStrategyType}
	}

	return &appsv1.Deployment{
		TypeMeta:   metav1.TypeMeta{APIVersion: "apps/v1", Kind: "Deployment"},
		ObjectMeta: meta,
		Spec:       appsv1.DeploymentSpec{Replicas: replicas, Selector: selector, Template: t, Strategy: strategy},
	}
}

// rollingUpdate returns the limits of an update, which keep at least as many instances available as Marathon does.
func rollingUpdate(spec core.RunSpec) *appsv1.RollingUpdateDeployment {
	const tolerance = 1e-9 // 1 - 0.9 is slightly less than 0.1.
	policy := spec.UpgradePolicy()
	surge := int(math.Round(float64(policy.MaximumOverCapacity) * 100))
	unavailable := int(float64(1-policy.MinimumHealthCapacity)*100 + tolerance)
	update := &appsv1.RollingUpdateDeployment{
		MaxSurge:       new(intstr.FromString(fmt.Sprintf("%d%%", surge))),
		MaxUnavailable: new(intstr.FromString(fmt.Sprintf("%d%%", unavailable))),
	}

	lowestCount := spec.InstanceCount()
	if core.IsAutoscaled(spec) {
		scaling, _ := core.AutoscalePolicyOf(spec)
		lowestCount = min(lowestCount, scaling.Min)
	}

	// If both limits round to zero, Marathon starts one extra instance, whereas Kubernetes would stop one.
	if surge == 0 && max(lowestCount, 1)*unavailable < 100 {
		update.MaxSurge = new(intstr.FromInt32(1))
	}
	return update
}

// disruptionBudget returns a budget that allows as many unavailable pods as the upgrade strategy does, and at least one.
// It returns nil for a single instance.
func (m *manifest) disruptionBudget(isAutoscaled bool) any {
	count := m.spec.InstanceCount()
	if count < 2 && !isAutoscaled {
		return nil
	}

	minAvailable := int(math.Ceil(float64(count) * float64(m.spec.UpgradePolicy().MinimumHealthCapacity)))
	return &policyv1.PodDisruptionBudget{
		TypeMeta:   metav1.TypeMeta{APIVersion: "policy/v1", Kind: "PodDisruptionBudget"},
		ObjectMeta: m.metadata(m.name + ".budget"), // Without the dot, the name could be that of Stadion's own budget.
		Spec: policyv1.PodDisruptionBudgetSpec{
			Selector:                   m.selector(),
			UnhealthyPodEvictionPolicy: new(policyv1.AlwaysAllow),
			MaxUnavailable:             new(intstr.FromInt(max(count-minAvailable, 1))),
		},
	}
}
