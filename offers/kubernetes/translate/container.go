package translate

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/distribution/reference"
	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/offers"
)

// SandboxDir is the path of the sandbox in a container, as on Mesos.
const SandboxDir = "/mnt/mesos/sandbox"

// fieldNames holds the field paths to quote in error messages. Apps, jobs and pod containers have different names for
// the same settings.
type fieldNames struct{ image, fetch, volumes, env string }

var (
	appFields = fieldNames{"container.docker.image", "fetch", "container.volumes", "env"}
	jobFields = fieldNames{"image", "artifacts", "volumes", "env"} // without a path, which depends on the job's dialect
	podFields = fieldNames{"image", "artifacts", "volumeMounts", "environment"}
)

// containerBuilder holds the state of translating one container.
type containerBuilder struct {
	corev1.Container
	*translation
	fields fieldNames
	task   *offers.TaskInfo
	env    map[string]corev1.EnvVar
	// fileOwner is the user that runs the fetcher. If it is nil, the fetcher runs as the container's user.
	fileOwner *account
	// keepFileModes is true if the fetched files have the same owner as they would on Mesos. The fetcher then does not
	// have to make the files readable by all users.
	keepFileModes bool
}

// translateApp builds the single container of an app.
func (t *translation) translateApp(a *core.App, task *offers.TaskInfo) {
	t.secrets = a.Secrets
	t.setHostNamespaces(usesHostNetwork(a), task.Container)

	if e := task.Executor; e != nil {
		t.reject("executor", rejectionf("custom executors require Mesos").
			withRemedy("remove the field or run the app on Mesos"))
		command := *task
		command.Command = e.Command
		command.Container = e.Container
		task = &command
	}
	if usesHostNetwork(a) && !a.HostNetworking() {
		task = withoutPortMapping(task)
	}

	fields := appFields
	if a.ID.IsRun() {
		fields = jobFields
	}

	c := t.newContainer(AppContainer, fields, task)
	if a.Container != nil {
		for _, v := range a.Container.Volumes {
			if v.Secret != nil {
				c.mountSecret(*v.Secret, v.ContainerPath)
			}
		}
	}
	c.setSecretEnv(a.Env)

	c.setReadiness(a)
	if a.Check != nil {
		t.ignore("check", "the check does not run, so task statuses do not report its result")
	}
	c.addToPod()
}

// translatePod builds the containers of a Marathon pod.
func (t *translation) translatePod(p *core.Pod, g *offers.TaskGroup) {
	t.secrets = p.Secrets
	t.executor = &g.Executor
	t.setHostNamespaces(p.HostNetworking(), g.Executor.Container)

	for i := range g.Tasks {
		t.fieldPrefix = "containers." + g.Tasks[i].Name + "."
		c := t.newContainer(g.Tasks[i].Name, podFields, &g.Tasks[i])
		def := &p.Containers[i]
		if def.Image != nil && def.Image.Kind == "APPC" {
			t.reject("image.kind", rejectionf("Kubernetes cannot run APPC images").withRemedy("use a Docker image"))
		}

		for _, m := range def.VolumeMounts {
			for _, v := range p.Volumes {
				if v.Name == m.Name && v.Secret != nil {
					c.mountSecret(*v.Secret, m.MountPath)
				}
			}
		}
		c.setSecretEnv(p.Environment)
		c.setSecretEnv(def.Environment)

		c.addToPod()
	}
	t.fieldPrefix = ""
}

// newContainer translates a task to a container. The caller adds the settings that are in the definition but not in the
// task, such as secrets.
func (t *translation) newContainer(name string, names fieldNames, task *offers.TaskInfo) *containerBuilder {
	c := &containerBuilder{translation: t, fields: names, task: task, env: make(map[string]corev1.EnvVar)}
	c.Name = name

	// The termination message is stored and published in events, so it must not quote a log that may contain a secret.
	if len(t.secrets) == 0 {
		c.TerminationMessagePolicy = corev1.TerminationMessageFallbackToLogsOnError
	}

	c.setCommand()
	c.setEnv()
	c.setPorts()
	c.setResources()
	c.setVolumes()
	c.setProbes()

	info := task.Container
	if info == nil {
		info = &offers.ContainerInfo{}
	}
	c.TTY = info.TTY
	if d := info.DockerInfo; d != nil {
		c.setImage(d.Image, d.ForcePullImage)
		c.setDocker(d)
	} else {
		c.setMesosContainer(info)
	}
	return c
}

// addToPod adds the container to the pod, together with the init container that fetches its artifacts.
func (c *containerBuilder) addToPod() {
	for _, name := range slices.Sorted(maps.Keys(c.env)) {
		c.Env = append(c.Env, c.env[name])
	}
	c.setFetch()
	c.pod.Spec.Containers = append(c.pod.Spec.Containers, c.Container)
}

// setImage sets the image and the pull policy. A container without its own image uses the default image, with the
// sandbox as its working directory.
func (c *containerBuilder) setImage(name string, force bool) {
	if name == "" {
		c.WorkingDir = SandboxDir
		name = c.DefaultImage
		if name == "" {
			c.reject(c.fields.image, rejectionf("an image is required on Kubernetes").
				withRemedy("specify one or set --kubernetes_default_image"))
			return
		}
		if len(c.Command) == 0 {
			c.reject("exec", rejectionf("a container without an image needs a command"))
		}
	}

	c.ImagePullPolicy = corev1.PullIfNotPresent
	if force {
		c.ImagePullPolicy = corev1.PullAlways
	}

	// the name has the form USER:PASSWORD@REGISTRY/NAME
	if _, rest, _ := strings.Cut(name, "@"); strings.Contains(rest, "/") {
		c.reject(c.fields.image, rejectionf("an image name cannot contain credentials").
			withRemedy("use --kubernetes_image_pull_secrets"))
		return
	}
	full, err := reference.ParseNormalizedNamed(name)
	if err != nil {
		c.reject(c.fields.image, rejectionf("%q is not a valid image name: %v", name, err))
		return
	}
	c.Image = full.String()
}

// setCommand sets the command. A task's command replaces the image's entrypoint. If the task has only arguments, they
// are passed to the entrypoint.
func (c *containerBuilder) setCommand() {
	cmd := c.task.Command
	switch {
	case cmd.Shell:
		c.Command = shellCommand(*cmd.Value)
	case cmd.Value != nil:
		c.Command = escapeAllVars(cmd.Arguments)
	default:
		c.Args = escapeAllVars(cmd.Arguments)
	}
}

func shellCommand(command string) []string { return []string{"/bin/sh", "-c", escapeVars(command)} }

// escapeVars escapes a string so that Kubernetes does not expand $(VAR) references in it.
func escapeVars(s string) string { return strings.ReplaceAll(s, "$", "$$") }

func escapeAllVars(list []string) []string {
	out := make([]string, len(list))
	for i := range list {
		out[i] = escapeVars(list[i])
	}
	return out
}

// setEnv sets the variables that a Mesos agent would provide. It then sets the task's own variables, which take
// precedence.
func (c *containerBuilder) setEnv() {
	agentVariables := map[string]string{
		"MESOS_SANDBOX":         SandboxDir,
		"MESOS_DIRECTORY":       SandboxDir,
		"MESOS_SLAVE_ID":        c.task.AgentID,
		"MESOS_FRAMEWORK_ID":    c.framework,
		"MESOS_EXECUTOR_ID":     c.task.TaskID,
		"MESOS_ALLOCATION_ROLE": c.role,
	}
	for name, value := range agentVariables {
		c.setVariable(name, value)
	}

	for _, name := range []string{"MESOS_CONTAINER_IP", "LIBPROCESS_IP"} {
		c.env[name] = corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{
			FieldRef: &corev1.ObjectFieldSelector{FieldPath: "status.podIP"}}}
	}

	for _, v := range c.task.Command.Env {
		c.addDefinedVariable(c.fields.env, literalVariable(v.Name, v.Value))
	}
}

// setVariable sets a variable whose name is a constant. Names from the definition need addDefinedVariable.
func (c *containerBuilder) setVariable(name, value string) {
	c.env[name] = literalVariable(name, value)
}

// setPorts declares the container's ports, so that the Kubernetes scheduler and Services can use them.
func (c *containerBuilder) setPorts() {
	for _, p := range c.task.Ports {
		n := c.portCount
		c.portCount++
		if p.Container == 0 {
			continue
		}

		seen := make(map[corev1.Protocol]bool)
		for _, name := range p.Protocols {
			if protocol := ProtocolOf(name); !seen[protocol] {
				seen[protocol] = true
				c.Ports = append(c.Ports, corev1.ContainerPort{
					Name:          PortName(n, protocol),
					Protocol:      protocol,
					ContainerPort: int32(p.Container),
					HostPort:      int32(p.Host),
				})
			}
		}
	}
}

// ProtocolOf converts a protocol name. The endpoints of Marathon pods may have arbitrary protocol names for service
// discovery. Unknown names are treated as TCP.
func ProtocolOf(name string) corev1.Protocol {
	if p := corev1.Protocol(strings.ToUpper(name)); p == corev1.ProtocolUDP || p == corev1.ProtocolSCTP {
		return p
	}
	return corev1.ProtocolTCP
}

// PortName returns the indexed name of the definition's port at index n. Indexes start at 0, as in the variable PORT0. Services
// refer to the port by this name.
func PortName(n int, p corev1.Protocol) string { return "port" + strconv.Itoa(n) + protocolSuffix(p) }

func protocolSuffix(p corev1.Protocol) string {
	if p == corev1.ProtocolTCP {
		return ""
	}
	return "-" + strings.ToLower(string(p))
}
