package traffic

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
	"stadion/marathonapi/client"
)

// startLinkedCluster starts three servers, each of which has its own links to etcd and to Mesos.
func startLinkedCluster(t *testing.T) *cluster {
	var links [][]*harness.Link
	ports := harness.NewPorts(t) // The cluster's own block is too small for the links.
	addLinks := func(started *harness.Cluster) []string {
		etcd := harness.NewLink(t, ports, strings.TrimPrefix(started.Etcd.Endpoint, "http://"))
		mesos := harness.NewLink(t, ports, started.Master)
		links = append(links, []*harness.Link{etcd, mesos})
		return []string{"--etcd_endpoints", "http://" + etcd.Addr(), "--master", mesos.Addr()}
	}

	c := startServers(t, harness.ClusterOptions{Servers: 3, NodeFlags: addLinks, ServerFlags: []string{"--kill_delay=0"}})
	c.links, c.proxyURL = links, c.startGateway(t).URL
	return c
}

func (c *cluster) linksOf(n *harness.Node) []*harness.Link { return c.links[slices.Index(c.Nodes, n)] }

// upgradeWhileLeadersFail checks that two gateways lose no request while the leader fails during upgrades, nor after a restore.
func upgradeWhileLeadersFail(s *site) {
	s.instances, s.rate, s.fields = 3, heavyRate, upgradeStrategy(1, 0.25)
	second := testapp.Request{URL: s.startGateway(s.t).URL, Host: s.host}
	s.start(s.define(oldVersion, nil))
	s.api().AwaitGateways(2)
	testapp.AwaitSuccess(s.t, second.Send)
	secondLoad := testapp.StartLoad(s.t, s.rate, second.Send)

	s.failLeaderDuringUpgrade("killed", func(n *harness.Node) { n.Process().Kill() })
	s.failLeaderDuringUpgrade("frozen", func(n *harness.Node) { harness.NoError(s.t, syscall.Kill(n.Process().Pid(), syscall.SIGSTOP)) })
	s.failLeaderDuringUpgrade("isolated", func(n *harness.Node) {
		n.DropPackets(s.t)
		for _, link := range s.linksOf(n) {
			link.Freeze()
		}
	})
	s.failLeaderDuringUpgrade("without-etcd", func(n *harness.Node) { s.linksOf(n)[0].Freeze() })

	restart := func() {
		s.call("POST", "/v2/apps"+s.id+"/restart", nil)
		s.awaitDeployments()
	}
	s.restoreAfter(restart)
	restart()

	s.load.Verify(s.t, 1000)
	secondLoad.Verify(s.t, 1000)
}

// failLeaderDuringUpgrade makes the leader fail during an upgrade, waits until another server has finished the upgrade, and then
// restarts the former leader.
func (s *site) failLeaderDuringUpgrade(name string, fail func(*harness.Node)) {
	s.put(s.define(version{Name: name}, nil), "")
	s.load.AwaitVersion(s.t, name)
	if len(s.listDeployments(s.id)) == 0 {
		s.t.Fatalf("%s: the deployment has finished before the failure", name)
	}

	former, failedAt := s.leader, time.Now()
	fail(former)
	s.awaitLeader(s.t, former)
	s.awaitDeployments()
	s.t.Logf("%s: the deployment finished %s after the failure", name, time.Since(failedAt).Round(time.Second))

	former.Process().Kill()
	harness.Run(s.t, "", "iptables", "--flush", "INPUT")
	for _, link := range s.linksOf(former) {
		link.Cut()
		link.Restore()
	}
	former.Start()
	s.api().AwaitGateways(2)
}

// restoreAfter takes a backup, makes a change, and restores the backup.
func (s *session) restoreAfter(change func()) {
	backup, err := s.api().Client().Backup(s.t.Context())
	harness.NoError(s.t, err)
	change()

	_, err = s.api().Client().Restore(s.t.Context(), backup, client.RestoreOptions{})
	harness.NoError(s.t, err)
	s.awaitLeader(s.t, nil)
}
