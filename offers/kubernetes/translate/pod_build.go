package translate

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"stadion/core"
	"stadion/offers"
)

// LabelKeepNode is a label for apps and pods. It prevents cluster autoscalers from removing the nodes on which the
// spec's instances run.
const LabelKeepNode = "STADION_KEEP_NODE"

// These labels, together with labelAppName, are the recommended labels of Kubernetes.
const (
	labelPartOf    = "app.kubernetes.io/part-of"
	LabelComponent = "app.kubernetes.io/component"
	LabelManagedBy = "app.kubernetes.io/managed-by"
)

// Well-known names and defaults of pods.
const (
	TaintRole = "stadion.io/role" // taint whose value is the role for which a node is reserved
	// defaultGrace is the default time between SIGTERM and SIGKILL in Mesos.
	defaultGrace = 3 * time.Second
)

// translation builds the pod for one launch. It does not stop at the first unsupported feature, so that it can report
// all problems at once.
type translation struct {
	*Options
	pod         *corev1.Pod
	framework   string
	specID      core.PathID
	role        string               // role to which the resources were offered
	portCount   int                  // number of ports declared so far
	fieldPrefix string               // field path of the current container, for error messages
	executor    *offers.ExecutorInfo // set for a Marathon pod
	secrets     map[string]core.Secret
	volumes     map[string]string // names of the pod's volumes, by kind and source name
	patch       *groupPatch       // nil if the operator has no patch for the spec
	problems    offers.Limitations
	ignored     []string           // fields that can safely be omitted
	warnings    offers.Limitations // settings that are dropped or changed, each with its field and the consequence
}

// BuildPod builds the pod for a launch on a node. Any error is of type UnsupportedError.
func (c *Options) BuildPod(framework, node string, op *offers.Operation) (*corev1.Pod, error) {
	t := c.translate(framework, node, op)
	if len(t.problems) > 0 {
		return nil, UnsupportedError(sortedSet(t.problems))
	}
	return t.pod, nil
}

// translate translates a launch on a node. The pod in the result is valid only if there are no problems.
func (c *Options) translate(framework, node string, op *offers.Operation) *translation {
	t := &translation{
		Options:   c,
		pod:       &corev1.Pod{},
		framework: framework,
		specID:    op.Spec.SpecID(),
		role:      roleOf(op),
		volumes:   make(map[string]string),
		patch:     c.Patches.Current().find(op.Spec.SpecID()),
	}

	t.pod.Annotations = make(map[string]string)
	t.pod.Labels = make(map[string]string)
	t.pod.Spec = corev1.PodSpec{
		RestartPolicy:                corev1.RestartPolicyNever,
		EnableServiceLinks:           new(false),
		AutomountServiceAccountToken: new(false),
		PriorityClassName:            op.Spec.SpecLabels()[core.LabelPriorityClass],
	}
	for _, name := range c.ImagePullSecrets {
		t.pod.Spec.ImagePullSecrets = append(t.pod.Spec.ImagePullSecrets, corev1.LocalObjectReference{Name: name})
	}

	var tasks []offers.TaskInfo
	switch spec := op.Spec.(type) {
	case *core.App:
		tasks = []offers.TaskInfo{*op.Launch}
		t.translateApp(spec, op.Launch)
	case *core.Pod:
		tasks = op.LaunchGroup.Tasks
		t.translatePod(spec, op.LaunchGroup)
	}

	t.setMetadata(op.Spec, tasks)
	t.setTermination(op.Spec, tasks)
	t.applyOperatorSettings()
	AddPortAliases(&t.pod.Spec, op.Spec)
	t.setPlacement(op.Spec, node)
	return t
}

// applyOperatorSettings applies the restricted mode and the patch of the pod's group.
func (t *translation) applyOperatorSettings() {
	if t.HasPrivatePorts() {
		t.usePodNetwork()
	}
	if !t.Restricted {
		t.applyPatch()
		return
	}

	t.setRestrictedDefaults()
	t.applyPatch()
	t.enforceRestricted()
}

// setMetadata sets the pod's name, labels and annotations.
func (t *translation) setMetadata(spec core.RunSpec, tasks []offers.TaskInfo) {
	t.pod.Name = PodName(core.TaskID(tasks[0].TaskID))
	t.pod.Namespace = t.Namespace

	_, keep := spec.SpecLabels()[LabelKeepNode]
	if spec.SpecID().IsRun() { // evicting a job run would discard its work
		keep = true
		t.pod.Finalizers = []string{Finalizer}
	}
	t.pod.Annotations["cluster-autoscaler.kubernetes.io/safe-to-evict"] = fmt.Sprint(!keep)
	if keep {
		t.pod.Annotations["karpenter.sh/do-not-disrupt"] = "true"
	}

	if len(t.ignored) > 0 {
		t.pod.Annotations[annotationIgnored] = strings.Join(slices.Compact(t.ignored), ", ")
	}

	for key, value := range spec.SpecLabels() {
		t.addLabel(key, value)
	}
	t.pod.Labels[LabelFramework] = t.framework
	t.pod.Labels[LabelApp] = ShortHash(string(spec.SpecID()))
	maps.Copy(t.pod.Labels, RecommendedLabels(spec.SpecID()))

	t.pod.Annotations[AnnotationApp] = string(spec.SpecID())
	for i := range tasks {
		t.pod.Annotations[AnnotationTask+t.pod.Spec.Containers[i].Name] = tasks[i].TaskID
	}
}

// RecommendedLabels returns the labels that dashboards, backups, network policies and kubectl users expect on the objects of an ID.
// The driver's own selectors never use these labels, because two IDs can have the same readable name.
func RecommendedLabels(id core.PathID) map[string]string {
	labels := map[string]string{LabelManagedBy: FieldManager}

	// Remove the run IDs from the ID. The path of a workflow step contains two run IDs, so check every level.
	for path := id; path != core.Root && path != ""; path = path.Parent() {
		if path.IsRun() {
			id = path.Parent()
			labels[LabelComponent] = "job"
		}
	}

	labels[LabelAppName] = ReadableName(id)
	if id.Parent() != core.Root {
		labels[labelPartOf] = ReadableName(id.TopLevel())
	}
	return labels
}

// addLabel copies a Marathon label to a pod annotation. If the key and value are valid for a Kubernetes label, it also
// sets that label.
func (t *translation) addLabel(key, value string) {
	domain, _, qualified := strings.Cut(key, "/")
	inDomain := func(parent string) bool {
		isWithin := domain == parent || strings.HasSuffix(domain, "."+parent)
		return qualified && isWithin
	}
	if inDomain("stadion.io") || len(validation.IsQualifiedName(key)) > 0 {
		return
	}

	t.pod.Annotations[key] = value
	if !inDomain("kubernetes.io") && !inDomain("k8s.io") && len(validation.IsValidLabelValue(value)) == 0 {
		t.pod.Labels[key] = value
	}
}

// setTermination configures the pod's grace period and its preStop hook.
func (t *translation) setTermination(spec core.RunSpec, tasks []offers.TaskInfo) {
	var grace time.Duration
	for i := range tasks {
		grace = max(grace, gracePeriod(tasks[i].KillGraceMillis))
	}

	if stopDelay := core.PreStopDelay(spec, t.StopDelay); stopDelay > 0 {
		grace += stopDelay
		for i := range t.pod.Spec.Containers {
			t.pod.Spec.Containers[i].Lifecycle = &corev1.Lifecycle{
				PreStop: &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: int64(stopDelay.Seconds())}}}
		}
	}

	t.pod.Spec.TerminationGracePeriodSeconds = new(int64(math.Ceil(grace.Seconds())))
}

// gracePeriod returns the time between SIGTERM and SIGKILL. It is at least one second, because a pod with no grace period
// disappears from the API before its processes have exited.
func gracePeriod(millis *int64) time.Duration {
	if millis == nil {
		return defaultGrace
	}
	return max(time.Duration(*millis)*time.Millisecond, time.Second)
}

// setPlacement assigns the pod to its node and adds its tolerations.
func (t *translation) setPlacement(spec core.RunSpec, node string) {
	tolerate := func(key, value string, effect corev1.TaintEffect) {
		out := corev1.Toleration{Key: key, Operator: corev1.TolerationOpExists, Effect: effect}
		if value != "" {
			out.Operator, out.Value = corev1.TolerationOpEqual, value
		}
		t.pod.Spec.Tolerations = append(t.pod.Spec.Tolerations, out)
	}

	// Tolerate these taints indefinitely, so that Kubernetes does not evict the pod. The app's unreachableStrategy
	// decides what happens to unreachable instances.
	tolerate(corev1.TaintNodeNotReady, "", corev1.TaintEffectNoExecute)
	tolerate(corev1.TaintNodeUnreachable, "", corev1.TaintEffectNoExecute)
	if len(validation.IsValidLabelValue(t.role)) == 0 { // a role that is not a valid label value cannot be in a taint
		tolerate(TaintRole, t.role, corev1.TaintEffectNoSchedule)
	}
	for _, key := range t.Tolerations {
		tolerate(key, "", "")
	}

	hasClaims := slices.ContainsFunc(t.pod.Spec.Volumes, func(v corev1.Volume) bool {
		return v.PersistentVolumeClaim != nil
	})
	switch {
	case t.DirectBinding && !hasClaims:
		t.pod.Spec.NodeName = node
	case IsTiedToNode(spec):
		RequireNode(&t.pod.Spec, node)
	default:
		preferNode(&t.pod.Spec, node)
	}
}

// roleOf returns the role to which the resources of a launch were offered.
func roleOf(op *offers.Operation) string {
	var all []offers.Resource
	if op.Launch != nil {
		all = op.Launch.Resources
	} else {
		all = op.LaunchGroup.Executor.Resources
	}
	if len(all) == 0 {
		return "*"
	}
	return all[0].AllocationRole
}
