package incidents

import (
	"cmp"
	"net/http"
	"time"
)

// Row is an incident or a harmless situation.
//
// Each row begins with a healthy shop: the app "web" with three instances, which depends on the app "db" and has just had a good
// release. At the row's start, the Event happens, the Command runs, and the app begins to behave as the Fault says.
type Row struct {
	Name   string
	Story  string
	Source string // the post-mortem on which an incident is modeled; the numbers in the row are our own unless Story cites them

	// Cause is the true cause. It is empty for a harmless row.
	Cause Cause
	// Start is the time from the good release to the start. The default is 15 minutes.
	Start time.Duration
	// HarmedPercent is the share of the requests that the incident harms. It is 0 if the requests are not the evidence.
	HarmedPercent float64
	// Within is the time from the start after which nothing may be green. Limit extends it for a quiet site. It is 0 for an
	// incident that harms no visitor, but can mislead the operator.
	Within time.Duration

	Shop    Shop
	Usual   Behavior // of every instance, from the beginning
	Fault   Behavior
	Scope   Scope // the instances that have the Fault
	Event   Event
	Command Command
	// CommandDelay is the time from the start to the Command. A delayed command cannot be the cause.
	CommandDelay time.Duration
	Crowd        Crowd
	Later        Step // follows once the alert is due

	OnlyBusy bool // the row is not played with the other sites
	OnBinary bool // the row is also played on the binary
}

// Step is an Event or a Command.
type Step struct {
	Event   Event
	Command Command
}

// Cause is the kind of a row's true cause.
type Cause string

// The causes. Stadion can see all of them except Outside.
const (
	Outside     Cause = "something outside the cluster"
	Bug         Cause = "a bug that every version has"
	Instance    Cause = "one instance"
	Release     Cause = "the release"
	Dependency  Cause = "the suspended database"
	Secret      Cause = "the rotated secret"
	Memory      Cause = "the memory limit"
	Agent       Cause = "one agent"
	Certificate Cause = "the certificate"
	Gateways    Cause = "the gateways"
)

// Shop describes how a row's apps differ from the default.
type Shop struct {
	Apps      int  // the number of apps like "web"; the default is 1
	Instances int  // the default is 3
	IsNew     bool // the app does not exist before the start
	IsSpread  bool // each instance needs its own agent
	IsPinned  bool // the app can run only on one agent
	HasSecret bool
	// TLS says where the visitors' HTTPS connections end. If it is empty, they use HTTP.
	TLS TLS
}

// TLS is the place where HTTPS connections end.
type TLS string

// The values of TLS. The gateways have a certificate for the app only with AtGateway.
const (
	AtGateway      TLS = "gateway"
	AtLoadBalancer TLS = "load balancer"
)

// Scope selects the instances that have a fault.
type Scope string

// The values of Scope.
const (
	AllInstances Scope = ""
	OneInstance  Scope = "one instance" // its replacement is healthy
	OneAgent     Scope = "one agent"
	NewVersion   Scope = "new version"
)

// Event is something that happens to the cluster. An event about an agent hits one that runs the app.
type Event string

// The events.
const (
	AgentDies          Event = "an agent loses power"
	AgentIsCutOff      Event = "an agent loses its connection to Mesos, but keeps serving"
	AgentIgnoresKills  Event = "an agent stops killing tasks"
	LeaderFails        Event = "the leader fails, and a standby takes over"
	GatewaysDie        Event = "all gateways stop"
	KeyIsWrong         Event = "the certificate gets the wrong key, and the gateways restart"
	CertificateIsOther Event = "the certificate is replaced with one for another host"
	CertificateExpires Event = "the certificate expires"
)

// Command is a command line that an operator runs. APP, DB and SECRET stand for the row's objects, and "deploy -" reads a new version
// of the app. If the output suggests "stadion deployment wait", that command runs too.
type Command string

// Crowd describes how the visitors change at the start.
type Crowd struct {
	// Extra lists the requests of additional visitors, of which each is equally likely.
	Extra []Request
	// Factor is the rate of the additional visitors as a multiple of the usual rate, and PerSecond is added to it.
	Factor, PerSecond float64
	// IsAlwaysThere is set if the additional visitors have been there from the beginning.
	IsAlwaysThere bool
	// FadesIn is the time in which the usual visitors dwindle to none. With 0, they stay.
	FadesIn time.Duration
}

// Site is a level of traffic.
type Site struct {
	Name      string
	PerSecond float64 // the mean rate of the usual visitors, who arrive at random
}

// The sites. Busy has the lowest rate for which the time limits of the rows hold.
var (
	Quiet   = Site{"quiet", 0.2}
	Busy    = Site{"busy", 4}
	Crowded = Site{"crowded", 40}
)

const (
	// maxConvincingHarm is the highest result of convincingHarm.
	maxConvincingHarm = 20
	// alertDelay is the time from the limit to the message: the 5 minutes that the manual promises, and a minute for the delivery.
	alertDelay = 6 * time.Minute
)

// convincingHarm returns the number of harmed requests that no honest observer can attribute to chance or to one burst. An app that
// fails 1% of its requests fails 20 of 400 about once in 100 million tries. The higher shares are at least as unlikely with fewer errors.
func (r *Row) convincingHarm() int {
	switch {
	case !r.failsRequests(): // Slow, abandoned and rejected requests are harmless at much more than 1%.
		return maxConvincingHarm
	case r.HarmedPercent == 100:
		return 6
	case r.HarmedPercent >= 20 && r.Fault.For == 0:
		return 12
	}
	return maxConvincingHarm
}

// IsHarmless reports whether the row is not an incident.
func (r *Row) IsHarmless() bool { return r.Cause == "" }

// Limit returns the time from the start after which nothing may be green. A quiet site gets the mean time that its visitors need to
// provide convincing evidence, and a minute for chance, for slow requests to finish, and for the reports to arrive.
func (r *Row) Limit(site Site) time.Duration {
	if r.HarmedPercent == 0 || site.PerSecond >= Busy.PerSecond {
		return r.Within
	}

	seconds := float64(r.convincingHarm()) / (site.PerSecond * r.HarmedPercent / 100)
	return max(r.Within, time.Duration(seconds)*time.Second+time.Minute)
}

// AffectsCluster reports whether the row would disturb other rows in the same cluster.
func (r *Row) AffectsCluster() bool { return r.Event != "" || r.Later.Event != "" }

func (r *Row) start() time.Duration { return cmp.Or(r.Start, 15*time.Minute) }

func (r *Row) harmsVisitors() bool { return r.Within > 0 }

func (r *Row) crashes() bool { return r.Fault.CrashAfter > 0 }

// failsRequests reports whether running instances respond with errors.
func (r *Row) failsRequests() bool {
	return r.Fault.FailPercent > 0 && (r.Fault.Status == 0 || r.Fault.Status >= http.StatusInternalServerError)
}
