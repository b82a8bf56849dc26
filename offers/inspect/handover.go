package inspect

import (
	"encoding/json"

	"stadion/core"
)

// HandoverLister is implemented by an Engine that can hand apps and jobs over to the cluster's own controllers. It is
// safe for concurrent use.
type HandoverLister interface {
	// Handovers returns the running and completed handovers, ordered by ID. It does not block, and it returns an error
	// until they have been read from the cluster. The caller must not modify the result.
	Handovers() ([]Handover, error)
}

// HandoverRecord describes an app, pod or job that leaves Stadion. It is stored in the cluster and not in etcd, so that
// a rollback or a restored backup cannot undo it.
type HandoverRecord struct {
	ID  core.PathID `json:"id"`            // for a job, its path below /jobs
	Job core.JobKey `json:"job,omitempty"` // empty for an app or pod
	// StopsFirst is set if Stadion's pods must not run while the handover is in progress.
	StopsFirst bool     `json:"stopsFirst,omitempty"`
	Service    string   `json:"service,omitempty"`  // name of the exported Service, if there is one
	Claims     []string `json:"claims,omitempty"`   // names of the claims that the exported workloads mount
	DNSRules   string   `json:"dnsRules,omitempty"` // the CoreDNS directives for the app's names
	// Calls lists the names and ports, as NAME:PORT, that the definition mentions. Later handovers keep these ports open.
	Calls []string `json:"calls,omitempty"`
	// Routing holds the ports and labels that the gateways need after the definition has been deleted.
	Routing json.RawMessage `json:"routing,omitempty"`
}

// Handover is the current state of a handover.
type Handover struct {
	HandoverRecord
	IsComplete bool `json:"complete"`
	// Forwarder is the name of the Service that marks the handover. Deleting it after the handover frees the ID.
	Forwarder string `json:"forwarder"`
	// ClusterIPs is empty unless the gateways must send the app's traffic to Kubernetes. Pods then connect to Ports at
	// these addresses, and all other clients connect to NodePorts at any node. Both lists are indexed like the ports of
	// the definition.
	ClusterIPs []string `json:"clusterIPs,omitempty"`
	Ports      []int    `json:"ports,omitempty"`
	NodePorts  []int    `json:"nodePorts,omitempty"`
}
