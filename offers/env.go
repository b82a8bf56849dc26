package offers

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
)

// If a port has neither a container port nor a host port, its environment variables get a random number from this
// range.
const (
	firstRandomPort = 1025
	lastRandomPort  = 65535
)

// appContextEnv returns the variables of an app that are the same for every launch. These are the MARATHON_APP_*
// variables, including those for labels, and the user's variables. The user's variables take precedence.
func appContextEnv(a *core.App) []EnvVar {
	env := make(map[string]string, 16+len(a.Env)+2*len(a.Labels))
	env["MARATHON_APP_ID"] = string(a.ID)
	env["MARATHON_APP_VERSION"] = a.Version.String()
	if a.Container != nil && a.Container.Type == "DOCKER" && a.Container.Docker != nil {
		env["MARATHON_APP_DOCKER_IMAGE"] = a.Container.Docker.Image
	}

	env["MARATHON_APP_RESOURCE_CPUS"] = formatJavaDouble(float64(a.CPUs))
	env["MARATHON_APP_RESOURCE_MEM"] = formatJavaDouble(float64(a.Mem))
	env["MARATHON_APP_RESOURCE_DISK"] = formatJavaDouble(float64(a.Disk))
	env["MARATHON_APP_RESOURCE_GPUS"] = strconv.Itoa(a.GPUs)

	addLabelEnv(env, a.Labels)
	addUserEnv(env, a.Env)
	return sortedEnv(env)
}

// launchEnv returns the variables that depend on the launch of an app's task.
func (t *attempt) launchEnv(id core.TaskID, ports []TaskPort) []EnvVar {
	prefix := t.cfg.EnvPrefix
	launchEnv := make([]EnvVar, 0, 5+3*len(ports))
	launchEnv = append(launchEnv,
		EnvVar{Name: "MESOS_TASK_ID", Value: string(id)},
		EnvVar{Name: "MARATHON_APP_ENFORCE_GROUP_ROLE", Value: upperBool(t.need.EnforceRole)},
		EnvVar{Name: prefix + "HOST", Value: t.hostVariable()})
	launchEnv = appendTargetEnv(launchEnv, t.need.TargetTask)
	return appendPortEnv(launchEnv, prefix, ports, t.rnd)
}

// mergeEnv merges the variables of one launch into the sorted variables of the spec. If the launch sets a name several
// times, the last value wins. A launch variable overrides a spec variable of the same name, unless the user defined the
// spec variable.
func mergeEnv(spec, launch []EnvVar, user map[string]core.EnvValue) []EnvVar {
	slices.SortStableFunc(launch, func(a, b EnvVar) int { return strings.Compare(a.Name, b.Name) })

	out := make([]EnvVar, 0, len(spec)+len(launch))
	for i, v := range launch {
		if i+1 < len(launch) && launch[i+1].Name == v.Name {
			continue
		}

		for len(spec) > 0 && spec[0].Name < v.Name {
			out = append(out, spec[0])
			spec = spec[1:]
		}
		if len(spec) > 0 && spec[0].Name == v.Name {
			if u, set := user[v.Name]; set && u.Secret == "" {
				continue
			}
			spec = spec[1:]
		}
		out = append(out, v)
	}
	return append(out, spec...)
}

func upperBool(b bool) string {
	if b {
		return "TRUE"
	}
	return "FALSE"
}

// addUserEnv adds the user's variables that have a literal value. It omits references to secrets, because the engine's
// driver adds those variables.
func addUserEnv(env map[string]string, user map[string]core.EnvValue) {
	for k, v := range user {
		if v.Secret == "" {
			env[k] = v.Value
		}
	}
}

func sortedEnv(env map[string]string) []EnvVar {
	out := make([]EnvVar, 0, len(env))
	for _, k := range slices.Sorted(maps.Keys(env)) {
		out = append(out, EnvVar{Name: k, Value: env[k]})
	}
	return out
}

// appendPortEnv appends the variables PORT, PORTS, PORT<index>, PORT_<number> and PORT_<NAME>. The result may contain a
// name twice, in which case mergeEnv keeps the last value.
func appendPortEnv(env []EnvVar, prefix string, ports []TaskPort, rnd *rand.Rand) []EnvVar {
	if len(ports) == 0 {
		return env
	}

	var listed, generated []string
	var used map[int]bool
	for i := range ports {
		p := &ports[i]
		effective := p.Host
		if effective == 0 {
			effective = p.Container
		}
		if effective == 0 {
			if used == nil {
				used = usedPorts(ports)
			}
			effective = unusedPort(used, rnd)
			generated = append(generated, strconv.Itoa(effective))
		}

		value := strconv.Itoa(effective)
		if p.Host != 0 {
			listed = append(listed, value)
		}
		requested := value
		if p.Requested != 0 {
			requested = strconv.Itoa(p.Requested)
		}

		env = append(env, EnvVar{Name: prefix + "PORT" + strconv.Itoa(i), Value: value},
			EnvVar{Name: prefix + "PORT_" + requested, Value: value})
		if p.Name != "" {
			env = append(env, EnvVar{Name: prefix + "PORT_" + strings.ToUpper(p.Name), Value: value})
		}
	}

	// As in Marathon, PORTS lists the host ports and then the generated ports, but no fixed container port.
	listed = append(listed, generated...)
	env = append(env, EnvVar{Name: prefix + "PORTS", Value: strings.Join(listed, ",")})
	if len(listed) > 0 {
		env = append(env, EnvVar{Name: prefix + "PORT", Value: listed[0]})
	}
	return env
}

func usedPorts(ports []TaskPort) map[int]bool {
	used := make(map[int]bool, 2*len(ports))
	for i := range ports {
		used[ports[i].Host] = true
		used[ports[i].Container] = true
	}
	return used
}

// unusedPort picks a random port that is not in the used set, and adds the port to that set.
func unusedPort(used map[int]bool, rnd *rand.Rand) int {
	const n = lastRandomPort - firstRandomPort + 1
	offset := 0
	if rnd != nil {
		offset = rnd.IntN(n)
	}

	for used[firstRandomPort+offset] {
		offset = (offset + 1) % n
	}
	used[firstRandomPort+offset] = true
	return firstRandomPort + offset
}
