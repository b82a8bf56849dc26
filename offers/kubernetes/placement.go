package kubernetes

import (
	"cmp"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

// labelConfig holds the time of a pod's configuration, in milliseconds. Constraints count only the pods of one configuration.
const labelConfig = "stadion.io/config"

// selectorOperators maps the operators of a label selector to those of a node affinity.
var selectorOperators = map[selection.Operator]corev1.NodeSelectorOperator{
	selection.Equals:       corev1.NodeSelectorOpIn,
	selection.DoubleEquals: corev1.NodeSelectorOpIn,
	selection.In:           corev1.NodeSelectorOpIn,
	selection.NotEquals:    corev1.NodeSelectorOpNotIn,
	selection.NotIn:        corev1.NodeSelectorOpNotIn,
	selection.Exists:       corev1.NodeSelectorOpExists,
	selection.DoesNotExist: corev1.NodeSelectorOpDoesNotExist,
	selection.GreaterThan:  corev1.NodeSelectorOpGt,
	selection.LessThan:     corev1.NodeSelectorOpLt,
}

// scopeOf implements Config.Scope, also for a driver without a scheduler.
func (c *Config) scopeOf(id core.InstanceID, spec core.RunSpec) *offers.Scope {
	switch {
	case c.Scope != nil:
		return c.Scope(id, spec)
	case spec == nil:
		return nil
	}
	return offers.NewScope(&offers.Config{}, spec)
}

// placeLaunch adds all rules by which the scheduler has chosen a node to the pod of a launch. The Kubernetes scheduler may
// then bind the pod to any node that satisfies them, and node autoscalers see where else the pod could run. If a rule cannot
// be expressed, the pod is restricted to the chosen node.
func (c *cluster) placeLaunch(pod *corev1.Pod, spec core.RunSpec, instance core.InstanceID, chosen *node) {
	if translate.IsTiedToNode(spec) {
		return
	}
	pod.Labels[labelConfig] = configLabel(spec.SpecVersionInfo().LastConfigChangeAt)

	scope := c.cfg.scopeOf(instance, spec)
	placement := &translate.Placement{
		Scope:    scope,
		Nodes:    c.selectedNodes,
		Chosen:   &translate.Node{Agent: chosen.agent, Labels: chosen.labels},
		Siblings: peerPods(scope),
	}

	// Kubernetes cannot move a pod that the driver binds itself.
	mayMove := pod.Spec.NodeName == ""
	needsHostField := mayMove && c.cfg.NamesHost(spec)

	isExpressible := len(placement.Apply(&pod.Spec)) == 0 &&
		c.applyServerRules(&pod.Spec, placement) &&
		c.excludeUnsuitableNodes(&pod.Spec, scope, chosen, needsHostField)
	if !isExpressible || !admitsNode(pod, chosen) {
		pinToNode(&pod.Spec, chosen)
		return
	}

	if chosen.role == "" {
		avoidReservedNodes(&pod.Spec, scope, chosen.lastRole)
	}
	if mayMove {
		c.cfg.FollowNode(pod, spec, chosen.agent, chosen.hostField)
	}
}

func configLabel(config core.Timestamp) string { return strconv.FormatInt(int64(config), 10) }

// peerPods selects the pods that count toward the constraints of an instance. It omits newer configurations, although the
// scheduler counts them. Anti-affinity works both ways, so the pod would otherwise keep an upgrade off its node.
func peerPods(scope *offers.Scope) corev1.PodAffinityTerm {
	spec := scope.Spec()
	own := spec.SpecVersionInfo().LastConfigChangeAt

	configs := []string{configLabel(own)}
	for _, peer := range scope.Peers {
		if peer.Config < own && !slices.Contains(configs, configLabel(peer.Config)) {
			configs = append(configs, configLabel(peer.Config))
		}
	}
	slices.Sort(configs)

	term := translate.PodsWithLabel(labelConfig, configs...)
	term.LabelSelector.MatchLabels = map[string]string{translate.LabelApp: translate.ShortHash(string(spec.SpecID()))}
	return term
}

// selectedNodes yields the nodes that match the operator's node selector.
func (c *cluster) selectedNodes(yield func(translate.Node) bool) {
	for _, n := range c.nodes {
		if n.exists && n.selected && !yield(translate.Node{Agent: n.agent, Labels: n.labels}) {
			return
		}
	}
}

// hostsWhere returns the sorted values of the label kubernetes.io/hostname on the selected nodes that satisfy a condition.
func (c *cluster) hostsWhere(condition func(*node) bool) (hosts []string) {
	for name, n := range c.nodes {
		if n.exists && n.selected && condition(n) {
			hosts = append(hosts, cmp.Or(n.labels[corev1.LabelHostname], name))
		}
	}
	slices.Sort(hosts)
	return hosts
}

// applyServerRules adds the node selector, the home region and the nodes for short work to a pod. It reports whether
// Kubernetes can express them.
func (c *cluster) applyServerRules(s *corev1.PodSpec, placement *translate.Placement) bool {
	isComplete := true
	require := func(key string, op corev1.NodeSelectorOperator, values ...string) {
		isComplete = translate.RequireLabel(s, key, op, values...) && isComplete
	}

	requirements, _ := labels.ParseToRequirements(c.cfg.NodeSelector) // Config.Validate has checked the selector.
	for _, r := range requirements {
		require(r.Key(), selectorOperators[r.Operator()], r.ValuesUnsorted()...)
	}

	if regions := c.otherRegions(); len(regions) > 0 && placement.Scope.StaysInHomeRegion() {
		require(corev1.LabelTopologyRegion, corev1.NodeSelectorOpNotIn, regions...)
	}

	spec := placement.Scope.Spec()
	dedicated := c.cfg.ShortWorkAgents
	if !dedicated.IsEnabled() {
		return isComplete
	}

	key, hasKey := placement.LabelOf(dedicated.Name)
	switch {
	case !hasKey:
		return false
	case spec.SpecID().IsRun():
		require(key, corev1.NodeSelectorOpIn, dedicated.Value)
	default:
		require(key, corev1.NodeSelectorOpNotIn, dedicated.Value)
	}
	return isComplete
}

// otherRegions returns the sorted regions of the nodes outside the home region.
func (c *cluster) otherRegions() (regions []string) {
	for n := range c.selectedNodes {
		if r := n.Agent.Region; r != "" && r != c.home && !slices.Contains(regions, r) {
			regions = append(regions, r)
		}
	}
	slices.Sort(regions)
	return regions
}

// excludeUnsuitableNodes keeps a pod off the nodes that are unsuitable for a reason that no label shows. If needsHostField
// is set, the pod takes HOST from the downward API. It reports whether Kubernetes can express the exclusion.
func (c *cluster) excludeUnsuitableNodes(s *corev1.PodSpec, scope *offers.Scope, chosen *node, needsHostField bool) bool {
	if needsHostField && chosen.hostField == "" {
		return false
	}

	avoidsGPUs := scope.AvoidsGPUs()
	isUnsuitable := func(n *node) bool {
		if n == chosen {
			return false
		}

		// A new node has no addresses until its kubelet reports, and the pod would exclude it for good.
		hasOtherHostField := needsHostField && n.ready && n.hostField != chosen.hostField
		isKeptForGPUs := avoidsGPUs && n.allocatable.gpus > 0 && len(n.taints) == 0
		return hasOtherHostField || isKeptForGPUs || scope.IsDrained(n.agent.ID)
	}

	// A pod can tolerate the taint of a reserved node, but it cannot require the taint.
	if chosen.role != "" && !scope.AcceptsRole(chosen.lastRole, "*") {
		reserved := c.hostsWhere(func(n *node) bool { return n.role == chosen.role && !isUnsuitable(n) })
		return translate.RequireLabel(s, corev1.LabelHostname, corev1.NodeSelectorOpIn, reserved...)
	}

	unsuitable := c.hostsWhere(isUnsuitable)
	return len(unsuitable) == 0 || translate.RequireLabel(s, corev1.LabelHostname, corev1.NodeSelectorOpNotIn, unsuitable...)
}

// avoidReservedNodes removes the toleration for the nodes of a role, unless the instance accepts reserved resources.
func avoidReservedNodes(s *corev1.PodSpec, scope *offers.Scope, role string) {
	if !scope.AcceptsRole(role, role) {
		s.Tolerations = slices.DeleteFunc(s.Tolerations, func(t corev1.Toleration) bool {
			return t.Key == translate.TaintRole && t.Value == role
		})
	}
}

// admitsNode reports whether a node satisfies a pod's node selector and required node affinity.
func admitsNode(pod *corev1.Pod, n *node) bool {
	object := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: n.agent.ID, Labels: n.labels}}
	matches, _ := nodeaffinity.GetRequiredNodeAffinity(pod).Match(object) // An invalid term matches no node.
	return matches
}

// pinToNode replaces the placement rules of a pod with one node.
func pinToNode(s *corev1.PodSpec, n *node) {
	s.Affinity = nil
	s.TopologySpreadConstraints = nil
	translate.RequireNode(s, n.agent.ID)

	// Karpenter ignores the name of the node. It would evict the pod in the belief that it fits elsewhere.
	if host, hasLabel := n.labels[corev1.LabelHostname]; hasLabel {
		translate.RequireLabel(s, corev1.LabelHostname, corev1.NodeSelectorOpIn, host)
	}
}
