package takeover

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/mesos"
)

// launchRemedies holds the advice for a difference, by the first element of its path.
var launchRemedies = map[string]string{
	"env":       "set the variable in the app's env, or check --env_vars_prefix",
	"uris":      "list the files in the app's fetch",
	"labels":    "set the label in the app's labels",
	"user":      "set the app's user, or check --mesos_user",
	"command":   "put the whole command into the app's cmd or args",
	"executor":  "set the app's executor, or check --executor",
	"container": "set it in the app's container or networks, or check --mesos_bridge_name",
	"resources": "adjust the app's resources, which can be only cpus, mem, disk, gpus and ports",
}

// compareLaunches compares one task of each app with the launch that Stadion would build for the same version.
func (v *verdict) compareLaunches(s *marathonSnapshot, launches map[core.TaskID]mesos.Launch, l LaunchSettings,
	secrets map[offers.SecretSource][]byte) {
	l.Offers.Compat = s.report.CompatVersion
	for spec := range s.state.SpecsBelow(core.Root) {
		id := spec.SpecID()
		if spec.IsPod() {
			v.unverified.Add("", id, "the launch, because Mesos does not show the variables, commands and URIs of pods")
			continue
		}
		i, app := s.newestLaunch(spec, launches)
		if i == nil {
			v.unverified.Add("", id, "the launch, because no task of a known version is running")
			continue
		}

		actual := launches[i.Tasks[0].ID]
		preview := offers.PreviewLaunch(&l.Offers, app, i)
		expected, err := mesos.DescribeTask(preview.Task)
		if err != nil {
			v.findings.Add("launch:invalid", id, "no new task could start until you correct the definition: %v", err)
			continue
		}

		if actual.AgentErr != nil {
			v.addFailure(id, "the variables, URIs and command, because the agent could not be read: %v", actual.AgentErr)
		} else {
			v.launches++
		}

		pair := launchPair{marathon: actual.Fields, stadion: expected}
		pair.ignoreHidden(actual.AgentErr == nil)
		pair.ignoreVarying(preview.Task, i.Tasks[0].ID, l.Offers.EnvPrefix)
		if l.Offers.Compat.Before(core.Compat1_5) && !app.HostNetworking() {
			pair.ignoreOldPorts(l.Offers.EnvPrefix)
		}
		pair.resolveSecrets(app, l.Offers.Secrets, secrets)
		pair.resolveUsers(s.report.Info.User, l.User)

		v.reportFields(app, pair)
		v.reportRoles(id, actual, preview)
	}

	if v.launches > 0 {
		v.unverified.Add("", "", "readiness checks, resource limits, and commands beyond the 12 characters that Mesos shows")
	}
}

// newestLaunch returns the instance that shows best how Marathon launches an app today, and the instance's version of the
// app. It prefers instances whose agent could be read. The results are nil if no instance can be compared.
func (s *marathonSnapshot) newestLaunch(spec core.RunSpec, launches map[core.TaskID]mesos.Launch) (best *core.Instance, app *core.App) {
	isBestComplete := false
	for i := range s.state.InstancesOf(spec.SpecID()) {
		launched, _ := s.state.SpecOf(i)
		hasCurrentConfig := spec.SpecVersionInfo().LastConfigChangeAt <= i.Version && i.Version <= spec.SpecVersion()
		isKnown := launched.SpecVersion() == i.Version || hasCurrentConfig
		launch, isActive := launches[i.Tasks[0].ID]
		if !isKnown || !isActive || !i.IsLaunched() {
			continue
		}

		isComplete := launch.AgentErr == nil
		isMoreComplete := isComplete && !isBestComplete
		isNewerEqual := best != nil && isComplete == isBestComplete && i.Tasks[0].StagedAt > best.Tasks[0].StagedAt
		if best == nil || isMoreComplete || isNewerEqual {
			best = i
			app = launched.(*core.App)
			isBestComplete = isComplete
		}
	}
	return best, app
}

// launchPair holds the launch that Marathon has sent and the launch that Stadion would send.
type launchPair struct{ marathon, stadion mesos.LaunchFields }

// ignore removes the paths that start with one of the prefixes.
func (p launchPair) ignore(prefixes ...string) {
	for _, prefix := range prefixes {
		matches := func(path string, _ []string) bool { return strings.HasPrefix(path, prefix) }
		maps.DeleteFunc(p.marathon, matches)
		maps.DeleteFunc(p.stadion, matches)
	}
}

// ignoreIfAbsent is like ignore, but only for the prefixes that do not occur in Marathon's launch.
func (p launchPair) ignoreIfAbsent(prefixes ...string) {
	paths := slices.Collect(maps.Keys(p.marathon))
	for _, prefix := range prefixes {
		if !slices.ContainsFunc(paths, func(path string) bool { return strings.HasPrefix(path, prefix) }) {
			p.ignore(prefix)
		}
	}
}

// ignoreHidden removes the fields that Mesos has not revealed.
func (p launchPair) ignoreHidden(hasExecutor bool) {
	p.ignoreIfAbsent("health_check.", "kill_policy.", "command") // Older releases of Mesos omit them.
	if !hasExecutor {
		p.ignore("env.", "uris.")
		p.ignoreIfAbsent("container.")
	}
}

// ignoreVarying removes the differences that two launches by Marathon can have too.
func (p launchPair) ignoreVarying(task *offers.TaskInfo, launched core.TaskID, envPrefix string) {
	for _, values := range p.stadion {
		for n := range values {
			values[n] = strings.ReplaceAll(values[n], task.TaskID, string(launched))
		}
	}

	p.ignore("env.MARATHON_APP_VERSION", "env.MARATHON_APP_ENFORCE_GROUP_ROLE")
	const labels = "env.MARATHON_APP_LABELS" // The order of its words varies.
	for _, fields := range []mesos.LaunchFields{p.marathon, p.stadion} {
		fields[labels] = strings.Fields(strings.Join(fields[labels], " "))
	}

	if slices.ContainsFunc(task.Ports, func(port offers.TaskPort) bool { return port.Host == 0 && port.Container == 0 }) {
		p.ignore("env." + envPrefix + "PORT") // Such a port gets a random number.
	}
}

// ignoreOldPorts removes the harmless differences in how Marathon 1.4 describes the ports of an app with its own network.
func (p launchPair) ignoreOldPorts(envPrefix string) {
	const ports = "discovery.ports.ports."
	p.ignoreIfAbsent(ports+"labels.network-name", ports+"labels.network-scope")
	if strings.Contains(strings.Join(p.marathon[ports+"protocol"], ""), ",") { // Later releases list one port per protocol.
		p.ignore(ports)
	}
	if p.marathon["container.docker.port_mappings.host_port"] == nil { // The import may have derived the mappings.
		p.ignore("env." + envPrefix + "PORT_")
		p.ignoreIfAbsent("env." + envPrefix + "PORT")
	}
}

// resolveSecrets adds the values of secret variables to Stadion's launch. It removes the secrets that cannot be compared,
// because Marathon has sent only a reference or because checkSecrets has reported them.
func (p launchPair) resolveSecrets(app *core.App, policy *offers.SecretPolicy, values map[offers.SecretSource][]byte) {
	sources := maps.Collect(policy.ReadSources(app.Secrets))
	uses := offers.SecretsByContainer(app)[0]
	for variable, name := range uses.Variables {
		path := "env." + variable
		value, isRead := values[sources[name]]
		p.stadion[path] = p.marathon[path]
		if isRead && strings.Join(p.marathon[path], "") != "" {
			p.stadion[path] = []string{string(value)}
		}
	}

	for _, mount := range uses.Mounts {
		p.ignore("container.volumes." + mount.Path + ".")
	}
}

// resolveUsers gives each launch without a user the default user of its framework, if Marathon has reported its default.
func (p launchPair) resolveUsers(marathon, stadion string) {
	if marathon != "" {
		p.marathon["user"] = []string{cmp.Or(strings.Join(p.marathon["user"], ""), marathon)}
		p.stadion["user"] = []string{cmp.Or(strings.Join(p.stadion["user"], ""), stadion)}
	}
}

// reportFields adds a finding for each field that differs. It prints no values, because any of them may be secret.
func (v *verdict) reportFields(app *core.App, p launchPair) {
	all := maps.Clone(p.marathon)
	maps.Copy(all, p.stadion)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		marathon := slices.Compact(slices.Sorted(slices.Values(p.marathon[path])))
		stadion := slices.Compact(slices.Sorted(slices.Values(p.stadion[path])))

		if slices.Equal(marathon, stadion) {
			continue
		}

		part, name, _ := strings.Cut(path, ".")
		remedy := cmp.Or(launchRemedies[part], "set it in the app's definition")
		if part == "env" && app.Env[name].Secret != "" {
			remedy = "check the value of its secret in the provider"
		}

		switch {
		case len(stadion) == 0:
			v.findings.Add("launch:"+path, app.ID, "Marathon's task has %s, and the next task would not; %s", path, remedy)
		case len(marathon) == 0:
			v.findings.Add("launch:"+path, app.ID, "the next task would have %s, and Marathon's task does not; "+
				"check that the app tolerates it, and that the servers have Marathon's flags", path)
		default:
			v.findings.Add("launch:"+path, app.ID, "the next task would have a different value of %s than Marathon's; %s", path, remedy)
		}
	}
}

// reportRoles adds a finding if the next task could not use the kind of resources that Marathon's task uses.
func (v *verdict) reportRoles(id core.PathID, actual mesos.Launch, preview offers.Preview) {
	if actual.Role != "" && actual.Role != preview.Role {
		v.findings.Add("launch:role", id, "Marathon's task has the role %s, and the next task would have %s; "+
			"set the app's role, or check --mesos_role", actual.Role, preview.Role)
	}
	for _, role := range actual.ResourceRoles {
		if !preview.AcceptsRole(role) {
			v.findings.Add("launch:acceptedResourceRoles", id, "Marathon's task uses resources of the role %s, and the next task "+
				"could not; set the app's acceptedResourceRoles, or check --accepted_resource_roles_default_behavior", role)
		}
	}
}
