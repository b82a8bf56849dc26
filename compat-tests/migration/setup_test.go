package migration

import (
	"net/http"
	"regexp"
	"strings"

	"stadion/compat-tests/harness"
)

var joinCommandPattern = regexp.MustCompile(`stadion setup --join .+`)

// testTakeoverThroughSetup follows the guide on three machines, and loses the leader before it hands the cluster back. The
// client sends all its requests through Marathon.
func testTakeoverThroughSetup(c *cluster) {
	c.master = harness.NewLinkAt(c, c.nextAddress(), c.master).Addr()
	m := c.startMarathon()
	m.Must(http.MethodPost, "/v2/apps", sleeper("/first", 1, nil))
	m.API.AwaitDeployments(c.T, limit)
	before := c.processes(1)

	credentials := user + ":" + c.password
	first := harness.StartMachine(c.T)
	second := harness.StartMachine(c.T)
	third := harness.StartMachine(c.T)
	output := first.Run("stadion setup --takeover_from http://" + credentials + "@" + m.address +
		" --zk zk://" + credentials + "@" + c.zkLink.Addr() + c.zkPath)
	output = second.Run(joinCommandPattern.FindString(output))
	output = third.Run(joinCommandPattern.FindString(output))
	c.expectPhrases(output, "Marathon is still in charge", "plain HTTP", "clients of the event stream", "no change on the Mesos agents")
	c.expectPhrases(third.Run("stadion cluster"), "The servers wait until")
	third.ExpectFailure("stadion takeover start", "not confirmed")
	if fence := c.fence(); fence != "" {
		c.Fatalf("the fence names %s before the takeover has been confirmed", fence)
	}
	m.Must(http.MethodPost, "/v2/apps", sleeper("/after-setup", 1, nil))
	m.API.AwaitDeployments(c.T, limit)
	c.expectNoRestart(m.API, before, 2)
	before = c.processes(2)

	third.Run("echo yes | stadion takeover start")
	machines := map[string]*harness.Machine{first.Host + ":8080": first, second.Host + ":8080": second, third.Host + ":8080": third}
	leader := c.fence()
	if machines[leader] == nil {
		c.Fatalf("the fence names %q, want one of the three servers", leader)
	}
	c.awaitLeader(m.API, leader)
	c.expectNoRestart(m.API, before, 2)
	var info struct {
		Config struct {
			User string `json:"mesos_user"`
		} `json:"marathon_config"`
	}
	m.Get("/v2/info", &info)
	if info.Config.User != "root" {
		c.Errorf("tasks run as %q after the takeover, want root as with Marathon", info.Config.User)
	}
	third.ExpectFailure("curl -fsS -u "+user+":wrong http://"+leader+"/v2/apps", "401")

	machines[leader].Destroy()
	delete(machines, leader)
	harness.Await(c, limit, "Marathon forwards to a surviving server", func() (bool, string) {
		leader = m.leader.Load().(string)
		return machines[leader] != nil, leader
	})
	c.awaitLeader(m.API, leader)
	m.Must(http.MethodPost, "/v2/apps", sleeper("/after-failover", 1, nil))
	c.expectNoRestart(m.API, before, 3)

	// A revert replaces the task that Stadion has launched, so only the earlier tasks must survive.
	machines[leader].ExpectFailure("stadion takeover revert", "not confirmed")
	machines[leader].Run("echo yes | stadion takeover revert")
	c.awaitLeader(m.API, m.address)
	m.Must(http.MethodGet, "/v2/apps/after-failover", nil)
	m.API.AwaitDeployments(c.T, limit)
	c.expectTasksSurvive(before, 3)

	// The servers have stopped on purpose, so the only problem is the etcd member of the lost machine.
	output, _ = machines[leader].Try("stadion cluster")
	c.expectPhrases(output, "Marathon is in charge")
	for _, wrong := range []string{"has not finished", "Start it", "standby takes over", "has exited"} {
		if strings.Contains(output, wrong) {
			c.Errorf("stadion cluster says %q after the revert:\n%s", wrong, output)
		}
	}
}
