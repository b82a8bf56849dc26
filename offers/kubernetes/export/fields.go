package export

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/offers/kubernetes/translate"
)

// exportedFields holds the paths of the fields that are exported, including all fields nested in them. Any other field
// that is set is reported as not exported, so a new field cannot be dropped silently. Some fields can be exported only
// in certain cases. reportConditionalFields or the translation reports the remaining cases.
var exportedFields = makeSet(
	// Apps and pods.
	"id labels secrets networks.mode",
	// Apps.
	"args cmd constraints cpus disk env gpus instances mem resourceLimits taskKillGracePeriodSeconds tty upgradeStrategy user",
	"fetch.uri fetch.extract fetch.executable fetch.destPath healthChecks",
	"container.type container.linuxInfo container.docker.image container.docker.forcePullImage",
	"container.docker.parameters container.docker.privileged",
	"container.portMappings.containerPort container.portMappings.name container.portMappings.protocol",
	"container.portMappings.servicePort portDefinitions.port portDefinitions.name portDefinitions.protocol",
	"container.volumes.containerPath container.volumes.hostPath container.volumes.mode container.volumes.secret",
	"container.volumes.content container.volumes.persistent.size container.volumes.external.name",
	"container.portMappings.labels portDefinitions.labels",
	// Pods.
	"containers.endpoints.labels",
	"environment linuxInfo scaling.instances scheduling.upgrade scheduling.placement.constraints",
	"volumes.name volumes.host volumes.secret volumes.content volumes.persistent.size",
	"containers.name containers.exec.command containers.resources containers.resourceLimits",
	"containers.linuxInfo.seccomp containers.linuxInfo.ipcInfo.shmSize",
	"containers.environment containers.user containers.healthCheck containers.volumeMounts containers.lifecycle containers.tty",
	"containers.image.id containers.image.forcePull containers.exec.overrideEntrypoint",
	"containers.endpoints.name containers.endpoints.containerPort containers.endpoints.protocol",
	"containers.artifacts.uri containers.artifacts.extract containers.artifacts.executable containers.artifacts.destPath",
)

// generatedFields holds the paths of the fields that the server fills in. These fields do not configure anything, so
// they are never reported as not exported.
var generatedFields = makeSet("version versionInfo residency scaling.kind")

// fieldAdvice maps the path of a field that is not exported to the advice that is printed with it.
var fieldAdvice = map[string]string{
	"acceptedResourceRoles": "use a node selector and tolerations",
	"dependencies":          "make the app wait for them at startup",
	"networks.name":         "all pods join the cluster's network",
	"readinessChecks":       "replace them with a readinessProbe",
	"requirePorts":          "the ports are not opened on the node; use the Service",
	"role":                  "use a namespace with a ResourceQuota",
	"unreachableStrategy":   "by default, Kubernetes replaces the pods of a lost node after 5 minutes",

	"container.docker.credential":     "the pods use the Secrets of --kubernetes_image_pull_secrets",
	"container.docker.pullConfig":     "the pods use the Secrets of --kubernetes_image_pull_secrets",
	"container.portMappings.hostPort": "the port is not opened on the node; use the Service",
	"containers.endpoints.hostPort":   "the port is not opened on the node; use the Service",
}

// implicitDefaults maps the path of a field to its default value. It covers the fields that have no default struct tag.
var implicitDefaults = map[string]string{
	"role":                  "*",
	"acceptedResourceRoles": "[*]",
	"scheduling.placement.acceptedResourceRoles": "[*]",
	"container.volumes.persistent.type":          "root",
	"volumes.persistent.type":                    "root",
}

func makeSet(lines ...string) map[string]bool {
	set := make(map[string]bool)
	for word := range strings.FieldsSeq(strings.Join(lines, " ")) {
		set[word] = true
	}
	return set
}

// jsonFieldPath returns the path of a struct's field in a definition, or "" if the field is not encoded by name.
func jsonFieldPath(parent string, field reflect.StructField) string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	if name == "" || name == "-" {
		return ""
	}
	return strings.TrimPrefix(parent+"."+name, ".")
}

// reportFields adds the fields of v to m.notExported if they are set and are not in exportedFields. The path argument
// is the path of v in the definition.
func (m *manifest) reportFields(path string, v reflect.Value) {
	v = reflect.Indirect(v)
	if v.Kind() == reflect.Slice {
		for n := range v.Len() {
			m.reportFields(path, v.Index(n))
		}
	}
	if v.Kind() != reflect.Struct {
		return
	}

	for field, value := range v.Fields() {
		p := jsonFieldPath(path, field)
		if p == "" || generatedFields[p] {
			continue
		}
		if exportedFields[p] || isDefault(p, field, value) {
			continue
		}

		switch {
		case hasExportedField(p):
			m.reportFields(p, value)
		case fieldAdvice[p] != "":
			m.reportNotExported("%s: %s", p, fieldAdvice[p])
		default:
			m.reportNotExported("%s", p)
		}
	}
}

// hasExportedField reports whether a field that is nested in path is exported.
func hasExportedField(path string) bool {
	for p := range exportedFields {
		if strings.HasPrefix(p, path+".") {
			return true
		}
	}
	return false
}

// isDefault reports whether a field has the value that it gets if a definition omits it. A host port of 0 counts as
// omitted.
func isDefault(path string, field reflect.StructField, v reflect.Value) bool {
	if v.Kind() == reflect.Pointer && !v.IsNil() && v.Elem().Kind() != reflect.Struct {
		v = v.Elem()
	}

	switch v.Kind() {
	case reflect.Struct:
		for f, value := range v.Fields() {
			if !isDefault(jsonFieldPath(path, f), f, value) {
				return false
			}
		}
		return true
	case reflect.Slice, reflect.Map:
		if v.Len() == 0 {
			return true
		}
	}

	text := fmt.Sprint(v.Interface())
	if v.CanFloat() {
		text = fmt.Sprint(v.Float())
	}
	if value, isDeclared := field.Tag.Lookup("default"); isDeclared {
		return text == value
	}
	return v.IsZero() || text == implicitDefaults[path]
}

// reportConditionalFields adds a field to m.notExported if the field is usually exported but its value in this spec has
// no equivalent in the pod template.
func (m *manifest) reportConditionalFields(t *corev1.PodTemplateSpec) {
	labels := m.spec.SpecLabels()
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		_, isCopied := t.Annotations[key]
		if key == core.LabelBoundTo {
			m.reportNotExported("labels.%s: the variables STADION_BOUND_* are not set, and the pods do not restart with %s; "+
				"connect to its Service instead", key, labels[key])
		} else if !isCopied && !slices.Contains(exportedLabels, key) {
			m.reportNotExported("labels.%s", key)
		}
	}

	if spec, isApp := m.spec.(*core.App); isApp {
		m.reportHealthChecks(spec, &t.Spec.Containers[0])
		if spec.User != nil && spec.Container != nil && spec.Container.Type == "DOCKER" {
			m.reportNotExported("user: the container runs as the image's default user, which matches Docker on Mesos")
		}
		for _, v := range spec.ExternalVolumes() {
			m.reportNotExported("data of the external volume %s: the pods mount the PersistentVolumeClaim of this name", v.External.Name)
		}
	}

	for _, v := range t.Spec.Volumes {
		if v.HostPath != nil {
			m.reportNotExported("contents of the host path %s: the nodes must provide them", v.HostPath.Path)
		}
	}
}

// exportedLabels lists the Stadion labels that the export converts to Kubernetes settings.
var exportedLabels = []string{core.LabelService, core.LabelPriorityClass, core.LabelKillDelay,
	translate.LabelKeepNode, core.LabelAutoscale}

// reportHealthChecks adds the health checks and check options that cannot be exported to m.notExported. Only one health
// check can be converted to the container's probes.
func (m *manifest) reportHealthChecks(a *core.App, ctr *corev1.Container) {
	probed := max(0, slices.IndexFunc(a.HealthChecks, func(h core.HealthCheck) bool { return !h.IsRunByServer() }))
	for n, h := range a.HealthChecks {
		switch {
		case n != probed:
			m.reportNotExported("healthChecks[%d]: a container has only one probe of each kind", n)
			continue
		case ctr.ReadinessProbe == nil:
			m.reportNotExported("healthChecks[%d]: the container does not declare the port that this check uses", n)
			continue
		case h.MaxConsecutiveFailures == 0 && ctr.LivenessProbe != nil:
			m.reportNotExported("healthChecks[%d].maxConsecutiveFailures: the liveness probe restarts a container after 1 failure", n)
		}

		if h.IgnoreHTTP1xx != nil && *h.IgnoreHTTP1xx {
			m.reportNotExported("healthChecks[%d].ignoreHttp1xx", n)
		}
		if h.IPProtocol == "IPv6" {
			m.reportNotExported("healthChecks[%d].ipProtocol: probes use the primary address of the pod", n)
		}
	}
}
