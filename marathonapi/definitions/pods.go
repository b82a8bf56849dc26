package definitions

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
)

// CreatePod reads the body of POST /v2/pods, which must be a complete definition with an unused ID. The returned pod
// has no version yet.
func (c *Config) CreatePod(body []byte, tree core.Tree) (*core.Pod, error) {
	p, err := c.readPod("", body, tree)
	if err != nil {
		return nil, err
	}
	if s, ok := tree.Spec(p.ID); ok && s.IsPod() {
		return nil, core.Errorf(core.Conflict, "A pod with id [%s] already exists.", p.ID)
	}
	return p, nil
}

// PutPod reads the body of PUT /v2/pods/{id}, a complete definition that replaces or creates the pod.
func (c *Config) PutPod(id core.PathID, body []byte, tree core.Tree) (*core.Pod, error) {
	return c.readPod(id, body, tree)
}

// readPod decodes, checks and normalizes a pod. If urlID is not empty, the body must have that ID.
func (c *Config) readPod(urlID core.PathID, body []byte, tree core.Tree) (*core.Pod, error) {
	d, err := decodePod(body)
	if err != nil {
		return nil, err
	}

	p := &d.pod
	p.ID = core.PathID(d.rawID)
	setDefaultPodStrategies(d)

	decoded := func(_ *Config, _ *core.Pod, v *violations) { v.Merge(d.ruleViolations) }
	if v := c.checkPod(p, podLimitRules, append([]podRule{decoded}, podRequestRules...)); len(v) > 0 {
		return nil, &core.Error{Kind: core.Invalid, Message: core.ValidationFailedMessage, Details: v, Hints: d.ignored}
	}

	p.ID = canonicalPath(d.rawID, core.Root)
	if urlID != "" && p.ID != urlID {
		return nil, core.Errorf(core.BadRequest, "'%s' does not match definition's id ('%s')", urlID, d.rawID)
	}

	r := c.rolesOf(p, c.rolesFor(p.ID, tree, nil))
	c.normalizePod(p, r)
	allowed := func(_ *Config, p *core.Pod, v *violations) { checkRole(p.Role, r, v) }
	if v := c.checkPod(p, append([]podRule{allowed}, podModelRules...), podStadionRules); len(v) > 0 {
		return nil, v.Err(core.ValidationFailedMessage)
	}

	if err := d.ignored.Err(msgInvalidJSON); err != nil {
		return nil, err
	}
	return p, c.checkSize(p, len(body))
}

// setDefaultPodStrategies fills in the omitted upgrade and unreachable strategies of a pod that has persistent volumes.
func setDefaultPodStrategies(d *podDraft) {
	p := &d.pod
	if p.IsResident() && !d.hasUpgrade {
		p.Scheduling.Upgrade = core.PodUpgrade{MinimumHealthCapacity: 0.5, MaximumOverCapacity: 0}
	}
	if p.IsResident() && !d.hasUnreachable {
		p.Scheduling.UnreachableStrategy = core.UnreachableStrategy{Disabled: true}
	}
}

// normalizePod fills in the default network name, host ports and role.
func (c *Config) normalizePod(p *core.Pod, r roleSet) {
	p.Networks = c.withDefaultNetworkName(p.Networks)

	if p.NeedsHostPorts() {
		for i := range p.Containers {
			for j := range p.Containers[i].Endpoints {
				if e := &p.Containers[i].Endpoints[j]; e.HostPort == nil {
					e.HostPort = new(0)
				}
			}
		}
	}

	if p.Role == "" {
		p.Role = r.defaultRole
	}
}

// podRule checks one rule on a pod.
type podRule func(c *Config, p *core.Pod, v *violations)

// The stages of rules for pods correspond to those for apps; see requestRules.
var (
	podLimitRules   = []podRule{rulePodSizes}
	podRequestRules = []podRule{
		rulePodIdentity, rulePodSecrets, rulePodVolumes, rulePodContainers, rulePodMounts, rulePodScheduling,
		rulePodPorts, rulePodResident,
	}
	podModelRules   = []podRule{rulePodRole}
	podStadionRules = []podRule{rulePodPersistentVolumes, rulePodControlLabels, rulePodRotationLabel, rulePodMembers,
		rulePodBinding, rulePodAutoscale}
)

// checkPod runs the given stages of rules in order. It stops at the first stage that finds violations and returns them.
func (c *Config) checkPod(p *core.Pod, stages ...[]podRule) violations {
	for _, stage := range stages {
		var v violations
		for _, rule := range stage {
			rule(c, p, &v)
		}
		if v = c.withoutInherited(p, v); len(v) > 0 {
			return v
		}
	}
	return nil
}

// addListViolations adds the violations in found to v. If there are any, it also adds the violation "must be empty" at
// the path of the list. Marathon requires such a list to be either empty or valid, and reports the failure of both
// alternatives.
func addListViolations(at string, found violations, v *violations) {
	if len(found) > 0 {
		v.Add(at, msgMustBeEmpty)
		v.Merge(found)
	}
}

func rulePodIdentity(c *Config, p *core.Pod, v *violations) {
	id := string(p.ID)
	CheckPath(id, "/id", v)
	if !strings.HasPrefix(id, "/") {
		v.Add("/id", "Path needs to be absolute")
	}
	if strings.Trim(id, "/") == "" {
		v.Add("/id", msgEmptyPath)
	}

	if p.User != nil && *p.User == "" {
		v.Add("/user", msgMustNotBeEmpty)
	}
	c.checkNetworks(p.Networks, v)

	if l := p.LinuxInfo; l != nil {
		if l.Seccomp != nil {
			v.Add("/linuxInfo/seccomp", "Seccomp configuration on executor level is not supported")
		}
		checkLinuxInfo(&core.LinuxInfo{IPCInfo: l.IPCInfo}, "/linuxInfo", v)
	}
}

func rulePodSecrets(c *Config, p *core.Pod, v *violations) {
	const volumes = "/podSecretVolumes(pod)"
	c.checkSecretRefs(p.Environment, p.Secrets, "/environment", v)

	var undefined, secrets violations
	n := 0
	for _, vol := range p.Volumes {
		if vol.Secret == nil {
			continue
		}
		if _, ok := p.Secrets[*vol.Secret]; !ok {
			undefined.Add(fmt.Sprintf("%s(%d)/secret", volumes, n), msgSecretVolume)
		}
		n++
	}

	checkSecretNames(p.Secrets, &secrets)
	if !c.Features[FeatureSecrets] && n > 0 {
		v.Add(volumes, msgMustBeEmpty, featureMessage(FeatureSecrets))
	}
	if !c.Features[FeatureSecrets] && len(p.Secrets) > 0 {
		secrets.Add("/secrets", featureMessage(FeatureSecrets))
	}

	addListViolations(volumes, undefined, v)
	addListViolations("/secrets", secrets, v)
}

// rulePodPorts checks the endpoints of all containers together.
func rulePodPorts(_ *Config, p *core.Pod, v *violations) {
	names := map[string]bool{}
	containerPorts, hostPorts := map[int]bool{}, map[int]bool{}
	var dupName, dupContainerPort, dupHostPort bool
	for _, c := range p.Containers {
		for _, e := range c.Endpoints {
			dupName = dupName || names[e.Name]
			names[e.Name] = true
			if e.ContainerPort != nil {
				dupContainerPort = dupContainerPort || containerPorts[*e.ContainerPort]
				containerPorts[*e.ContainerPort] = true
			}
			if e.HostPort != nil && *e.HostPort != 0 {
				dupHostPort = dupHostPort || hostPorts[*e.HostPort]
				hostPorts[*e.HostPort] = true
			}
		}
	}

	if dupName {
		v.Add("/", "endpoint names nust be unique across all containers") // the typo is copied from Marathon
	}
	if dupContainerPort {
		v.Add("/", "container ports must be unique across all containers")
	}
	if dupHostPort {
		v.Add("/", "host ports must be unique across all containers")
	}
}

func rulePodContainers(c *Config, p *core.Pod, v *violations) {
	var names []string
	nets := newKnownNetworks(p.Networks)
	for i, ctr := range p.Containers {
		names = append(names, ctr.Name)
		at := fmt.Sprintf("/containers(%d)", i)

		c.checkSecretRefs(ctr.Environment, p.Secrets, at+"/environment", v)
		if ctr.Image != nil {
			c.checkPullConfig(ctr.Image.PullConfig, p.Secrets, at+"/image/pullConfig", v)
		}

		checkLinuxInfo(ctr.LinuxInfo, at+"/linuxInfo", v)
		checkLimits(ctr.ResourceLimits, ctr.Resources.CPUs, ctr.Resources.Mem, at+"/resourceLimits", v)
		if p.LegacySharedCgroups && ctr.ResourceLimits != nil {
			v.Add(at+"/resourceLimits", "resourceLimits cannot be defined if legacySharedCgroups is enabled")
		}

		for j, e := range ctr.Endpoints {
			endpointPath := fmt.Sprintf("%s/endpoints(%d)", at, j)
			checkEndpoint(p, e, endpointPath, v)
			nets.check(e.NetworkNames, e.HostPort, endpointPath, v)
		}

		checkPodHealth(ctr, at+"/healthCheck", v)
	}

	if hasDuplicates(names) {
		v.Add("/containers", "container names must be unique")
	}
}

func checkEndpoint(p *core.Pod, e core.Endpoint, at string, v *violations) {
	switch {
	// A pod without networks runs on the host network, but Marathon allows it to have container ports.
	case countNetworks(p.Networks, core.NetworkHost) > 0 && e.ContainerPort != nil:
		v.Add(at+"/containerPort", "is not allowed when using host-mode networking")
	case countNetworks(p.Networks, core.NetworkContainer) > 0 && e.ContainerPort == nil:
		v.Add(at+"/containerPort", "is required when using container-mode networking")
	}

	if len(unique(e.Protocol)) != len(e.Protocol) {
		v.Add(at+"/protocol", "Duplicate protocols within the same endpoint are not allowed")
	}
}

func checkPodHealth(ctr core.PodContainer, at string, v *violations) {
	h := ctr.HealthCheck
	if h == nil {
		return
	}

	kinds := 0
	check := func(kind, endpoint string) {
		kinds++
		if kind != "" && !slices.ContainsFunc(ctr.Endpoints, func(e core.Endpoint) bool { return e.Name == endpoint }) {
			v.Add(at+"/"+kind+"/endpoint", "contained in the container endpoints")
		}
	}
	if h.HTTP != nil {
		check("http", h.HTTP.Endpoint)
	}
	if h.TCP != nil {
		check("tcp", h.TCP.Endpoint)
	}
	if h.Exec != nil {
		check("", "")
	}

	if kinds != 1 {
		v.Add(at, "Only one of http, tcp, or command may be specified")
	}
	if h.TimeoutSeconds >= h.IntervalSeconds {
		v.Add(at+"/timeoutSeconds", fmt.Sprintf("got %d, expected less than %d", h.TimeoutSeconds, h.IntervalSeconds))
	}
}

func rulePodVolumes(_ *Config, p *core.Pod, v *violations) {
	var names []string
	mounted := map[string]bool{}
	for _, ctr := range p.Containers {
		for _, m := range ctr.VolumeMounts {
			mounted[m.Name] = true
		}
	}

	for i, vol := range p.Volumes {
		at := fmt.Sprintf("/volumes(%d)", i)
		names = append(names, vol.Name)
		if !mounted[vol.Name] {
			v.Add(at, "volume must be referenced by at least one container")
		}
	}

	if hasDuplicates(names) {
		v.Add("/volumes", "volume names must be unique")
	}
}

func rulePodMounts(_ *Config, p *core.Pod, v *violations) {
	volumes := make(map[string]bool, len(p.Volumes))
	for _, vol := range p.Volumes {
		volumes[vol.Name] = true
	}

	for i, ctr := range p.Containers {
		for j, m := range ctr.VolumeMounts {
			if !volumes[m.Name] {
				v.Add(fmt.Sprintf("/containers(%d)/volumeMounts(%d)/name", i, j),
					"Referenced Volume in VolumeMount should exist")
			}
		}
	}
}

func rulePodScheduling(_ *Config, p *core.Pod, v *violations) {
	const placement = "/scheduling/placement"
	var roles, constraints violations
	checkAcceptedRoles(p.Scheduling.Placement.AcceptedResourceRoles, false, "pod",
		placement+"/acceptedResourceRoles/toSet", &roles)
	addListViolations(placement+"/acceptedResourceRoles/toSet", roles, v)

	check := newConstraintChecker()
	for i, constraint := range p.PlacementConstraints() {
		msg := check(constraint)
		if constraint.Field == "" {
			msg = "missing field for constraint declaration"
		}
		if msg != "" {
			constraints.Add(fmt.Sprintf("%s/constraints(%d)", placement, i), msg)
		}
	}
	addListViolations(placement+"/constraints", constraints, v)

	if n := p.Scaling.Instances; n < 0 {
		v.Add("/scaling/instances", fmt.Sprintf("got %d, expected 0 or more", n))
	}
}

func rulePodResident(_ *Config, p *core.Pod, v *violations) {
	if accepted := p.Scheduling.Placement.AcceptedResourceRoles; len(accepted) > 0 {
		var found violations
		checkAcceptedRoles(accepted, p.IsResident(), "pod", pathAcceptedRoles, &found)
		addListViolations(pathAcceptedRoles, found, v)
	}

	if !p.IsResident() {
		return
	}
	expectZero(p.Scheduling.Upgrade.MaximumOverCapacity, "/upgrade/maximumOverCapacity", v)
	if !p.Scheduling.UnreachableStrategy.Disabled {
		v.Add("/", "unreachableStrategy must be disabled for pods with persistent volumes")
	}
}

func rulePodRole(c *Config, p *core.Pod, v *violations) {
	if p.IsResident() && p.Role == "*" {
		v.Add("/role", "Resident pods cannot have the role *")
	}
	c.checkRolesMatch(p.Scheduling.Placement.AcceptedResourceRoles, p.Role, v)
}

// rulePodPersistentVolumes rejects the persistent volumes that Mesos cannot create. Marathon performs these checks only
// for apps, but Stadion also performs them for pods.
func rulePodPersistentVolumes(_ *Config, p *core.Pod, v *violations) {
	for i, vol := range p.Volumes {
		if vol.Persistent != nil {
			at := fmt.Sprintf("/volumes(%d)", i)
			checkPositive(vol.Persistent.Size, at+"/persistent/size", v)
			checkVolumeOperators(vol.Persistent, at, v)
		}
	}
}

func rulePodControlLabels(c *Config, p *core.Pod, v *violations) {
	c.checkControlLabels(p.Labels, v)
	checkCanaryLabel(p, v)
}
