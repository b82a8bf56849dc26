package cli

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	"stadion/cmd/stadion/cli/contexts"
	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

const (
	// healthRequestTimeout is the time after which the health check considers a server to be hanging.
	healthRequestTimeout = 8 * time.Second
	// failoverTimeout is how long the health check waits for a leader if no server can report without one. That is the
	// case for API tokens, which only the leader can verify.
	failoverTimeout    = 15 * time.Second
	failoverRetryDelay = 500 * time.Millisecond
)

// clusterHealth is the output of "stadion cluster -o json".
type clusterHealth struct {
	types.Cluster
	Servers []types.ServerStatus `json:"servers,omitempty"`
	Members []types.MemberStatus `json:"members,omitempty"`

	isLocal bool // the report comes from a LocalCheck, so the API may be unusable
}

// showCluster prints the health of the installation. It fails if there is a problem.
func (c *invocation) showCluster([]string) error {
	health, err := c.checkHealth()
	if err != nil {
		return err
	}

	var result error
	if health.Stale || len(health.Problems) > 0 {
		result = &Error{Code: exitFailed}
	}
	if c.output != "" {
		return cmp.Or(c.printResponse(health, health.Name), result)
	}

	c.out.PrintLine("%s", c.relay(strings.Join(append([]string{c.clusterName()}, health.Problems...), "\n")))
	if slices.ContainsFunc(health.Servers, func(s types.ServerStatus) bool { return s.Role == types.RoleWaiting }) {
		c.out.PrintLine(`Marathon is in charge. The servers wait until you run "sudo stadion takeover start".`)
	}
	if result == nil && !health.isLocal {
		c.printAppsNeedingAttention(health.Cluster)
	}
	c.out.PrintTable(factTable(c.clusterFacts(health)))
	c.out.PrintSection(serverTable(health.Servers, c.formatAge))
	c.out.PrintSection(memberTable(health.Members))
	c.out.PrintSection(gatewayTable(health.Cluster))
	c.out.PrintSection(expiryTable(health.Expiries.Items, health.Now))
	if notes := health.Expiries.Notes; len(notes) > 0 {
		c.out.PrintLine("\n%s", strings.Join(notes, "\n"))
	}
	if health.AgentNames != "" {
		c.out.PrintLine("\n%s", health.AgentNames)
	}
	if len(health.RevertObstacles) > 0 {
		c.out.PrintLine("\nThese apps block a revert to Marathon:\n  %s", strings.Join(health.RevertObstacles, "\n  "))
	}

	c.printMoveProgress(health.Move)
	if len(health.AppProblems) > 0 {
		c.out.PrintLine("\n%s", c.relay(strings.Join(health.AppProblems, "\n")))
	}

	if len(health.MesosNotes) > 0 {
		c.out.PrintLine("\nMesos does not provide every feature. See \"What Mesos needs\" in the manual.\n  %s",
			strings.Join(health.MesosNotes, "\n  "))
	}
	return result
}

// printAppsNeedingAttention keeps the report of a healthy cluster from suggesting that its apps are healthy too.
func (c *invocation) printAppsNeedingAttention(cluster types.Cluster) {
	var list types.StatusList
	err := c.withHealthTimeout(func() error { return c.api.Get(c.ctx, "/v2/status/apps?flat=true&limit=1", &list) })
	if err != nil {
		c.log.PrintLine("Cannot check the apps: %v", err)
		return
	}

	if cluster.HasAppProblems(list) {
		c.out.PrintLine("%s", cluster.Headline(list))
	}
	if n := list.WithProblems; n > 0 {
		c.suggest("List the problems of %s: %s", format.Count(n, "app"), c.commandf("why"))
	}
}

func serverTable(servers []types.ServerStatus, formatAge func(core.Timestamp) string) *terminal.Table {
	t := &terminal.Table{Header: "SERVER ROLE VERSION BACKUP"}
	for _, s := range servers {
		t.AddRow(s.Address, s.Role, s.Version, cmp.Or(formatAge(s.LastBackup), "none"))
	}
	return t
}

func memberTable(members []types.MemberStatus) *terminal.Table {
	t := &terminal.Table{Header: "MEMBER ROLE ETCD DATABASE"}
	for _, m := range members {
		size := ""
		if m.FileBytes > 0 {
			size = format.Bytes(m.FileBytes)
		}
		t.AddRow(m.Name, m.Role, m.Version, size)
	}
	return t
}

func gatewayTable(cluster types.Cluster) *terminal.Table {
	t := &terminal.Table{Header: "GATEWAY STATE VERSION"}
	for _, g := range cluster.Gateways {
		state := string(g.State)
		if g.LagSeconds > 0 {
			state += " for " + format.Duration(time.Duration(g.LagSeconds)*time.Second)
		}
		t.AddRow(g.ID, state, g.Version)
	}
	return t
}

func expiryTable(items []types.Expiry, now core.Timestamp) *terminal.Table {
	const maxHolders = 2

	t := &terminal.Table{Header: "EXPIRES KIND NAME HOLDER FILE"}
	for _, e := range items {
		date := e.DescribeDate() + " (" + e.DescribeRemaining(now) + ")"
		t.AddRow(date, e.Kind, cmp.Or(e.Name, "-"), format.List(e.Holders, maxHolders), e.File)
	}
	return t
}

func (c *invocation) clusterFacts(health clusterHealth) []types.Fact {
	facts := []types.Fact{{Name: "server", Text: c.endpoint.Server}}
	if health.Version != "" {
		facts = append(facts, types.Fact{Name: "version", Text: "Stadion " + health.Version})
	}

	standbys := strings.Join(health.Standbys, ", ")
	if health.Stale {
		standbys = cmp.Or(standbys, "unknown while etcd is not responding")
	}
	facts = append(facts,
		types.Fact{Name: "user", Text: c.endpoint.User},
		types.Fact{Name: "leader", Text: health.Leader},
		types.Fact{Name: "standbys", Text: standbys})

	for _, e := range health.Engines {
		facts = append(facts, types.Fact{Name: e.Name, Text: e.URL})
	}
	facts = append(facts, storageFacts(health.Storage)...)
	return slices.DeleteFunc(facts, func(f types.Fact) bool { return f.Text == "" })
}

// LocalCheck checks the cluster to which this machine belongs, without a login and without the API.
type LocalCheck struct {
	Hosts []string // the hosts of the cluster's servers, beginning with this machine
	Run   func() (types.Installation, types.Cluster)
}

type localCheckKey struct{}

// WithLocalCheck returns a context in which "stadion cluster" uses the check, unless the user selects another cluster.
func WithLocalCheck(ctx context.Context, check LocalCheck) context.Context {
	return context.WithValue(ctx, localCheckKey{}, check)
}

// checkHealth uses the local check if there is one and the user has not selected a server. A current context with an unknown
// address may be another cluster or this cluster's load balancer, so the local check runs only if that address fails.
func (c *invocation) checkHealth() (clusterHealth, error) {
	local, isAvailable := c.ctx.Value(localCheckKey{}).(LocalCheck)
	if !isAvailable || cmp.Or(c.servers.urls, c.servers.context, contexts.ServerFromEnv()) != "" {
		return c.awaitHealth()
	}

	var problems []string
	current, _ := c.servers.resolve() // awaitHealth returns the same error.
	first, _, _ := strings.Cut(current.Server, ",")
	address, err := url.Parse(first)
	localHosts := append([]string{"127.0.0.1", "localhost"}, local.Hosts...)
	if err != nil || !slices.Contains(localHosts, address.Hostname()) {
		health, err := c.awaitHealth()
		if err == nil {
			return health, nil
		}
		problems = append(problems, format.Sentence("showing this machine's cluster, because the current context failed: "+err.Error()))
	}

	installation, cluster := local.Run()
	c.endpoint = contexts.Endpoint{Server: local.Hosts[0]}
	c.cluster = cluster
	cluster.Problems = slices.Concat(problems, installation.Problems, cluster.Problems)
	return clusterHealth{Cluster: cluster, Servers: installation.Servers, Members: installation.Members, isLocal: true}, nil
}

// awaitHealth reads the health of the installation. It retries while only the leader could report it and there is none.
func (c *invocation) awaitHealth() (clusterHealth, error) {
	var err error
	c.endpoint, err = c.servers.resolve()
	if err != nil {
		return clusterHealth{}, err
	}
	c.api, err = newClient(c.endpoint)
	if err != nil {
		return clusterHealth{}, err
	}

	deadline := time.Now().Add(failoverTimeout)
	for {
		health, err := c.readHealth()
		if !isOutage(err) || time.Now().After(deadline) {
			return health, err
		}

		c.api.SwitchServer()
		err = c.sleep(failoverRetryDelay)
		if err != nil {
			return health, err
		}
	}
}

// isOutage reports whether a server has accepted a request, but hangs or cannot reach the leader.
func isOutage(err error) bool {
	return isKind(err, core.Unavailable) || errors.Is(err, context.DeadlineExceeded)
}

// readHealth combines the report of any server with the status of the leader. If the leader is unavailable, that becomes
// one of the problems.
func (c *invocation) readHealth() (clusterHealth, error) {
	var installation types.Installation
	err := c.withHealthTimeout(func() error { return c.api.Get(c.ctx, types.InstallationPath, &installation) })
	// Most users lack the permission. Any other error recurs below.
	if isOutage(err) {
		return clusterHealth{}, err
	}
	hasInstallation := err == nil

	err = c.withHealthTimeout(c.readLeaderStatus)
	health := clusterHealth{Cluster: c.cluster, Servers: installation.Servers, Members: installation.Members}
	health.Problems = slices.Concat(installation.Problems, c.cluster.Problems)
	if err == nil || !hasInstallation || c.ctx.Err() != nil {
		return health, err
	}

	health.Problems = append(health.Problems, "The leader is not responding, so the engines and gateways were not checked. "+
		"Repeat the command in a few seconds.")
	return health, nil
}

// readLeaderStatus stores the detailed status of the cluster in c.cluster.
func (c *invocation) readLeaderStatus() error {
	err := c.readStatus()
	if err != nil {
		return err
	}

	// Reset c.cluster first, because decoding would keep the old values of fields that the response omits.
	c.cluster = types.Cluster{}
	return c.api.Get(c.ctx, "/v2/status?embed=details", &c.cluster)
}

// withHealthTimeout calls request while c.ctx is limited to healthRequestTimeout.
func (c *invocation) withHealthTimeout(request func() error) error {
	parent := c.ctx
	limited, cancel := context.WithTimeout(parent, healthRequestTimeout)
	defer cancel()

	c.ctx = limited
	err := request()
	c.ctx = parent
	return err
}
