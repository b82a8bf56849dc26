package translate

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"stadion/core"
	"stadion/offers"
)

// addVolume adds a volume to the pod and returns the volume's name in the pod spec. If a volume of that kind and name
// was already added, it is reused.
func (t *translation) addVolume(kind, name string, source corev1.VolumeSource) string {
	key := kind + " " + name
	if t.volumes[key] == "" {
		t.volumes[key] = fmt.Sprintf("%s-%d", kind, len(t.volumes))
		t.pod.Spec.Volumes = append(t.pod.Spec.Volumes, corev1.Volume{Name: t.volumes[key], VolumeSource: source})
	}
	return t.volumes[key]
}

// addEmptyDir adds an emptyDir volume, which lives as long as the pod, and returns its name.
func (t *translation) addEmptyDir(kind, name string) string {
	return t.addVolume(kind, name, corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}})
}

func (t *translation) addClaim(name string) string {
	return t.addVolume("claim", name, corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{
		ClaimName: name}})
}

// mount mounts a volume, or its subPath, at target. A relative target is resolved against the sandbox.
func (c *containerBuilder) mount(volume, target, subPath string, readOnly bool) {
	if !path.IsAbs(target) {
		target = path.Join(SandboxDir, target)
	}
	c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{
		Name:      volume,
		MountPath: target,
		SubPath:   subPath,
		ReadOnly:  readOnly,
	})
}

// setVolumes adds the container's sandbox and all volumes of its task. Relative host paths come last, because they
// can refer to other volumes that are mounted in the sandbox.
func (c *containerBuilder) setVolumes() {
	c.mount(c.addEmptyDir("sandbox", c.Name), SandboxDir, "", false)
	for _, r := range c.task.Resources {
		if r.Disk != nil && r.Disk.PersistenceID != "" {
			c.mount(c.addClaim(ClaimName(r.Disk.PersistenceID)), r.Disk.ContainerPath, "", r.Disk.Mode == "RO")
		}
	}

	if c.task.Container == nil {
		return
	}

	var relative []offers.VolumeInfo
	for _, v := range c.task.Container.Volumes {
		readOnly := v.Mode == "RO"
		switch {
		case v.HostPath != nil && path.IsAbs(*v.HostPath):
			c.mountHostPath(*v.HostPath, v.ContainerPath, readOnly)
		case v.HostPath != nil:
			relative = append(relative, v)
		case v.Content != nil:
			c.mountConfigFile(*v.Content, v.ContainerPath)
		case v.DockerName != "":
			c.mountExternal(c.fields.volumes, v.DockerName, v.ContainerPath, readOnly)
		case v.CSI != nil:
			c.mountExternal(c.fields.volumes, v.CSI.VolumeID, v.ContainerPath, readOnly)
		case v.SandboxParent != "": // a volume that all containers of a pod share
			if id := persistenceID(c.executor.Resources, v.SandboxParent); id != "" {
				c.mount(c.addClaim(ClaimName(id)), v.ContainerPath, "", readOnly)
			} else {
				c.mount(c.addEmptyDir("shared", v.SandboxParent), v.ContainerPath, "", readOnly)
			}
		}
	}

	for _, v := range relative {
		if !filepath.IsLocal(*v.HostPath) {
			c.reject(c.fields.volumes, rejectionf("%s: host path %s is outside the sandbox", v.ContainerPath, *v.HostPath))
			continue
		}
		c.mountSandboxPath(path.Clean(*v.HostPath), v.ContainerPath, v.Mode == "RO")
	}
}

// mountSandboxPath mounts a relative host path. On Mesos, such a path is a recursive bind mount of a path in the
// sandbox. To get the same effect, mountSandboxPath mounts the source path from the volume that contains it, and also
// mounts all volumes beneath that path. Marathon's documented way to mount a persistent volume at an absolute path
// depends on this behavior.
func (c *containerBuilder) mountSandboxPath(source, target string, readOnly bool) {
	full := path.Join(SandboxDir, source)
	if !path.IsAbs(target) && path.Join(SandboxDir, target) == full && c.isMountPoint(full) {
		return // Kubernetes rejects a second mount at the same path
	}

	mounts := slices.Clone(c.VolumeMounts)
	outer := mounts[0] // the sandbox
	for _, m := range mounts {
		if _, ok := pathWithin(m.MountPath, full); ok && len(m.MountPath) > len(outer.MountPath) {
			outer = m
		}
	}
	below, _ := pathWithin(outer.MountPath, full)
	if first, rest, _ := strings.Cut(source, "/"); c.executor != nil && outer.MountPath == SandboxDir {
		// The path starts with the name of one of the pod's persistent volumes.
		if id := persistenceID(c.executor.Resources, first); id != "" {
			outer = corev1.VolumeMount{Name: c.addClaim(ClaimName(id))}
			below = rest
		}
	}

	c.mount(outer.Name, target, path.Join(outer.SubPath, below), readOnly || outer.ReadOnly)
	for _, m := range mounts {
		if inner, ok := pathWithin(full, m.MountPath); ok && inner != "" {
			c.mount(m.Name, path.Join(target, inner), m.SubPath, readOnly || m.ReadOnly)
		}
	}
}

func (c *containerBuilder) isMountPoint(target string) bool {
	return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == target })
}

// pathWithin reports whether the clean path p equals dir or is inside it. If so, it returns p relative to dir, or "" if
// they are equal.
func pathWithin(dir, p string) (below string, ok bool) {
	dir = path.Clean(dir)
	if p == dir {
		return "", true
	}
	return strings.CutPrefix(p, dir+"/")
}

// persistenceID returns the ID of the persistent volume at a container path, or "" if there is none.
func persistenceID(list []offers.Resource, containerPath string) string {
	i := slices.IndexFunc(list, func(r offers.Resource) bool {
		return r.Disk != nil && r.Disk.PersistenceID != "" && r.Disk.ContainerPath == containerPath
	})
	if i < 0 {
		return ""
	}
	return list[i].Disk.PersistenceID
}

// mountHostPath mounts a directory or file of the node. The source is an absolute path.
func (c *containerBuilder) mountHostPath(source, target string, readOnly bool) {
	source = path.Clean(source)
	c.mount(c.addVolume("host", source, corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: source}}),
		target, "", readOnly)
}

// mountConfigFile mounts a text as a read-only file. The text is an annotation, so that the pod is complete without another
// object. The driver and the export take it out again with MoveConfigFiles.
func (c *containerBuilder) mountConfigFile(content, target string) {
	name := annotationConfigFile + ShortHash(content)
	c.pod.Annotations[name] = content

	field := &corev1.ObjectFieldSelector{FieldPath: "metadata.annotations['" + name + "']"}
	source := &corev1.DownwardAPIVolumeSource{Items: []corev1.DownwardAPIVolumeFile{{Path: name, FieldRef: field}}}
	if offers.IsScript(content) {
		source.Items[0].Mode = new(int32(0o755))
	}
	c.mount(c.addVolume("file", name, corev1.VolumeSource{DownwardAPI: source}), target, name, true)
}

// ConfigFiles returns the configuration files in the annotations of a pod. Each key has a hash of its file.
func ConfigFiles(meta *metav1.ObjectMeta, spec *corev1.PodSpec) map[string]string {
	files := map[string]string{}
	for i := range spec.Volumes {
		if file := configFileOf(&spec.Volumes[i]); file != nil {
			files[file.Path] = meta.Annotations[file.Path]
		}
	}
	return files
}

// MoveConfigFiles removes the configuration files from the annotations of a pod. The function newSource returns the volume that
// provides a file instead, from an object with the result of ConfigFiles.
func MoveConfigFiles(meta *metav1.ObjectMeta, spec *corev1.PodSpec, newSource func([]corev1.KeyToPath) corev1.VolumeSource) {
	for i := range spec.Volumes {
		if file := configFileOf(&spec.Volumes[i]); file != nil {
			delete(meta.Annotations, file.Path)
			spec.Volumes[i].VolumeSource = newSource([]corev1.KeyToPath{{Key: file.Path, Path: file.Path, Mode: file.Mode}})
		}
	}
}

// configFileOf returns the configuration file of a volume, or nil for any other volume. Its path is the key of its annotation.
func configFileOf(v *corev1.Volume) *corev1.DownwardAPIVolumeFile {
	if v.DownwardAPI == nil || len(v.DownwardAPI.Items) != 1 || !strings.HasPrefix(v.DownwardAPI.Items[0].Path, annotationConfigFile) {
		return nil
	}
	return &v.DownwardAPI.Items[0]
}

// mountExternal mounts an external or named volume by mounting the claim of the same name. If the volume's name is not
// a valid claim name, mountExternal derives a valid name that ends in a hash. The hash ensures that volumes with
// similar names get different claims, and that the derived name cannot match a claim of another group.
func (c *containerBuilder) mountExternal(field, name, target string, readOnly bool) {
	claim := name
	if len(validation.IsDNS1123Subdomain(name)) > 0 {
		claim = ObjectName(core.PathID(core.DNSLabel(name)), "volume "+name)
		c.warn(field, "the volume %s refers to the PersistentVolumeClaim %s, because a claim cannot have its name", name, claim)
	}
	c.mount(c.addClaim(claim), target, "", readOnly)
}

// resolveSecret resolves a secret of the definition to a key of a Kubernetes Secret. If the source is invalid, it records a
// problem and returns nil.
func (t *translation) resolveSecret(name string) *corev1.SecretKeySelector {
	if provided := t.providedSecret(name); provided != nil {
		return provided
	}

	source := t.secrets[name].Source
	object, key := core.KubernetesSecret(source)
	if strings.HasPrefix(object, offers.AppSecretPrefix) {
		t.problems = append(t.problems, rejectionf("the Secret %s belongs to the server", object).
			withRemedy("use another Secret").at("secrets."+name+".source"))
		return nil
	}
	if len(validation.IsDNS1123Subdomain(object))+len(validation.IsConfigMapKey(key)) > 0 {
		t.problems = append(t.problems, rejectionf("%q does not refer to a Kubernetes Secret", source).
			withRemedy("use NAME/KEY or a path such as /shop/password").at("secrets."+name+".source"))
		return nil
	}
	return &corev1.SecretKeySelector{LocalObjectReference: corev1.LocalObjectReference{Name: object}, Key: key}
}

// setSecretEnv sets the variables that refer to secrets.
func (c *containerBuilder) setSecretEnv(env map[string]core.EnvValue) {
	for name, v := range env {
		if v.Secret == "" {
			continue
		}
		if s := c.resolveSecret(v.Secret); s != nil {
			c.addDefinedVariable(c.fields.env, corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{SecretKeyRef: s}})
		}
	}
}

// mountSecret mounts a secret as a file. If a secret provider is configured, the volume lists the key as required, so
// that the container does not start until the key exists. Otherwise, the kubelet would mount an empty directory in
// place of a missing key, for example while its cached copy of the Secret is outdated.
func (c *containerBuilder) mountSecret(name, target string) {
	s := c.resolveSecret(name)
	if s == nil {
		return
	}

	volume := s.Name
	source := &corev1.SecretVolumeSource{SecretName: s.Name}
	if c.Secrets != nil {
		volume = s.Name + "/" + s.Key
		source.Items = []corev1.KeyToPath{{Key: s.Key, Path: s.Key}}
	}
	c.mount(c.addVolume("secret", volume, corev1.VolumeSource{Secret: source}), target, s.Key, true)
}

// providedSecret returns a reference to the key that holds the named secret in the app's own Kubernetes Secret. It
// returns nil unless the server reads that secret from a provider.
func (t *translation) providedSecret(name string) *corev1.SecretKeySelector {
	if t.Secrets == nil {
		return nil
	}

	source, err := t.Secrets.Parse(t.secrets[name].Source)
	if err != nil || source.Provider == offers.ProviderKubernetes {
		return nil
	}
	return &corev1.SecretKeySelector{LocalObjectReference: corev1.LocalObjectReference{Name: AppSecretName(t.specID)},
		Key: ShortHash(source.String())}
}

// ClaimsOf returns the names of the claims that a pod mounts.
func ClaimsOf(o *corev1.Pod) (names []string) {
	for i := range o.Spec.Volumes {
		if claim := o.Spec.Volumes[i].PersistentVolumeClaim; claim != nil {
			names = append(names, claim.ClaimName)
		}
	}
	return names
}
