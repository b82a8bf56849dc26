package translate

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"stadion/offers"
)

// minFetchMemoryMiB is the minimum memory limit of the fetcher, in MiB.
const minFetchMemoryMiB = 128

// registryCredentials matches the paths of the files that Mesos uses to log in to registries.
var registryCredentials = regexp.MustCompile(`/(docker\.tar\.gz|\.dockercfg|\.docker/config\.json)(\?.*)?$`)

// artifact is the input of `stadion fetch`. Its JSON form is that of a Mesos URI.
type artifact struct {
	Value      string `json:"value"`
	Executable bool   `json:"executable"`
	Extract    bool   `json:"extract"`
	OutputFile string `json:"output_file,omitempty"`
}

// setFetch adds an init container that downloads the task's artifacts into its sandbox.
func (c *containerBuilder) setFetch() {
	var list []artifact
	for _, u := range c.task.Command.URIs {
		scheme, rest, remote := strings.Cut(strings.TrimSpace(u.Value), "://")
		scheme = strings.ToLower(scheme)
		switch {
		case registryCredentials.MatchString(u.Value):
			c.requirePullSecret(c.fields.fetch, u.Value)
		case !remote || scheme == "file":
			c.reject(c.fields.fetch, rejectionf("%s is a local file", u.Value).
				withRemedy("serve it over HTTP or add it to the image"))
		case scheme != "http" && scheme != "https":
			c.reject(c.fields.fetch, rejectionf("%s has an unsupported URL scheme", u.Value).
				withRemedy("serve it over HTTP or HTTPS"))
		default:
			list = append(list, artifact{scheme + "://" + rest, u.Executable, u.Extract, u.OutputFile})
		}
	}

	if len(list) == 0 {
		return
	}
	if c.HelperImage == "" {
		c.reject(c.fields.fetch, rejectionf("fetching artifacts requires the Stadion image").
			withRemedy("set --kubernetes_image"))
		return
	}

	data, err := json.Marshal(list)
	if err != nil {
		c.reject(c.fields.fetch, err)
		return
	}
	c.pod.Spec.InitContainers = append(c.pod.Spec.InitContainers, c.fetcher(string(data)))
}

// fetcher returns the init container that fetches the artifacts, using Stadion's own image. It requests the same
// resources as the task's container. This does not increase the pod's total, because the two containers never run at
// the same time. The fetcher runs as the user that would own the files on Mesos. If that user is unknown, it runs as
// the user of the task's container.
func (c *containerBuilder) fetcher(artifacts string) corev1.Container {
	f := corev1.Container{
		Name:                     fmt.Sprintf("stadion-fetch-%d", len(c.pod.Spec.InitContainers)),
		Image:                    c.HelperImage,
		ImagePullPolicy:          corev1.PullIfNotPresent,
		Args:                     []string{"fetch", SandboxDir, escapeVars(artifacts)},
		Resources:                *c.Resources.DeepCopy(),
		VolumeMounts:             []corev1.VolumeMount{{Name: c.addEmptyDir("sandbox", c.Name), MountPath: SandboxDir}},
		TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
	}

	delete(f.Resources.Requests, corev1.ResourceName(c.GPUResource))
	delete(f.Resources.Limits, corev1.ResourceName(c.GPUResource))
	if limit, ok := f.Resources.Limits[corev1.ResourceMemory]; ok && limit.Value() < minFetchMemoryMiB*mebibyte {
		f.Resources.Limits[corev1.ResourceMemory] = *resource.NewQuantity(minFetchMemoryMiB*mebibyte, resource.BinarySI)
	}

	if c.keepFileModes {
		f.Env = []corev1.EnvVar{{Name: "STADION_FETCH_KEEP_MODES", Value: "true"}}
	}
	if c.fileOwner != nil {
		f.SecurityContext = &corev1.SecurityContext{RunAsUser: &c.fileOwner.user, RunAsGroup: c.fileOwner.group}
	} else if s := c.SecurityContext; s != nil && s.RunAsUser != nil {
		f.SecurityContext = &corev1.SecurityContext{RunAsUser: s.RunAsUser, RunAsGroup: s.RunAsGroup}
	}
	return f
}

// requirePullSecret rejects registry credentials in a definition unless image pull secrets are configured. The kubelet
// cannot use credentials from a definition, and only the operator can configure pull secrets.
func (c *containerBuilder) requirePullSecret(field, source string) {
	hasPatchSecrets := c.patch != nil && c.patch.hasPullSecrets
	if len(c.ImagePullSecrets) == 0 && !hasPatchSecrets {
		c.reject(field, rejectionf("%s holds registry credentials", source).
			withRemedy("store them in a Secret and add its name to --kubernetes_image_pull_secrets"))
		return
	}
	c.warnAs(offers.UnusedRegistryLogin, field, "the registry credentials in the definition are not used; "+
		"the Secrets of --kubernetes_image_pull_secrets must grant access to the image")
}
