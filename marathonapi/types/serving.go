package types

import "stadion/core"

// Serving is the leader's decision about the traffic of an app or pod. It is returned only with embed=serving.
type Serving struct {
	// RouteApp or RoutePod is the definition that governs the routes of all instances. Both are omitted if that is the
	// current definition.
	RouteApp *core.App `json:"routeApp,omitempty"`
	RoutePod *core.Pod `json:"routePod,omitempty"`
	// StableVersion is set while the current definition waits for promotion.
	StableVersion core.Timestamp `json:"stableVersion,omitzero"`
	// CanaryWeight is the percentage of the traffic for the canaries. Without it, they are treated like other instances.
	CanaryWeight *int `json:"canaryWeight,omitempty"`
	// IsNew is set until a version of the app or pod has worked. Its routes then take no requests from other apps.
	IsNew bool `json:"new,omitempty"`
	// MayBeNewUntil is the time before which a failure of the first version sets IsNew again.
	MayBeNewUntil core.Timestamp `json:"mayBeNewUntil,omitzero"`
	// Predecessor is set during a release that renames an app or pod. The two share the requests for their common routes.
	Predecessor core.PathID `json:"predecessor,omitempty"`
	// Instances lists the launched instances, sorted by ID.
	Instances []ServingInstance `json:"instances,omitempty"`
}

// ServingInstance is the leader's decision about the traffic of one instance.
type ServingInstance struct {
	ID           core.InstanceID   `json:"id"`
	Availability core.Availability `json:"availability"`
	Canary       bool              `json:"canary,omitempty"`
	Withheld     bool              `json:"withheld,omitempty"` // it is unpromoted and has the weight 0, so it must not serve
}
