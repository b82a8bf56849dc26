package kubernetes

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers/kubernetes/translate"
)

// Cluster autoscalers react to unschedulable pods. The driver creates a real pod only after it has chosen a node, so an
// autoscaler would never see the waiting instances. The driver therefore represents these instances with placeholder
// pods, which are never bound to a node.
const (
	// labelWaiting holds the hash of the app that a placeholder represents.
	labelWaiting = "stadion.io/waiting"
	// placeholderScheduler is the name of a scheduler that does not exist. Placeholders use this name so that the
	// Kubernetes scheduler ignores them.
	placeholderScheduler = "stadion-nobody"
	// maxPlaceholdersPerApp and maxPlaceholders limit the number of placeholders per app and in total.
	maxPlaceholdersPerApp, maxPlaceholders = 100, 1000
)

// syncPlaceholders maintains one placeholder pod for each instance that fits on no node.
func (o *appObjects) syncPlaceholders(ctx context.Context) {
	if o.placeholders == nil {
		return
	}

	api := o.d.api.core.Pods(o.d.cfg.WaitingNamespace)
	wanted := make(map[string]bool)
	total := 0
	for spec, n := range o.d.cfg.Waiting() {
		for i := range min(n, maxPlaceholdersPerApp, maxPlaceholders-total) {
			total++
			p := o.placeholder(spec, i)
			if p == nil {
				break
			}
			wanted["waiting "+p.Name] = true

			found, exists, _ := o.placeholders.GetByKey(p.Namespace + "/" + p.Name)
			if !exists {
				created, err := api.Create(ctx, p, metav1.CreateOptions{})
				if apierrors.IsAlreadyExists(err) {
					continue // the pod will appear in the watch soon
				}
				o.logWriteError("waiting", p.Name, err)
				o.d.recordWrite(spec.SpecID(), writePlaceholder, err)
				found = created
			}

			if current, _ := found.(*corev1.Pod); current != nil && podCondition(current, corev1.PodScheduled).Status == "" {
				updated := current.DeepCopy()
				updated.Status.Conditions = append(updated.Status.Conditions, corev1.PodCondition{
					Type:               corev1.PodScheduled,
					Status:             corev1.ConditionFalse,
					Reason:             corev1.PodReasonUnschedulable,
					LastTransitionTime: metav1.Now(),
					Message:            "placeholder for an unschedulable instance of " + string(spec.SpecID()),
				})
				_, err := api.UpdateStatus(ctx, updated, metav1.UpdateOptions{})
				o.logWriteError("placeholder status", p.Name, err)
			}
		}
	}

	o.deleteUnwanted(ctx, "waiting", o.placeholders.List(), wanted, api.Delete)
}

// placeholder returns the nth placeholder pod of an app. The pod requests the same resources as an instance, and has
// the app's constraints as far as Kubernetes can express them. The result is nil if the app cannot run on Kubernetes.
func (o *appObjects) placeholder(spec core.RunSpec, n int) *corev1.Pod {
	op := o.d.cfg.SampleLaunch(spec)
	if op == nil {
		return nil
	}
	samplePod, err := o.d.cfg.BuildPod(translate.SampleName, translate.SampleName, op)
	if err != nil {
		return nil
	}

	app := translate.ShortHash(string(spec.SpecID()))
	out := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
		Name:        translate.ObjectName(spec.SpecID(), fmt.Sprintf("%s %s %d", spec.SpecID(), spec.SpecVersion(), n)),
		Namespace:   o.d.cfg.WaitingNamespace,
		Labels:      map[string]string{translate.LabelFramework: o.d.framework, labelWaiting: app},
		Annotations: map[string]string{translate.AnnotationApp: string(spec.SpecID())},
	}}
	out.Spec = corev1.PodSpec{
		SchedulerName:                 placeholderScheduler,
		Tolerations:                   samplePod.Spec.Tolerations,
		PriorityClassName:             samplePod.Spec.PriorityClassName,
		AutomountServiceAccountToken:  new(false),
		TerminationGracePeriodSeconds: new(int64(0)),
		NodeSelector:                  make(map[string]string),
	}
	for _, c := range samplePod.Spec.Containers {
		out.Spec.Containers = append(out.Spec.Containers, corev1.Container{
			Name:      c.Name,
			Image:     "none",
			Resources: c.Resources,
		}) // includes the limits, because a GPU request is invalid without a limit
	}
	o.d.cfg.CompletePlaceholder(out, samplePod)

	for _, c := range spec.PlacementConstraints() {
		label := map[string]string{"@zone": corev1.LabelTopologyZone, "@region": corev1.LabelTopologyRegion}[c.Field]
		requiresValue := c.Operator == "IS" || c.Operator == "CLUSTER"
		isOnHost := c.Field == "hostname" || c.Field == "@hostname"
		switch {
		case requiresValue && label != "" && c.Value != "":
			out.Spec.NodeSelector[label] = c.Value
		case c.Operator == "UNIQUE" && isOnHost:
			out.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{
				RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{
					antiAffinityTerm(labelWaiting, app, o.d.cfg.WaitingNamespace),
					antiAffinityTerm(translate.LabelApp, app, o.d.cfg.Namespace)}}}
		}
	}

	o.d.cfg.separatePlaceholder(out, spec)
	return out
}

// antiAffinityTerm returns an anti-affinity term that excludes nodes running a pod with the given label.
func antiAffinityTerm(label, value, namespace string) corev1.PodAffinityTerm {
	return corev1.PodAffinityTerm{
		TopologyKey:   corev1.LabelHostname,
		Namespaces:    []string{namespace},
		LabelSelector: &metav1.LabelSelector{MatchLabels: map[string]string{label: value}},
	}
}
