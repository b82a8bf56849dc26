package export

import (
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/offers/kubernetes"
	"stadion/offers/kubernetes/translate"
)

// Keys describes how definitions affect each other's manifests. Settings.Others may omit each definition that provides no key that an
// exported definition needs, unless it competes for the Service name of a remaining one. This holds only for ToYAML, and only
// without NamespacePerGroup. Every new use of Settings.Others needs a key here.
type Keys struct {
	Framework string // as in Settings
}

// The prefixes of the keys.
const (
	workloadKey = "workload " // the definition could have this name
	serviceKey  = "service "  // its Service could have this name
	dnsKey      = "dns "      // it has this DNS name
	callerKey   = "caller "   // it mentions this DNS name together with a port
)

// ProvidedByJob returns the keys of a job. It searches the stored tasks, which are much shorter than their form as an app.
func (k Keys) ProvidedByJob(job *core.Job) []string {
	return k.providedByAny(job.Key.Path(), []any{job.Task, job.Workflow})
}

// providedByAny returns the kinds of keys that jobs have too.
func (k Keys) providedByAny(id core.PathID, definition any) []string {
	keys := []string{workloadKey + translate.ReadableName(id)}
	for _, called := range findMentions(definition) {
		if called.port != 0 {
			keys = append(keys, k.forNames(callerKey, called.name)...)
		}
	}
	return keys
}

// Provided returns the keys of an app or pod.
func (k Keys) Provided(spec core.RunSpec) []string {
	return slices.Concat(k.providedByAny(spec.SpecID(), spec), k.ServiceRivals(spec), k.forNames(dnsKey, k.ownNames(spec)...))
}

// Needed returns the keys of the definitions that can affect the manifest of an app, a pod or a job's task.
// The ServiceRivals of an app or pod can affect it too.
func (k Keys) Needed(spec core.RunSpec) []string {
	own := k.ownNames(spec)
	keys := slices.Concat(k.forNames(dnsKey, own...), k.forNames(callerKey, own...))
	for _, called := range findMentions(spec) {
		keys = append(keys, k.forNames(dnsKey, called.name)...)
	}
	return append(keys, workloadKey+translate.ReadableName(spec.SpecID()))
}

// ServiceRivals returns the keys of the definitions that can affect the name of an app's Service.
func (Keys) ServiceRivals(spec core.RunSpec) []string {
	preferred, fallback := kubernetes.PossibleServiceNames(spec)
	return []string{serviceKey + preferred, serviceKey + fallback}
}

func (k Keys) ownNames(spec core.RunSpec) []string {
	m := &manifest{export: &export{Settings: Settings{Framework: k.Framework}}, spec: spec}
	return slices.Concat(m.taskNames(), m.vipNames())
}

// forNames returns the keys for some DNS names. A key omits the framework and the zone, because an app has its name in many zones.
func (k Keys) forNames(prefix string, names ...string) (keys []string) {
	separator := "." + discovery.FrameworkDomain(k.Framework) + "."
	for _, name := range names {
		host, _, _ := strings.Cut(name, separator)
		keys = append(keys, prefix+host)
	}
	return slices.Compact(keys)
}
