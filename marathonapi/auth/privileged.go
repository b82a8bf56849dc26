package auth

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/lazyregexp"
	"stadion/marathonapi/routing"
)

// requirements lists the parts of a definition that access resources outside its own containers.
type requirements struct {
	prefix     string      // path of the task within a workflow; empty otherwise
	privileged []string    // paths of the fields that need the permission Privileged
	references []reference // named secrets and volumes, which belong to a group
}

// reference is the use of a secret or volume by name.
type reference struct {
	field    string // path of the field
	name     string
	isVolume bool // false for a secret
}

func (r *requirements) needPrivileged(format string, args ...any) {
	r.privileged = append(r.privileged, r.prefix+fmt.Sprintf(format, args...))
}

// specRequirements returns the requirements of an app or pod.
func specRequirements(spec core.RunSpec) (r requirements) {
	switch s := spec.(type) {
	case *core.App:
		r.addApp(s)
	case *core.Pod:
		r.addPod(s)
	default:
		return r
	}
	r.privileged = append(r.privileged, routing.ForeignTargetFields(spec)...)
	return r
}

// jobRequirements returns the requirements of a job or workflow. The field paths in the result are those of an app
// definition. A step that refers to another job adds no requirements, because the user already needs permission to run
// that job.
func jobRequirements(j *core.Job) (r requirements) {
	if j.Task != nil {
		r.addApp(j.Task.App(j.Key.Path()))
	}
	if j.Workflow != nil {
		for _, step := range j.Workflow.Steps {
			if step.Task != nil {
				r.prefix = "/steps/" + step.ID
				r.addApp(step.Task.App(j.Key.Path()))
			}
		}
	}
	return r
}

func (r *requirements) addApp(a *core.App) {
	r.addLabels(a.Labels)
	r.addSecrets(a.Secrets)
	r.addArtifacts(a.Fetch, "/fetch")

	for i, n := range a.Networks { // Mesos passes the name to Docker, and the deprecated fields and jobs do not validate it.
		if n.Name != nil && !isUnprivilegedParameter(core.Parameter{Key: "network", Value: *n.Name}) {
			r.needPrivileged("/networks(%d)/name", i)
		}
	}

	c := a.Container
	if c == nil {
		return
	}
	r.addLinuxInfo(c.LinuxInfo, "/container/linuxInfo", true)
	for i, v := range c.Volumes {
		if v.HostPath != nil && !filepath.IsLocal(*v.HostPath) {
			r.needPrivileged("/container/volumes(%d)/hostPath", i)
		}
		if escapesDir(v.ContainerPath) {
			r.needPrivileged("/container/volumes(%d)/containerPath", i)
		}
		if v.External != nil {
			r.addExternalVolume(v.External, fmt.Sprintf("/container/volumes(%d)/external", i))
		}
	}

	if c.Docker == nil {
		return
	}
	if c.Docker.Privileged {
		r.needPrivileged("/container/docker/privileged")
	}
	if strings.HasPrefix(c.Docker.Image, "-") { // "docker run" would parse such an image name as an option.
		r.needPrivileged("/container/docker/image")
	}

	for i, p := range c.Docker.Parameters {
		path := fmt.Sprintf("/container/docker/parameters(%d)", i)
		source, _, named := strings.Cut(p.Value, ":")
		if p.Key == "volume" && named {
			r.addVolumeName(source, path)
		} else if !isUnprivilegedParameter(p) {
			r.needPrivileged("%s", path)
		}
	}
}

func (r *requirements) addPod(p *core.Pod) {
	r.addLabels(p.Labels)
	r.addSecrets(p.Secrets)
	r.addLinuxInfo(p.LinuxInfo, "/linuxInfo", true)
	for i, v := range p.Volumes {
		if v.Host != nil && !filepath.IsLocal(*v.Host) {
			r.needPrivileged("/volumes(%d)/host", i)
		}
	}

	for i := range p.Containers {
		path := fmt.Sprintf("/containers(%d)", i)
		r.addArtifacts(p.Containers[i].Artifacts, path+"/artifacts")
		r.addLinuxInfo(p.Containers[i].LinuxInfo, path+"/linuxInfo", false)
		for k, mount := range p.Containers[i].VolumeMounts {
			if escapesDir(mount.MountPath) {
				r.needPrivileged("%s/volumeMounts(%d)/mountPath", path, k)
			}
		}
	}
}

// escapesDir reports whether path uses ".." to escape its base directory on the agent, such as the sandbox or the root
// of an image.
func escapesDir(path string) bool { return !filepath.IsLocal("./" + path) }

// addLinuxInfo records the kernel settings that need privileges. parentIsHost indicates whether the IPC mode
// SHARE_PARENT would share the host's namespace. It is false for the containers of a pod, whose parent is the pod.
func (r *requirements) addLinuxInfo(info *core.LinuxInfo, path string, parentIsHost bool) {
	if info == nil {
		return
	}
	if info.Seccomp != nil && info.Seccomp.Unconfined {
		r.needPrivileged("%s/seccomp", path)
	}
	if parentIsHost && info.IPCInfo != nil && info.IPCInfo.Mode == "SHARE_PARENT" {
		r.needPrivileged("%s/ipcInfo", path)
	}
}

func (r *requirements) addLabels(labels map[string]string) {
	var keys []string
	for key, value := range labels {
		setsPriority := key == core.LabelPriorityClass && value != ""
		if setsPriority || isPrivilegedAnnotation(key) {
			keys = append(keys, key)
		}
	}

	slices.Sort(keys)
	for _, key := range keys {
		r.needPrivileged("/labels/%s", key)
	}
}

func (r *requirements) addSecrets(secrets map[string]core.Secret) {
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		r.references = append(r.references,
			reference{field: r.prefix + "/secrets/" + name + "/source", name: secrets[name].Source})
	}
}

// registryCredentialsURI matches the URIs of the files that conventionally hold Docker registry credentials on Mesos agents.
var registryCredentialsURI = lazyregexp.New(`^[^?#]*/(docker\.tar\.gz|\.dockercfg|\.docker/config\.json)$`)

// addArtifacts records the artifacts that need privileges. An artifact needs them if the Mesos fetcher would copy it
// from the agent's file system, or if its destination is outside the sandbox.
func (r *requirements) addArtifacts(artifacts []core.Artifact, path string) {
	for i, a := range artifacts {
		scheme, _, hasScheme := strings.Cut(strings.TrimSpace(a.URI), "://")
		local := !hasScheme || strings.EqualFold(scheme, "file") || strings.Contains(scheme, "/")
		if local && !registryCredentialsURI.MatchString(a.URI) {
			r.needPrivileged("%s(%d)/uri", path, i)
		}
		if a.DestPath != nil && escapesDir(*a.DestPath) {
			r.needPrivileged("%s(%d)/destPath", path, i)
		}
	}
}

func (r *requirements) addExternalVolume(v *core.ExternalVolume, path string) {
	// The options of Docker's local volume driver can mount any host path.
	if v.Options.DVDI["dvdi/driver"] == "local" && len(v.Options.DVDI) > 1 {
		r.needPrivileged("%s/options", path)
	}

	if csi := v.Options.CSI; csi != nil {
		for _, secrets := range []map[string]string{csi.NodeStageSecret, csi.NodePublishSecret} {
			for _, name := range slices.Sorted(maps.Values(secrets)) {
				r.references = append(r.references, reference{field: r.prefix + path + "/options", name: name})
			}
		}
	}
	r.addVolumeName(v.Name, path+"/name")
}

// addVolumeName records the source of a volume. Docker treats a source that starts with "/" or "." as a host path, so
// such a source needs privileges. So does a source with options, such as "size=1,name=db", because only the volume driver
// knows which volume it selects.
func (r *requirements) addVolumeName(name, path string) {
	if strings.HasPrefix(name, "/") || strings.HasPrefix(name, ".") || strings.ContainsAny(name, "=,") {
		r.needPrivileged("%s", path)
		return
	}
	r.references = append(r.references, reference{field: r.prefix + path, name: name, isVolume: true})
}

// privilegedAnnotations lists the prefixes of pod annotations that make Kubernetes or a common add-on weaken isolation
// or grant credentials. They matter because the labels of a definition become pod annotations.
var privilegedAnnotations = []string{
	"container.apparmor.security.beta.kubernetes.io/", "container.seccomp.security.alpha.kubernetes.io/",
	"seccomp.security.alpha.kubernetes.io/", "io.kubernetes.cri-o.", "io.katacontainers.", "k8s.v1.cni.cncf.io/",
	"cni.projectcalico.org/", "iam.amazonaws.com/", "vault.hashicorp.com/", "sidecar.istio.io/userVolume",
	"sidecar.istio.io/proxyImage",
}

func isPrivilegedAnnotation(key string) bool {
	return slices.ContainsFunc(privilegedAnnotations,
		func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// unprivilegedParameters lists the options of "docker run" that are harmless with any value. This is an allowlist
// because Docker keeps adding options. The option "volume" is listed to allow anonymous volumes. Named volumes are
// checked separately in addApp.
var unprivilegedParameters = strings.Fields(`add-host blkio-weight cap-drop cpu-period cpu-quota cpu-shares cpus
	cpuset-cpus cpuset-mems device-read-bps device-read-iops device-write-bps device-write-iops dns dns-opt dns-option
	dns-search domainname entrypoint env expose group-add health-cmd health-interval health-retries
	health-start-interval health-start-period health-timeout hostname init interactive ip ip6 log-driver
	mac-address memory memory-reservation memory-swap memory-swappiness net-alias network-alias no-healthcheck
	pids-limit platform publish publish-all read-only restart rm shm-size stop-signal stop-timeout storage-opt sysctl
	tmpfs tty ulimit user volume volume-driver workdir`)

// isUnprivilegedParameter reports whether a Docker parameter keeps the container isolated from its host and from other
// containers.
func isUnprivilegedParameter(p core.Parameter) bool {
	switch p.Key {
	case "privileged", "oom-kill-disable":
		on, err := strconv.ParseBool(p.Value)
		return err == nil && !on
	case "pid", "ipc", "uts", "userns", "cgroupns":
		return slices.Contains([]string{"", "none", "private", "shareable"}, p.Value)
	case "net", "network":
		// Any definition may select host networking, but joining the network of another container needs privileges.
		return !strings.Contains(strings.ToLower(p.Value), "container:")
	case "security-opt":
		return slices.Contains([]string{"no-new-privileges", "no-new-privileges:true", "no-new-privileges=true"},
			p.Value)
	case "oom-score-adj":
		n, err := strconv.Atoi(p.Value)
		return err == nil && n >= 0
	case "mount":
		return strings.HasPrefix(p.Value, "type=tmpfs,") && strings.Count(strings.ToLower(p.Value), "type=") == 1
	case "log-opt":
		// The Docker daemon writes to the log address as root, so Unix sockets other than /dev/log need privileges.
		_, address, _ := strings.Cut(strings.ToLower(p.Value), "-address=")
		scheme, socket, _ := strings.Cut(address, ":")
		isUnixSocket := scheme == "unix" || scheme == "unixgram"
		return !isUnixSocket || socket == "///dev/log"
	case "label":
		return !isPrivilegedAnnotation(p.Value)
	}
	return slices.Contains(unprivilegedParameters, p.Key)
}
