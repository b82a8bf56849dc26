package types

import "stadion/core"

// GatewaysPath is the path at which gateways report to the leader and at which clients list them.
const GatewaysPath = "/v2/gateways"

// AgentPath begins every path that the gateway of a Mesos agent may use.
const AgentPath = "/v2/agent-feed"

// GatewayState summarizes whether a gateway follows the leader and reaches its tasks.
type GatewayState string

// The states of a gateway.
const (
	GatewayCurrent GatewayState = "current" // the gateway follows the leader
	// GatewayCatchingUp is a short and normal state, for example after a failover.
	GatewayCatchingUp  GatewayState = "catching up"
	GatewayStale       GatewayState = "stale"       // the gateway reports to the leader, but its routes are outdated
	GatewayUnreachable GatewayState = "unreachable" // the gateway has stopped reporting to the leader
	GatewayCutOff      GatewayState = "cut off"     // the gateway reaches no task, although other machines do
)

// Gateway is a gateway that the leader knows.
type Gateway struct {
	ID      string       `json:"id"` // HOST:PORT or HOST:ADDRESS:PORT, from the gateway's first listener
	Version string       `json:"version"`
	User    string       `json:"user,omitempty"`  // the user as which the gateway is authenticated
	Agent   string       `json:"agent,omitempty"` // the host of the Mesos agent, for the gateway of an agent
	State   GatewayState `json:"state"`
	// ServesAll is set if the gateway also routes the apps that have no group.
	ServesAll bool `json:"servesAll,omitempty"`
	// LagSeconds is the time since the gateway's routes were last known to be current. It is 0 for a current gateway.
	LagSeconds int `json:"lagSeconds"`
	// Problem names the problem and its remedy in full sentences. It is empty if the gateway needs no attention.
	Problem string `json:"problem,omitempty"`
}

// GatewayList is the response of GET /v2/gateways.
type GatewayList struct {
	Gateways []Gateway `json:"gateways"` // sorted by ID
}

// MaxDrainingInstances limits GatewayReport.Draining. The kills of further instances do not wait for requests.
const MaxDrainingInstances = 2000

// GatewayReport is the body of POST /v2/gateways, which a gateway sends every few seconds.
type GatewayReport struct {
	ID      string `json:"id"`
	Version string `json:"version"`
	// ServesAll is set if the gateway also routes the apps that have no labels for it.
	ServesAll bool `json:"servesAll,omitempty"`
	// IsPod is set if the gateway runs in a Kubernetes pod, whose replacement has another ID.
	IsPod bool `json:"pod,omitempty"`
	// Services is null until the gateway has opened its ports.
	Services *GatewayServices `json:"services,omitempty"`
	// ExpiringCertificate is the first to expire among the certificates for which IsCertificateExpiring holds, or null.
	ExpiringCertificate *GatewayCertificate `json:"expiringCertificate,omitempty"`
	// Certificates lists the MaxReportedCertificates that expire first. It is null for a gateway of an earlier version.
	Certificates []GatewayCertificate `json:"certificates,omitzero"`
	// Problems lists the problems that need an operator. It has at most MaxGatewayProblems entries.
	Problems []GatewayProblem `json:"problems,omitempty"`
	// StartedAt is the start of the gateway's process. It distinguishes processes that use the same ID.
	StartedAt core.Timestamp `json:"startedAt,omitzero"`
	// Applied is the ID of the last event that the gateway's routes reflect. It is empty until the apps have been read.
	Applied string `json:"applied,omitempty"`
	// Draining lists the instances that have left the routes and are still serving HTTP requests.
	Draining []core.InstanceID `json:"draining,omitempty"`
	// Error is the reason why the routes may be outdated, and ErrorSeconds is how long they have been so.
	Error        string `json:"error,omitempty"`
	ErrorSeconds int    `json:"errorSeconds,omitempty"`
	// URLs holds the URLs of each app. If it is null, the URLs of the previous report still apply.
	URLs map[core.PathID][]string `json:"urls,omitzero"`
	// Traffic holds the requests of each app since the previous report that had this field. Not every report has it.
	Traffic map[core.PathID][]VersionTraffic `json:"traffic,omitzero"`
	Reach   GatewayReach                     `json:"reach,omitzero"`
	// Responses holds the responses since the previous report, for the apps in GatewayReceipt.Releasing.
	Responses map[core.PathID][]core.InstanceResponses `json:"responses,omitempty"`
	// HasLostResponses is set if the gateway has dropped responses since the last report that the leader has confirmed.
	HasLostResponses bool `json:"lostResponses,omitempty"`
	// SampledAt increases with each report of a gateway. The leader ignores the responses in a report that it has already seen.
	SampledAt core.Timestamp `json:"sampledAt,omitzero"`
}

// MaxReportedInstances limits the entries in GatewayReport.Responses and in GatewayReceipt.Releasing.
const MaxReportedInstances = 2000

// MaxReportedTargets limits GatewayReach.Failed.
const MaxReportedTargets = 64

// GatewayReach is the result of a gateway's latest attempt to connect to its tasks. It is empty if there are no tasks.
type GatewayReach struct {
	Reached string          `json:"reached,omitempty"` // the IP address and port of a target that has accepted a connection
	Failed  []GatewayTarget `json:"failed,omitempty"`  // a sample of the targets, if none has accepted a connection
	// IsCutOff is set from a receipt with IsReachedElsewhere until the gateway reaches a task again.
	IsCutOff bool `json:"cutOff,omitempty"`
}

// GatewayTarget is an address at which a gateway expects an instance.
type GatewayTarget struct {
	Instance core.InstanceID `json:"instance"`
	Address  string          `json:"address"` // IP address and port
}

// GatewayReceipt is the response of POST /v2/gateways.
type GatewayReceipt struct {
	// Expected is an event ID that the gateway's event stream must have reached. It also identifies the leader's term.
	Expected string `json:"expected"`
	// Rejection explains why the gateway was not registered. It is empty if deployments wait for the gateway.
	Rejection string `json:"rejection,omitempty"`
	IsLate    bool   `json:"late,omitempty"`      // kills have stopped waiting for the gateway, and it has not caught up since
	NeedsURLs bool   `json:"needsUrls,omitempty"` // the leader does not have the gateway's URLs
	Gateways  int    `json:"gateways,omitempty"`  // number of registered gateways; 0 after a rejection
	// AreAllLate is set if every gateway is late, or every gateway of one of this gateway's groups. Releases then
	// wait for them nevertheless.
	AreAllLate bool `json:"allLate,omitempty"`
	// IsReachedElsewhere is set if the leader or another gateway reaches one of the targets in GatewayReach.Failed.
	IsReachedElsewhere bool `json:"reachedElsewhere,omitempty"`
	// Releasing lists the apps and pods that have a release. While there are any, the gateway reports more often.
	Releasing []core.PathID `json:"releasing,omitempty"`
}
