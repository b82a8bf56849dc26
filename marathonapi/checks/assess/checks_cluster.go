package assess

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/lazyregexp"
	"stadion/offers"
	"stadion/offers/inspect"
)

const verifyWithCluster = `"stadion assess --kubeconfig FILE" checks this against the cluster.`

// usableNodes returns the nodes that the subject may use, considering roles and taints. A node that is reserved for a
// role is usable only if the subject accepts that role. A tainted node is usable only if the subject's group tolerates
// the taints.
func (in *inspection) usableNodes() []*inspect.Agent {
	accepted, policy := core.WorkloadOf(in.spec).AcceptedRoles, in.policy()
	return slices.DeleteFunc(slices.Clone(in.env.openNodes), func(node *inspect.Agent) bool {
		if len(policy.Untolerated(node.Taints)) > 0 {
			return true
		}
		if node.Role == "" {
			return len(accepted) > 0 && !slices.Contains(accepted, "*")
		}
		return !slices.Contains(accepted, node.Role) && (len(accepted) > 0 || node.Role != in.spec.SpecRole())
	})
}

// policy returns the operator's policy for the subject, or nil if there is none.
func (in *inspection) policy() *offers.Policy {
	if in.env.PolicyOf == nil {
		return nil
	}
	return in.env.PolicyOf(in.spec.SpecID())
}

// matchingNodes returns the nodes that satisfy the constraints, assuming that no instance has been placed yet.
func (in *inspection) matchingNodes(nodes []*inspect.Agent, constraints ...core.Constraint) []*inspect.Agent {
	if len(constraints) == 0 {
		return nodes
	}

	spec := core.WithWorkload(in.spec, func(w *core.Workload) { w.Constraints = constraints })
	isAllowed := offers.Compile(&offers.Config{}, spec).ConstraintFilter()
	return slices.DeleteFunc(slices.Clone(nodes), func(node *inspect.Agent) bool { return !isAllowed(node.AgentInfo) })
}

// nodeArgument returns the node name for a suggested kubectl command. Unless there is exactly one candidate, it returns
// the placeholder NODE, which the operator must replace.
func nodeArgument(candidates []*inspect.Agent) string {
	if len(candidates) == 1 {
		return candidates[0].ID
	}
	return "NODE"
}

// labelPart matches the strings that are valid as the name or the value of a Kubernetes label. Such strings need no
// quoting in a shell.
var labelPart = lazyregexp.New(`^[A-Za-z0-9]([\w.-]{0,61}[A-Za-z0-9])?$`)

func checkRoles(in *inspection) {
	accepted := core.WorkloadOf(in.spec).AcceptedRoles
	if len(accepted) == 0 || slices.Contains(accepted, "*") || len(in.usableNodes()) > 0 {
		return
	}

	var commands []string
	if labelPart.MatchString(accepted[0]) {
		commands = append(commands, "kubectl taint node NODE stadion.io/role="+accepted[0]+":NoSchedule")
	}

	reason := fmt.Sprintf("It accepts only resources that are reserved for %s.", format.List(accepted, maxListed))
	remedy := `Reserve a node for the role with a taint, or add "*" to the accepted roles.`
	if in.env.HasNodes {
		reason += " No node is reserved for that role, so it would wait forever."
	} else {
		remedy += " " + verifyWithCluster
	}
	in.report(attention, "acceptedResourceRoles", reason, remedy, commands...)
}

func isHostField(field string) bool { return field == "hostname" || field == "@hostname" }

// selectsValue reports whether a constraint requires a particular value. Constraints that spread instances or exclude
// values do not.
func selectsValue(c core.Constraint) bool {
	return slices.Contains([]string{"CLUSTER", "IS", core.Like}, c.Operator) && c.Value != "" && c.Value != ".*"
}

// domainLabels maps the constraint fields for fault domains to the node labels that provide their values.
var domainLabels = map[string]string{"@zone": "topology.kubernetes.io/zone", "@region": "topology.kubernetes.io/region"}

func checkConstraints(in *inspection) {
	constraints := in.spec.PlacementConstraints()
	if len(constraints) == 0 {
		return
	}

	nodes := in.usableNodes()
	if len(nodes) == 0 {
		nodes = in.env.openNodes // checkRoles reports a role without nodes, so check the constraints against all nodes.
	}

	for _, c := range constraints {
		isBuiltIn := isHostField(c.Field) || domainLabels[c.Field] != ""
		needsAttribute := !isBuiltIn && c.Operator != core.Unlike
		refersToAgents := selectsValue(c) || needsAttribute
		switch {
		case c.Field == "@engine":
			pod := &inspect.Agent{AgentInfo: &core.AgentInfo{Engine: core.ParseEngine("kubernetes")}}
			if len(in.matchingNodes([]*inspect.Agent{pod}, c)) == 0 {
				in.report(attention, "constraints", fmt.Sprintf("The constraint %s excludes Kubernetes.", c.Describe()),
					"Remove the constraint.")
			}
		case len(nodes) > 0 && len(in.matchingNodes(nodes, c)) == 0:
			reportConstraint(in, c, nodes, "No node satisfies the constraint %s, so it would wait forever.", "")
		case len(nodes) == 0 && refersToAgents:
			reportConstraint(in, c, nil, "The constraint %s refers to Mesos agents. It waits forever unless a node matches.",
				" "+verifyWithCluster)
		case c.Operator == core.Unlike && !isHostField(c.Field) && len(in.matchingNodes(nodes, c)) == len(nodes):
			in.report(note, "constraints", fmt.Sprintf("The constraint %s excludes only nodes that have this label.",
				c.Describe()), "Label the nodes that it must avoid.")
		}
	}

	if len(nodes) == 0 || slices.ContainsFunc(in.findings, isAttention) {
		return
	}

	matching := in.matchingNodes(nodes, constraints...)
	if len(matching) == 0 {
		in.report(attention, "constraints", "No node satisfies all constraints together, so it would wait forever.",
			"Give one node all the labels that the constraints require.")
		return
	}

	for _, c := range constraints {
		if limit, isLimited := instanceLimit(c, matching); isLimited && limit < in.spec.InstanceCount() {
			in.report(attention, "constraints", fmt.Sprintf("The constraint %s allows only %d of %d instances on the cluster's "+
				"nodes.", c.Describe(), limit, in.spec.InstanceCount()), "Add nodes, or reduce the number of instances.")
		}
	}
}

// reportConstraint reports a constraint that might not match any node. If a node label would satisfy the constraint,
// the finding includes the kubectl command that adds the label.
func reportConstraint(in *inspection, c core.Constraint, nodes []*inspect.Agent, reasonFormat, hint string) {
	reason := fmt.Sprintf(reasonFormat, c.Describe())
	if isHostField(c.Field) {
		in.report(attention, "constraints", reason, "Change the constraint so that it also matches the address of a node, "+
			"or replace it with a constraint on an attribute."+hint)
		return
	}

	key, value := domainLabels[c.Field], "VALUE"
	if key == "" && labelPart.MatchString(c.Field) {
		key = c.Field
	}

	example := c.Value
	if c.Operator == core.Like { // Use the first alternative of a pattern such as (a|b).
		example, _, _ = strings.Cut(strings.NewReplacer("(", "", ")", "", `\`, "").Replace(example), "|")
	}
	if selectsValue(c) && labelPart.MatchString(example) {
		value = example
	}

	if key == "" {
		in.report(attention, "constraints", reason, "Use an attribute whose name is valid as a node label.")
		return
	}
	in.report(attention, "constraints", reason, "Give the nodes a label in place of the attribute."+hint,
		fmt.Sprintf("kubectl label node %s %s=%s", nodeArgument(nodes), key, value))
}

// instanceLimit returns the maximum number of instances that a constraint allows on the nodes. isLimited is false if
// the constraint does not limit the number of instances.
func instanceLimit(c core.Constraint, nodes []*inspect.Agent) (limit int, isLimited bool) {
	values := make(map[string]bool)
	for _, node := range nodes {
		value, _ := offers.FieldValue(node.AgentInfo, c.Field)
		values[value] = true
	}

	number, _ := strconv.Atoi(c.Value)
	switch c.Operator {
	case "UNIQUE":
		return len(values), true
	case "MAX_PER":
		return number * len(values), number > 0
	case "GROUP_BY": // No group gets a second instance until all groups have one.
		return len(values), number > len(values)
	}
	return 0, false
}

func checkResources(in *inspection) {
	needs := core.RequestedResources(in.spec)
	if !in.env.HasNodes {
		if needs.GPUs > 0 {
			in.report(attention, "gpus", "It needs a node with GPUs and a device plugin.", verifyWithCluster)
		}
		return
	}

	if p := in.policy(); p != nil {
		needs = needs.Plus(p.Overhead)
	}

	usable := in.usableNodes()
	accepted := core.WorkloadOf(in.spec).AcceptedRoles
	acceptsUnreserved := len(accepted) == 0 || slices.Contains(accepted, "*")
	if len(usable) == 0 && acceptsUnreserved {
		in.report(attention, "", "The cluster has no ready node that accepts this role, so it would wait forever.",
			"Add nodes, or check their taints, --kubernetes_tolerations and --kubernetes_node_selector.")
	}

	nodes := in.matchingNodes(usable, in.spec.PlacementConstraints()...)
	if len(nodes) == 0 {
		nodes = usable // checkConstraints reports unmet constraints, so ignore them here.
	}

	fitting := countFitting(needs, nodes, max(in.spec.InstanceCount(), 1))
	if fitting > 0 && fitting < in.spec.InstanceCount() {
		in.report(attention, "instances", fmt.Sprintf("Only %d of %d instances fit on the usable nodes, even if the nodes are "+
			"empty.", fitting, in.spec.InstanceCount()), "Add nodes, or reduce the request.")
	}
	if fitting > 0 || len(nodes) == 0 {
		return
	}

	var largest core.Resources
	for _, node := range nodes {
		largest = largest.Max(node.Total)
	}

	const remedy = "Add a larger node, or reduce the request."
	field, needed, available := needs.FindShortage(largest)
	if field == "" {
		in.report(attention, "", "No node has enough of all requested resources together.", remedy)
		return
	}
	in.report(attention, field, fmt.Sprintf("An instance needs %s %s, but the largest usable node has %s.",
		format.Number(needed), field, format.Number(available)), remedy)
}

// countFitting returns how many instances fit on the nodes if nothing else runs there, but at most limit.
func countFitting(needs core.Resources, nodes []*inspect.Agent, limit int) (count int) {
	for _, node := range nodes {
		for used := needs; count < limit; used = used.Plus(needs) {
			field, _, _ := used.FindShortage(node.Total)
			if field != "" {
				break
			}
			count++
		}
		if count == limit {
			break
		}
	}
	return count
}

// reportObjects adds a finding for each Kubernetes object of a kind that is missing or whose lookup failed. It returns
// false if no lookup was attempted for that kind.
func (in *inspection) reportObjects(kind inspect.ObjectKind, field, remedy string) (isLookedUp bool) {
	for _, o := range in.entry.Objects {
		if o.Kind != kind {
			continue
		}
		isLookedUp = true

		name := fmt.Sprintf("%s %s/%s", o.Kind, o.Namespace, o.Name)
		if o.Key != "" {
			name = "key " + o.Key + " of the " + name
		}
		switch o.State {
		case inspect.ObjectMissing:
			in.report(attention, field, "The "+name+" does not exist, so the pod would not start.", remedy)
		case inspect.ObjectUnknown:
			// Do not report a failed lookup of a pull Secret. The servers usually lack permission to read Secrets, and
			// all pods share the same pull Secrets, so every definition would get this finding.
			if kind != inspect.PullSecret {
				in.report(attention, field, "The pod needs the "+name+", which could not be looked up.",
					remedy+" "+verifyWithCluster)
			}
		case inspect.ObjectFound:
		}
	}
	return isLookedUp
}

func checkSecrets(in *inspection) {
	const remedy = "Copy the value from your secret store into a Kubernetes Secret."
	if in.reportObjects(inspect.Secret, "secrets", remedy) {
		return
	}

	needed := maps.Clone(in.secrets)
	if in.env.Secrets != nil {
		for name := range in.env.Secrets.ReadSources(in.secrets) {
			delete(needed, name)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(needed)) {
		in.report(attention, "secrets."+name, fmt.Sprintf("The secret %s must exist as a Kubernetes Secret.",
			in.secrets[name].Source), remedy+" "+verifyWithCluster)
	}
}

func checkExternalVolumes(in *inspection) {
	const remedy = "Create a PersistentVolumeClaim with the volume's name and its data."
	isLookedUp := in.reportObjects(inspect.Claim, "container.volumes", remedy)
	isMissing := len(in.findings) > 0
	for _, volume := range in.volumes {
		switch {
		case !isLookedUp:
			in.report(attention, volume.Field, fmt.Sprintf("The volume %s must exist as a PersistentVolumeClaim.", volume.Value),
				remedy+" "+verifyWithCluster)
		case !isMissing:
			in.report(attention, volume.Field, fmt.Sprintf("The pod mounts a claim in place of the volume %s.", volume.Value),
				"Make sure that the claim holds the current data, because a move does not copy it.")
		}
	}
}

func checkRegistryLogin(in *inspection) {
	if in.registryLogin == "" {
		return
	}

	const remedy = "Create a Secret of the type docker-registry, and name it in --kubernetes_image_pull_secrets."
	if in.env.LacksPullSecrets {
		in.report(attention, in.registryLogin, "The registry requires a login, but no image pull Secret is configured.", remedy)
		return
	}

	in.reportObjects(inspect.PullSecret, in.registryLogin, remedy)
	if len(in.findings) == 0 {
		in.advise(in.registryLogin, "Pods log in to the registry with image pull Secrets instead.", remedy, stepPullSecret)
	}
}
