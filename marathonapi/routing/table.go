// Package routing computes the gateway's routing table from the apps and tasks that the API reports. It performs no
// I/O and does not read the clock. The DNS server, the proxy and the Traefik provider all serve this table.
package routing

import (
	"net/netip"
	"time"

	"stadion/core"
)

// Table maps names, hosts, paths and ports to targets. A Table and everything that it points to is immutable, so each
// change produces a new Table. The App and Backend values of unaffected apps are shared with the previous Table. A
// consumer can therefore detect changes by comparing pointers, or request them from ChangedBackends.
type Table struct {
	Cluster Cluster
	Apps    []*App // every app and pod, sorted by ID, including those that the proxy does not serve

	// Routes lists the HTTP routes of the shared ports in order of precedence. The first match handles a request.
	Routes []*Route
	// Redirects apply to every request on the shared ports that matches their host and path, regardless of which route
	// serves the request. They are sorted by host.
	Redirects []Match
	// Passwords lists the passwords of each app's routes in order of precedence, including those of other apps' labels.
	Passwords []Password
	// Passthroughs lists the hosts whose TLS connections are forwarded by SNI, in order of precedence.
	Passthroughs []*Route
	// Backends includes the backends to which nothing leads, such as those of suspended apps. It is sorted by app.
	Backends []*Backend
	// ByAppID maps the value of the X-Marathon-App-Id header to a position in Backends, so a change of tasks needs no new map.
	ByAppID      map[string]int
	ServicePorts []ServicePort // sorted by port, without conflicts
	VIPs         []*VIP        // sorted by name and port; VIPs without a name come last

	Problems []Problem // sorted by app

	layout *layout // nil unless a Builder has created the table
}

// Cluster describes the scheduler that the gateway follows.
type Cluster struct {
	Framework        string       // framework name, usually "marathon"
	LeaderAddrs      []netip.Addr // addresses of the leading server
	MesosLeaderAddrs []netip.Addr // addresses of the leading Mesos master; empty without Mesos
}

// App is an app or a Marathon pod with its running tasks.
type App struct {
	ID         core.PathID
	Tasks      []Task       // running tasks, sorted by ID
	ClusterIPs []netip.Addr // addresses of the app's Kubernetes Service; set only with --in_cluster
	// Members has an entry for each member, beginning with member 1. An entry points into Tasks, or is nil if the member is not running.
	Members []*Task
}

// Task is a running task and the addresses at which it can be reached.
type Task struct {
	ID      string
	AgentID string
	Host    string // the agent's name as the API reports it
	Version string // version of the definition that the task was launched with

	// Addrs holds the addresses that clients connect to. These are the container's addresses on a routable container
	// network, and the agent's addresses otherwise. Addrs is empty if the task is unroutable or its host has not been
	// resolved yet.
	Addrs          []netip.Addr
	AgentAddrs     []netip.Addr
	ContainerAddrs []netip.Addr
	Ports          []TaskPort

	Healthy bool // available and not withheld
	// Eligible means that the task may receive traffic. Healthy tasks are eligible. If the app has no healthy task, the
	// tasks that were healthy earlier are eligible instead.
	Eligible    bool
	Draining    bool // about to be killed, so the task receives no new traffic
	Unreachable bool // the engine cannot see the agent, although the task may still be running
	Withheld    bool // a canary with the weight 0, which must not be listed anywhere

	isCanary   bool
	routePorts []int // see Definition.matchPorts; nil if the task runs the definition that governs the routes
	instance   core.InstanceID
}

// TaskPort is one port of a task.
type TaskPort struct {
	Name     string
	TCP, UDP bool
	Port     uint16 // port at Task.Addrs; 0 if the port cannot be reached there
	HostPort uint16 // port at Task.AgentAddrs; 0 if the port is not published there
}

// Match selects requests by host and path.
type Match struct {
	Host       string // lowercase name, a wildcard such as "*.shop.example", or "" for any host
	Path       string // prefix of the path as the client sent it; "" for any path
	ExactPath  bool   // Path must match completely
	IgnoreCase bool   // Path is compared without regard to case
}

// Route sends the requests that it matches to a backend.
type Route struct {
	Match
	App    core.PathID // the app whose labels define the route; it differs from Backend.App if apps share the backend
	Scheme string      // SchemeHTTP or SchemeHTTPS if the route exists on only one of the shared ports; otherwise ""
	// StripPrefix is removed from the start of the path before the request is forwarded. It equals Backend.StripPrefix if
	// that is set.
	StripPrefix string
	// ForwardedPrefix is the value of the header X-Forwarded-Prefix, or "" if the route does not set that header.
	ForwardedPrefix string
	// IsLocal is set for a default host below localhost, which only the clients on the gateway's machine may use.
	IsLocal bool
	Backend *Backend
}

// The values of Route.Scheme.
const (
	SchemeHTTP  = "http"
	SchemeHTTPS = "https"
)

// Password protects a host and path of one app with Basic authentication.
type Password struct {
	Match
	App               core.PathID
	Realm, User, Hash string // Hash is in a crypt(3) format other than DES, or in bcrypt format
	Invalid           bool   // the label is malformed or unsupported, so every matching request is denied with 403
}

// Protocol is the protocol that the proxy speaks on a port.
type Protocol string

// The protocols of service ports and VIPs.
const (
	HTTP Protocol = "http"
	TCP  Protocol = "tcp"
	UDP  Protocol = "udp"
)

// ServicePort is a port on which the proxy listens for a single backend.
type ServicePort struct {
	Addr        netip.Addr // the zero value means all local addresses
	Port        uint16
	Protocol    Protocol
	AcceptProxy bool   // connections start with a PROXY protocol header
	CertFile    string // if set, the proxy terminates TLS with this certificate
	ALPN        string // the comma-separated protocols that a TCP port offers in the TLS handshake, by preference
	Backend     *Backend
}

// VIP is a virtual address and port that one or more apps share.
type VIP struct {
	Name string // DNS label before ".marathon.l4lb.thisdcos.directory"; "" for a VIP of the form ip:port
	// Addr is the IP address in the VIP's label, or the address that --vip_network assigns to Name. It is the zero
	// value if --vip_network is not set.
	Addr     netip.Addr
	Port     uint16
	Protocol Protocol // TCP or UDP
	Member   int      // the number of the only member of Apps[0] to which the VIP leads, or 0
	Apps     []*App
	Backend  *Backend
}

// Backend is a set of targets with the settings for sending traffic to them.
type Backend struct {
	// Name is unique and stays the same across tables. If marathon-lb has the same backend, Name equals its pxname.
	Name    string
	App     core.PathID // empty for the backend that handles reserved hosts without an app
	Targets []Target    // sorted by name
	// hasFixedTargets is set if a label determines the address or port of the targets.
	hasFixedTargets bool
	// IsOfMember is set for the VIP of one member. Peers call it before it listens and while it restarts, so their failures say nothing
	// about the app, its version or the gateway's network.
	IsOfMember bool
	// Canary splits the traffic between the old and new versions during a canary deployment. If it is nil, versions are
	// ignored when targets are chosen.
	Canary *Canary

	Balance       string // roundrobin, leastconn, source, uri, first, random or hdr
	BalanceHeader string // the header to hash if Balance is "hdr"
	Sticky        bool

	Scheme     string // http, https or h2c
	SkipVerify bool   // the certificate of an https target is not verified
	SendProxy  bool   // connections to targets start with a PROXY protocol header
	MaxConns   int    // per target; 0 means no limit
	Reuse      Reuse

	// AllowedNetworks is the allow list of client addresses. An empty list allows all clients. DenyAll is set if the
	// gateway cannot apply a label that may restrict access.
	AllowedNetworks []netip.Prefix
	DenyAll         bool
	RateLimit       float64 // requests per second from one client address; 0 means no limit
	MaxBodyBytes    int64   // 0 means no limit

	// Routes lists the routes that the port's marathon-lb labels request, even if other apps have them. Their restrictions apply to
	// the public clients of the service port and the --appid port.
	Routes []Match
	// IsInternal closes those two ports to public clients, because a Traefik label of the port has a restriction that the gateway
	// cannot apply.
	IsInternal bool

	HasTraefikHeaders bool // requests get X-Real-Ip, X-Forwarded-Host and X-Forwarded-Server
	// MethodRedirect replaces HTTPSRedirect for methods other than GET, so that the client repeats its body. It may be 0.
	MethodRedirect int

	HSTS              bool
	CertFile          string   // certificate for the backend's hosts
	HTTPSRedirect     int      // status with which requests without TLS are redirected to HTTPS on every port; 0 for none
	StripPrefix       string   // removed from the start of the path on every port, without regard to case
	RootRedirect      string   // destination of a redirect from "/"
	RootRedirectHosts []string // the hosts for which RootRedirect also applies on the service port and the --appid port
	LocationPrefix    string   // prepended to the path of Location headers that point to the request's host
	RequestHeaders    []HeaderRule
	ResponseHeaders   []HeaderRule

	// The timeouts measure inactivity. Zero selects the gateway's default.
	ServerTimeout, ClientTimeout, TunnelTimeout time.Duration
}

// Reuse says whether a connection to a target may carry the HTTP/1 requests of several clients.
type Reuse int8

// The values of Reuse.
const (
	ReuseUnset     Reuse = iota // each request gets its own connection from the built-in proxy, whereas Traefik reuses connections
	ReuseSafe                   // a template line opts in for the requests that can be repeated if the app closes an idle connection
	ReuseAllowed                // a template line opts in for all requests, or the backend comes from Traefik's labels
	ReuseForbidden              // a template line demands a connection for each request
)

// Canary is the share of the traffic that the new version of an app receives.
type Canary struct {
	Percent int // 0 to 100
}

// HeaderRule changes one header of a request or response.
type HeaderRule struct {
	Action      string // set, add or del
	Name, Value string
}

// TargetState indicates whether a target receives new traffic. The values are the same as in HAProxy's statistics.
type TargetState string

// The states of a target.
const (
	Up       TargetState = "UP"
	Down     TargetState = "DOWN"  // not healthy or not ready
	Draining TargetState = "MAINT" // receives no new requests, but running requests continue
)

// Target is the address and port of a task, or of a static server declared in an HAProxy template.
type Target struct {
	Name        string // the server name as marathon-lb generates it; the sticky cookie is derived from it
	Addr        netip.AddrPort
	ServerName  string // the host name of a static server, used to verify its TLS certificate
	App         core.PathID
	Instance    core.InstanceID // empty for a static server
	Version     string
	State       TargetState
	Weight      int  // relative share within its version; at least 1
	IsCanary    bool // the target runs the new version; meaningful only if Backend.Canary is set
	Unreachable bool // the target must be probed and is used only while it accepts connections
}

// Problem is a label, template line, route or port of an app that does not work as written.
type Problem struct {
	App     core.PathID `json:"app"`
	Label   string      `json:"label,omitempty"`
	Message string      `json:"message"` // says what is wrong and how to fix it
	// IsNote marks a label that works, but behaves differently than in marathon-lb.
	IsNote bool `json:"isNote,omitempty"`

	// Impact is set for the problems that only a running gateway can find.
	Impact Impact `json:"-"`
	// Route is set if Rival, another app, receives all requests of that route. For MayLackCertificate, it has only the host.
	Route Match       `json:"-"`
	Rival core.PathID `json:"-"`

	// These fields classify the problem for CheckLabels.
	isMistake    bool // the label does not work in marathon-lb or Traefik either
	closesRoute  bool // all clients are denied
	isAboutGroup bool // the port has no group, which matters only if no other gateway serves it

	cause, remedy string // the parts of Message as clauses; set only with closesRoute
}

// Impact says whom a Problem harms, and therefore whether the gateway reports it to the leader.
type Impact int

// The values of Impact.
const (
	// Unreported problems are those that the leader finds in the definition, and those that may harm no client.
	Unreported Impact = iota
	// NeedsOperator means that clients may be harmed now or after a restart of the gateway.
	NeedsOperator
	// RejectsClients means that the gateway turns the clients of the app away.
	RejectsClients
	// LacksCertificate is like RejectsClients, but is normal for a short time after a site has been deployed.
	LacksCertificate
	// MayLackCertificate is like LacksCertificate, but no client has shown yet that its TLS ends at this gateway.
	MayLackCertificate
)
