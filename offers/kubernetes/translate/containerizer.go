package translate

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"stadion/offers"
)

// This file reproduces the defaults of the Mesos containerizer, which runs every task that is not a DOCKER container.

// enterSandbox is a shell statement that changes to the sandbox directory unless the image has its own working
// directory. The check runs in the container, because the server does not read images.
const enterSandbox = `[ "$PWD" != / ] || { cd ` + SandboxDir + `; unset OLDPWD; }; `

// superviseShell is a shell script that runs its first argument as a shell command and exits with the command's status.
//
// The kubelet sends a stop signal only to the first process, whereas a Mesos executor sends SIGTERM to the whole
// process group. The script therefore forwards SIGTERM to the process group. Some images declare SIGINT or SIGQUIT as
// their stop signal. The script converts these signals to SIGTERM, because Mesos always sends SIGTERM.
//
// The command runs in the background, because a shell does not run traps while a foreground command is running.
const superviseShell = `trap 'trap "" TERM INT QUIT; stadion_stopping=1; kill -s TERM 0' TERM INT QUIT; exec 3<&0; ` +
	`(trap - INT QUIT; exec /bin/sh -c "$1" <&3 3<&-) & wait $! 2>/dev/null; set -- $?; ` +
	`[ -z "$stadion_stopping" ] || { wait $! 2>/dev/null; set -- $?; }; exit $1`

// setMesosContainer applies the settings of a task that the Mesos containerizer would run.
func (c *containerBuilder) setMesosContainer(info *offers.ContainerInfo) {
	image := cmp.Or(info.Image, &offers.Image{Cached: true})
	c.setImage(image.Name, !image.Cached)
	if credentials := image.PullConfigSecret + image.Principal; credentials != "" {
		c.requirePullSecret(c.fields.image, credentials)
	}

	// A process with PID 1 ignores SIGTERM unless it installs a handler. On Mesos, the command is never PID 1. Sharing
	// the process namespace ensures the same on Kubernetes.
	c.pod.Spec.ShareProcessNamespace = new(true)
	c.setMesosUser()
	c.setMesosCommand()
	c.setLinux(info.LinuxInfo)
}

// setMesosUser runs the container as the user that the definition names, or else as Options.DefaultUser. The image's
// user is ignored, as on Mesos. The default user is set in the pod's security context, so that any setting of a
// container overrides it.
func (c *containerBuilder) setMesosUser() {
	name, field := c.DefaultUser, "user (the default from --mesos_user)"
	if u := c.task.Command.User; u != nil && *u != "" {
		name, field = *u, "user"
	}
	if name == "" {
		return
	}

	a, err := c.lookupAgentAccount(name)
	if err != nil {
		c.reject(field, err)
		return
	}
	// the restricted mode replaces a default of root with its own default user
	if c.Restricted && a.user == 0 && field != "user" {
		return
	}

	if a.isAssumed {
		c.warn(field, "%s", a.assumption(name))
	}

	if field == "user" {
		s := ensureSecurity(c)
		s.RunAsUser, s.RunAsGroup = &a.user, a.group
	} else {
		s := ensurePodSecurity(c)
		s.RunAsUser, s.RunAsGroup = &a.user, a.group
	}
	c.keepFileModes = true

	// Mesos makes the task's user the owner of a persistent volume. Kubernetes can change only the group of a volume,
	// so use the user's group.
	if a.user != 0 && c.hasPersistentVolume() {
		s := ensurePodSecurity(c)
		s.FSGroup = cmp.Or(s.FSGroup, a.group)
		s.FSGroupChangePolicy = new(corev1.FSGroupChangeOnRootMismatch)
	}
}

// lookupAgentAccount resolves the name of an account on a Mesos agent. The container runtime cannot look up the
// account's group, because the account does not exist in the image. If the group is unknown, the group ID is therefore
// set to the user ID.
func (c *Options) lookupAgentAccount(name string) (account, error) {
	a, err := c.lookupAccount(name)
	a.group = cmp.Or(a.group, new(a.user))
	return a, err
}

// hasPersistentVolume reports whether the task or its Marathon pod has a persistent volume.
func (c *containerBuilder) hasPersistentVolume() bool {
	resources := c.task.Resources
	if c.executor != nil {
		resources = c.executor.Resources
	}
	return slices.ContainsFunc(resources, func(r offers.Resource) bool { return r.Disk != nil && r.Disk.PersistenceID != "" })
}

// setMesosCommand wraps a shell command, so that it has the same working directory and receives the same signals as on
// Mesos. Other commands are started directly, because their image may have no shell.
func (c *containerBuilder) setMesosCommand() {
	prefix := ""
	if c.WorkingDir == "" {
		prefix = enterSandbox
	}

	if cmd := c.task.Command; cmd.Shell {
		c.Command = append(shellCommand(prefix+superviseShell), "sh", escapeVars(*cmd.Value))
	} else if prefix != "" && c.usesSandbox() {
		c.warn(c.fields.image, "if the image has no WORKDIR, the command starts in / instead of the sandbox; "+
			"use a shell command or paths below $MESOS_SANDBOX")
	}

	if h := c.task.HealthCheck; h != nil && h.Type == "COMMAND" && h.Command.Shell {
		for _, probe := range []*corev1.Probe{c.StartupProbe, c.ReadinessProbe, c.LivenessProbe} {
			probe.Exec.Command = shellCommand(prefix + *h.Command.Value)
		}
	}
}

// usesSandbox reports whether the sandbox contains artifacts or volumes, which a command may address by a relative path.
func (c *containerBuilder) usesSandbox() bool {
	hasArtifacts := slices.ContainsFunc(c.task.Command.URIs, func(u offers.URI) bool { return !registryCredentials.MatchString(u.Value) })
	return hasArtifacts || slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool {
		return strings.HasPrefix(m.MountPath, SandboxDir+"/")
	})
}
