package core

import (
	"time"

	"stadion/core/lazyregexp"
)

// Labels that control how an app or pod is represented on Kubernetes.
const (
	// LabelService sets the name of the Service. It may also be ServiceHeadless or ServiceNone.
	LabelService = "STADION_SERVICE"
	// LabelPriorityClass is the name of the pods' PriorityClass.
	LabelPriorityClass = "STADION_PRIORITY_CLASS"
)

// Values of LabelService that select a kind of Service instead of a name.
const (
	ServiceHeadless = "headless"
	ServiceNone     = "none"
)

var serviceNamePattern = lazyregexp.New(`^[a-z]([-a-z0-9]{0,61}[a-z0-9])?$`)

// IsServiceName reports whether Kubernetes accepts name for a Service (an RFC 1035 label).
func IsServiceName(name string) bool { return serviceNamePattern.MatchString(name) }

// RequestedServiceName returns the Service name that a definition requests with LabelService, or "" if it requests
// none. An invalid name is ignored. An imported definition can contain one.
func RequestedServiceName(spec RunSpec) string {
	name := spec.SpecLabels()[LabelService]
	selectsKind := name == ServiceHeadless || name == ServiceNone
	if name == "" || selectsKind || !IsServiceName(name) {
		return ""
	}
	return name
}

// WantsService reports whether a spec needs a Service.
func WantsService(spec RunSpec) bool { return spec.SpecLabels()[LabelService] != ServiceNone }

// PreStopDelay returns the whole seconds for which a Kubernetes pod keeps running after its deletion, so that proxies can stop
// sending it traffic first. Behind a Service, that is serviceDelay. LabelKillDelay overrides it, and needs no Service.
func PreStopDelay(spec RunSpec, serviceDelay time.Duration) time.Duration {
	if len(HostPorts(spec)) == 0 {
		return 0
	}

	if delay, hasLabel := ParseKillDelay(spec.SpecLabels()[LabelKillDelay]); hasLabel {
		return delay
	}
	if WantsService(spec) {
		return serviceDelay.Truncate(time.Second)
	}
	return 0
}
