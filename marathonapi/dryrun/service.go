package dryrun

import (
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/marathonapi/admission"
	"stadion/marathonapi/checks"
	"stadion/marathonapi/status"
	"stadion/marathonapi/status/agents"
	"stadion/offers"
)

// Service predicts the effects of one request.
type Service struct {
	Admission  *admission.Service
	Agents     *agents.Service
	Reader     *status.Reader
	RouteUsers *SpecIndex             // finds the apps and pods by their declared routes and VIPs
	Facts      func() *checks.Cluster // collects the facts for the checks of definitions
	Now        func() time.Time
	Log        *zap.Logger

	Offers          *offers.Config
	Plan            deployments.Flags
	Scheduler       *machine.Config // the scheduler's other settings; if it is nil, they have their defaults
	OrphanRetention time.Duration

	Path                       string // of the request, for the log
	EmbedsPlan, EmbedsWarnings bool
	// OtherEffects holds sentences about the effects that the request has beyond its change of the tree.
	OtherEffects []string
	// DescribedJobs lists the jobs that OtherEffects describes.
	DescribedJobs []core.JobKey
	// ReleaseMembers holds the keys of the request's jobs and the names of its deletions, whose fate its caller describes.
	ReleaseMembers map[string]bool
	// ReserveMemory returns an error if the request may not use that many more bytes.
	ReserveMemory func(bytes int) error
}

// maxNamedSpecs is the number of apps, pods or jobs that one sentence names.
const maxNamedSpecs = 10
