package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"time"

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
	// labelPortPrefix and a port number form a label of the placeholders that need this host port.
	labelPortPrefix = "port.stadion.io/"
	// placeholderScheduler is the name of a scheduler that does not exist. Placeholders use this name so that the
	// Kubernetes scheduler ignores them.
	placeholderScheduler = "stadion-nobody"
	// maxPlaceholdersPerApp and maxPlaceholders limit the number of placeholders per app and in total.
	maxPlaceholdersPerApp, maxPlaceholders = 100, 1000
	// placeholderPause is the minimum interval between the updates of the placeholders that launches cause.
	placeholderPause = 250 * time.Millisecond
)

// demand describes waiting instances of a spec that need the same kind of node.
type demand struct {
	spec     core.RunSpec
	instance *core.Instance // the first of them
	count    int
	sample   *corev1.Pod // see Options.SampleLaunch
	volumes  []string    // names of the PersistentVolumes that their claims are bound to
}

// syncPlaceholders maintains one placeholder pod for each instance that fits on no node.
func (o *appObjects) syncPlaceholders(ctx context.Context) {
	if o.placeholders == nil {
		return
	}

	demands := o.listDemands(ctx)
	o.hasPlaceholders.Store(len(demands) > 0)

	result := make(chan []*corev1.Pod, 1)
	o.d.enqueue(func() { result <- o.d.buildPlaceholders(demands) })

	var pods []*corev1.Pod
	select {
	case pods = <-result:
	case <-ctx.Done():
		return
	}

	// The deletions come first, because an autoscaler would add nodes for outdated placeholders too.
	wanted := make(map[string]bool)
	for _, p := range pods {
		wanted["waiting "+p.Name] = true
	}
	o.deleteUnwanted(ctx, "waiting", o.placeholders.List(), wanted, o.d.api.core.Pods(o.d.cfg.WaitingNamespace).Delete)

	for _, p := range pods {
		o.ensurePlaceholder(ctx, p)
	}
}

// listDemands returns the waiting instances within the limits on placeholders. It skips specs that cannot run on Kubernetes.
func (o *appObjects) listDemands(ctx context.Context) (demands []demand) {
	total := 0
	for spec, instances := range o.d.cfg.Waiting() {
		if total == maxPlaceholders {
			break
		}
		sample := o.d.cfg.samplePod(spec)
		if sample == nil {
			continue
		}

		instances = instances[:min(len(instances), maxPlaceholdersPerApp, maxPlaceholders-total)]
		total += len(instances)

		external := o.boundVolumes(ctx, spec, sample)
		if !spec.IsResident() {
			demands = append(demands, demand{spec, instances[0], len(instances), sample, external})
			continue
		}
		for _, i := range instances {
			demands = append(demands, demand{spec, i, 1, sample, slices.Concat(external, o.reservedVolumes(i))})
		}
	}
	return demands
}

// samplePod returns the pod of a sample launch, or nil if the spec cannot run on Kubernetes.
func (c *Config) samplePod(spec core.RunSpec) *corev1.Pod {
	op := c.SampleLaunch(spec)
	if op == nil {
		return nil
	}
	pod, _ := c.BuildPod(translate.SampleName, translate.SampleName, op) // The scheduler reports unsupported definitions.
	return pod
}

// boundVolumes returns the names of the PersistentVolumes behind the external volumes of a spec. The driver does not watch
// these claims, because it has not created them.
func (o *appObjects) boundVolumes(ctx context.Context, spec core.RunSpec, sample *corev1.Pod) (names []string) {
	claims := translate.ClaimsOf(sample)
	if len(claims) <= len(core.PersistentVolumes(spec)) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, name := range claims {
		claim, err := o.d.api.core.PersistentVolumeClaims(o.d.cfg.Namespace).Get(ctx, name, metav1.GetOptions{})
		if err == nil {
			names = append(names, claim.Spec.VolumeName)
		}
	}
	return names
}

// reservedVolumes returns the names of the PersistentVolumes behind the persistent volumes of an instance.
func (o *appObjects) reservedVolumes(i *core.Instance) (names []string) {
	if i.Reservation == nil {
		return nil
	}

	for _, v := range i.Reservation.Volumes {
		if claim, exists, _ := o.claims.GetByKey(o.d.cfg.Namespace + "/" + translate.ClaimName(v.ID)); exists {
			names = append(names, claim.(*corev1.PersistentVolumeClaim).Spec.VolumeName)
		}
	}
	return names
}

// ensurePlaceholder creates a placeholder and marks it as unschedulable, unless that has been done.
func (o *appObjects) ensurePlaceholder(ctx context.Context, p *corev1.Pod) {
	api := o.d.api.core.Pods(p.Namespace)
	app := p.Annotations[translate.AnnotationApp]

	found, exists, _ := o.placeholders.GetByKey(p.Namespace + "/" + p.Name)
	if !exists {
		created, err := api.Create(ctx, p, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			return // the pod will appear in the watch soon
		}
		o.logWriteError("waiting", app, err)
		o.d.recordWrite(core.PathID(app), writePlaceholder, err)
		if err != nil {
			return
		}
		found = created
	}

	current := found.(*corev1.Pod)
	if podCondition(current, corev1.PodScheduled).Status != "" {
		return
	}

	updated := current.DeepCopy()
	updated.Status.Conditions = append(updated.Status.Conditions, corev1.PodCondition{
		Type:               corev1.PodScheduled,
		Status:             corev1.ConditionFalse,
		Reason:             corev1.PodReasonUnschedulable,
		LastTransitionTime: metav1.Now(),
		Message:            "placeholder for an unschedulable instance of " + app,
	})
	_, err := api.UpdateStatus(ctx, updated, metav1.UpdateOptions{})
	o.logWriteError("placeholder status", app, err)
}

// buildPlaceholders returns the placeholders for all demands. The rules of a pod cannot be changed, so its name is derived
// from them.
func (c *cluster) buildPlaceholders(demands []demand) (pods []*corev1.Pod) {
	countByKey := make(map[string]int)
	for _, d := range demands {
		template := c.placeholder(d)
		key := string(d.spec.SpecID()) + string(packPod(template).data)

		for range d.count {
			p := *template
			p.Name = translate.ObjectName(d.spec.SpecID(), fmt.Sprint(key, countByKey[key]))
			countByKey[key]++
			pods = append(pods, &p)
		}
	}
	return pods
}

// placeholder returns a pod without a name that needs the same node as a waiting instance, as far as Kubernetes can express
// that. An autoscaler adds a node only if the pod fits on none of the existing nodes.
func (c *cluster) placeholder(d demand) *corev1.Pod {
	app := translate.ShortHash(string(d.spec.SpecID()))
	out := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:   c.cfg.WaitingNamespace,
			Labels:      map[string]string{translate.LabelFramework: c.framework, labelWaiting: app},
			Annotations: map[string]string{translate.AnnotationApp: string(d.spec.SpecID())},
		},
		Spec: translate.PlaceholderSpec(d.spec, d.sample),
	}
	out.Spec.SchedulerName = placeholderScheduler

	scope := c.cfg.scopeOf(d.instance.ID, d.spec)
	running := peerPods(scope)
	running.Namespaces = []string{c.cfg.Namespace}
	placement := &translate.Placement{
		Scope:    scope,
		Nodes:    c.selectedNodes,
		Siblings: translate.PodsWithLabel(labelWaiting, app),
		Running:  &running,
	}
	placement.Apply(&out.Spec)
	c.applyServerRules(&out.Spec, placement)
	avoidReservedNodes(&out.Spec, scope, d.spec.SpecRole())

	ports := c.cfg.fixedHostPorts(d.spec)
	c.avoidPortUsers(out, ports)
	c.nameBlockedNodes(out, func(n *node) bool { return scope.IsDrained(n.agent.ID) || n.hasForeignPortUser(ports) })

	for _, name := range d.volumes {
		if v := c.persistentVolumes[name]; v != nil && v.Spec.NodeAffinity != nil && v.Spec.NodeAffinity.Required != nil {
			translate.RequireAny(&out.Spec, v.Spec.NodeAffinity.Required.NodeSelectorTerms...)
		}
	}
	return out
}

// fixedHostPorts returns the host ports that an instance needs by number.
func (c *Config) fixedHostPorts(spec core.RunSpec) (ports []int32) {
	if c.HasPrivatePorts() {
		return nil
	}

	for _, port := range slices.Concat(core.HostPorts(spec), translate.ExtraHostPorts(spec)) {
		if port > 0 && !slices.Contains(ports, int32(port)) {
			ports = append(ports, int32(port))
		}
	}
	return ports
}

// avoidPortUsers keeps a placeholder away from the apps and placeholders that use one of its host ports. It cannot declare
// the ports, because the Pod Security level "restricted" forbids that.
func (c *cluster) avoidPortUsers(placeholder *corev1.Pod, ports []int32) {
	if len(ports) == 0 {
		return
	}

	for _, port := range ports {
		label := fmt.Sprint(labelPortPrefix, port)
		placeholder.Labels[label] = "true"
		translate.AvoidPods(&placeholder.Spec, translate.PodsWithLabel(label, "true"), corev1.LabelHostname)
	}

	// The app's own pods are always listed, so that its first launch does not change the remaining placeholders.
	apps := []string{placeholder.Labels[labelWaiting]}
	for _, p := range c.pods {
		if p.usesResources() && p.usage.blocks(ports) {
			apps = append(apps, translate.ShortHash(string(p.app())))
		}
	}
	slices.Sort(apps)

	users := translate.PodsWithLabel(translate.LabelApp, slices.Compact(apps)...)
	users.Namespaces = []string{c.cfg.Namespace}
	translate.AvoidPods(&placeholder.Spec, users, corev1.LabelHostname)
}

// blocks reports whether a pod uses one of the host ports, and a new node would not have such a pod. An autoscaler would add
// nodes without end for a port that a DaemonSet takes on each of them.
func (u podUsage) blocks(ports []int32) bool {
	return !u.isDaemon && slices.ContainsFunc(u.ports, func(port int32) bool { return slices.Contains(ports, port) })
}

func (n *node) hasForeignPortUser(ports []int32) bool {
	for _, usage := range n.foreignPods {
		if usage.blocks(ports) {
			return true
		}
	}
	return false
}

// nameBlockedNodes keeps a placeholder off the blocked nodes. Karpenter ignores a waiting pod that names hosts, so only the
// nodes that have room for the pod are named. The same applies to the hosts that a constraint excludes.
func (c *cluster) nameBlockedNodes(placeholder *corev1.Pod, isBlocked func(*node) bool) {
	var excluded []string
	terms := translate.RequiredNodeTerms(&placeholder.Spec)
	for n := range terms {
		terms[n].MatchExpressions = slices.DeleteFunc(terms[n].MatchExpressions, func(r corev1.NodeSelectorRequirement) bool {
			excludesHosts := r.Key == corev1.LabelHostname && r.Operator == corev1.NodeSelectorOpNotIn
			if excludesHosts {
				excluded = append(excluded, r.Values...)
			}
			return excludesHosts
		})
		if len(terms[n].MatchExpressions) == 0 { // An empty term would match no node.
			placeholder.Spec.Affinity.NodeAffinity = nil
		}
	}

	requests := c.cfg.podRequests(placeholder)
	hosts := c.hostsWhere(func(n *node) bool {
		isUnusable := isBlocked(n) || slices.Contains(excluded, n.labels[corev1.LabelHostname])
		return isUnusable && n.isOfferable() && n.available().covers(requests)
	})
	if len(hosts) > 0 {
		translate.RequireLabel(&placeholder.Spec, corev1.LabelHostname, corev1.NodeSelectorOpNotIn, hosts...)
	}
}
