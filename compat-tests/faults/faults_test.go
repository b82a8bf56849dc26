package faults

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/types"
)

// fault is one row of the list.
type fault struct {
	name string
	// run causes the fault, lets it last, and does the operator's work. The caller repairs the network afterwards.
	run func(*cluster)
	// prepare is optional. It runs before the load starts.
	prepare func(*cluster)
	// startsFromOlderBuild is set if the older build sets up the cluster.
	startsFromOlderBuild bool
	// stopsAllGateways is set if no machine runs for a while. Otherwise, a request that finds no healthy gateway has failed.
	stopsAllGateways bool
	// usesAddresses is set if the machines are set up with their IP addresses instead of names.
	usesAddresses bool
	// losesTasks is set if steady tasks have to be replaced.
	losesTasks bool
	// hasQuietConnections adds requests that are silent for quietTime. It is set if the fault must close no connection.
	hasQuietConnections bool
}

// faults is the fixed list. The longest faults come first, so that they do not run alone at the end.
var faults = []fault{
	{name: "leader_cut_from_agents", run: cutLeaderFromAgents},
	{name: "dns_fails_for_long", run: failDNSForLong},
	{name: "vm_paused", run: pauseLeader},
	{name: "rolling_reboot", run: rebootInTurn},
	{name: "none", run: func(c *cluster) { c.hold(30 * time.Second) }},
	{name: "latency", run: delayAllPackets},
	{name: "loss_everywhere", run: losePacketsEverywhere, hasQuietConnections: true},
	{name: "leader_has_bad_cable", run: losePacketsOfLeader},
	{name: "leader_loses_power", run: powerOffLeader},
	{name: "leader_cut_from_mesos", run: cutLeaderFromMesos},
	{name: "leader_cut_from_servers", run: cutLeaderFromServers},
	{name: "leader_cut_from_one_standby", run: cutLeaderFromOneStandby},
	{name: "leader_accepts_no_connections", run: blockPortsOfLeader},
	{name: "all_cut_from_mesos", run: cutAllFromMesos},
	{name: "gateway_cut_from_tasks", run: cutGatewayFromTasks},
	{name: "leader_cut_from_one_agent", run: cutLeaderFromOneAgent},
	{name: "leader_frozen", run: func(c *cluster) { freeze(c, c.leader, "stadion") }},
	{name: "etcd_leader_frozen", run: func(c *cluster) { freeze(c, c.findEtcdLeader(), "stadion-etcd") }},
	{name: "leader_disk_full", run: func(c *cluster) { fillDisks(c, c.leader) }},
	{name: "all_disks_full", run: func(c *cluster) { fillDisks(c, c.machines()...) }},
	{name: "all_lose_power", run: powerOffAll, stopsAllGateways: true},
	{name: "certificates_expired", run: expireCertificates},
	{name: "machine_replaced", run: replaceLeader},
	{name: "recover_lost_quorum", run: recoverLostQuorum},
	{name: "recover_all_lost", run: recoverAllLost, stopsAllGateways: true},
	{name: "upgrade", run: upgrade, startsFromOlderBuild: true},
	{name: "downgrade", run: downgrade, prepare: upgrade, startsFromOlderBuild: true},
	{name: "restore", run: restoreBackup},
	{name: "dns_fails", run: silenceDNS},
	{name: "firewall_forgets_connections", run: forgetAllConnections},
	{name: "switch_fails", run: cutAllFromEachOther},
	{name: "address_changes", run: changeAddressOfLeader},
	{name: "address_changes_without_name", run: changeAddressWithoutName, usesAddresses: true},
	{name: "clock_jumps", run: stepClockOfLeader},
	{name: "oom_killer", run: killUnitsOfLeader},
	{name: "log_disk_full", run: fillLogDisks, prepare: moveLogsToSmallDisks},
	{name: "slow_disk", run: slowDownEtcdLeader},
	{name: "snapshot_of_one_machine", run: revertStandbyToSnapshot},
	{name: "ctrl_c", run: interruptReplacement},
	{name: "agent_loses_power", run: powerOffAgent, prepare: allowShopOnTwoAgents, losesTasks: true},
	{name: "agents_lose_packets", run: losePacketsOfAgents, hasQuietConnections: true},
	{name: "agent_cut_from_servers", run: cutAgentFromServers, hasQuietConnections: true},
	{name: "agent_reloads_firewall", run: reloadFirewallOfAgent, hasQuietConnections: true},
	{name: "agent_prepared_late", run: prepareAgentLate, hasQuietConnections: true},
	{name: "agent_forgotten", run: forgetAgent, losesTasks: true},
	{name: "agents_miss_recovery", run: recoverAtNewAddresses, stopsAllGateways: true},
	{name: "master_fails_over_while_server_is_down", run: loseLeaderAndMaster},
	{name: "failover_in_failing_release", run: loseLeaderInFailingRelease},
	{name: "secret_rotated_in_failover", run: loseLeaderAfterSecretChange},
	{name: "secrets_key_differs", run: giveLeaderWrongKey},
	{name: "secrets_key_rotated", run: rotateKeyAndLoseAll, stopsAllGateways: true},
}

func cutLeaderFromAgents(c *cluster) {
	const safeModeTimeout = 5 * time.Minute // the default of --safe_mode_timeout

	c.leader.cutFrom(c.agents...)
	c.hold(time.Minute)
	time.Sleep(safeModeTimeout + 20*time.Second)
	c.noteHealth(c.witness)
}

// delayAllPackets makes a round trip between two servers take 160 ms.
func delayAllPackets(c *cluster) {
	for _, m := range c.machines() {
		restore := m.delayFrames(40 * time.Millisecond)
		defer restore()
	}
	c.hold(time.Minute)
}

func losePacketsEverywhere(c *cluster) {
	for _, m := range c.machines() {
		m.losePackets(0.05)
	}
	c.hold(time.Minute)
}

func losePacketsOfLeader(c *cluster) {
	c.leader.losePackets(0.3)
	c.hold(time.Minute)
}

func powerOffLeader(c *cluster) {
	const maxDelay = 3 * time.Second

	awaitLeaseEnd := c.watchLeaderLease()
	c.leader.powerOff()
	poweredOff := time.Now()
	leaseEnd := awaitLeaseEnd()
	delay := c.load.awaitWrites(poweredOff, c.witness, c.other).Sub(leaseEnd)

	c.note("the lease ended after %s, and both standbys accepted writes %s later", seconds(leaseEnd.Sub(poweredOff)), seconds(delay))
	if delay > maxDelay {
		c.t.Errorf("writes resumed %s after the lease's end, want at most %s", seconds(delay), maxDelay)
	}

	c.hold(45 * time.Second)
	c.leader.powerOn()
}

func cutLeaderFromMesos(c *cluster) {
	c.leader.cutFromMaster()
	c.hold(time.Minute)
}

func cutLeaderFromServers(c *cluster) {
	c.leader.cutFrom(c.witness)
	c.leader.cutFrom(c.other)
	c.hold(75 * time.Second)
	c.noteHealth(c.leader)
}

func cutLeaderFromOneStandby(c *cluster) {
	c.leader.cutFrom(c.other)
	c.hold(75 * time.Second)
}

// blockPortsOfLeader keeps the other machines from connecting to the leader's machine, which can still connect to them.
func blockPortsOfLeader(c *cluster) {
	c.leader.dropIncoming(notFromClient + " -p tcp -m multiport --dports 2379,2380,8443,8444")
	c.hold(75 * time.Second)
}

func cutAllFromMesos(c *cluster) {
	for _, m := range c.machines() {
		m.cutFromMaster()
	}
	c.hold(90 * time.Second)
}

func cutGatewayFromTasks(c *cluster) {
	c.other.cutFrom(c.agents...)
	c.hold(time.Minute)
}

func cutLeaderFromOneAgent(c *cluster) {
	c.leader.cutFrom(c.agents[0])
	c.hold(time.Minute)
}

func freeze(c *cluster, m *machine, unit string) {
	m.signal(unit, "STOP")
	c.hold(time.Minute)
	m.signal(unit, "CONT")
}

func fillDisks(c *cluster, machines ...*machine) {
	for _, m := range machines {
		m.Run("mount -o remount,size=400m /var/lib")
		m.ExpectFailure("cat /dev/zero >/var/lib/filler", "No space left")
	}

	// etcd notices the full disk only when its database has to grow.
	for n := range 60 {
		noise := make([]byte, 50_000)
		_, _ = rand.Read(noise) // It never fails.
		app := object{"id": fmt.Sprint(writesGroup, "/large", n), "cmd": fmt.Sprintf("%x", noise), "instances": 0}
		if c.call(c.witness, http.MethodPost, "/v2/apps", app, nil) != http.StatusCreated {
			break
		}
	}
	c.hold(time.Minute)

	for _, m := range machines {
		m.Run("rm /var/lib/filler; mount -o remount,size=8g /var/lib")
	}
}

func powerOffAll(c *cluster) {
	for _, m := range c.machines() {
		m.powerOff()
	}
	for _, m := range c.leaderLast() {
		time.Sleep(10 * time.Second)
		m.powerOn()
	}
	c.hold(30 * time.Second)
}

// expireScript replaces a machine's certificate with one that expires at once.
const expireScript = `cd /etc/stadion
openssl x509 -in machine.pem -x509toreq -key machine.pem -copy_extensions copy >/run/request
openssl x509 -req -in /run/request -copy_extensions copy -CA /var/lib/stadion/ca.crt -CAkey ca.key -set_serial 7 -days 0 >/run/expired
openssl pkey -in machine.pem >>/run/expired
cat /run/expired >machine.pem`

// expireCertificates stops the service that renews the certificates, and lets them expire.
func expireCertificates(c *cluster) {
	for _, m := range c.machines() {
		m.Run("systemctl stop stadion-machine.service; " + expireScript)
	}
	c.hold(40 * time.Second)

	for _, m := range c.machines() {
		m.ExpectFailure("openssl x509 -in /etc/stadion/machine.pem -checkend 0", "will expire")
		m.Run("systemctl start stadion-machine.service")
	}
}

func replaceLeader(c *cluster) {
	c.lose(c.leader)
	c.hold(30 * time.Second)
	c.join(c.operate(c.witness, "setup replace", c.leader.name))
}

func recoverLostQuorum(c *cluster) {
	c.lose(c.leader)
	c.lose(c.other)
	c.hold(30 * time.Second)
	c.join(c.join(c.operate(c.witness, "recover", "--yes")))
}

func recoverAllLost(c *cluster) {
	output := recoverFromBackup(c)
	c.reconnectAgents(output)
	c.join(c.join(output))
	c.updateBootScript(c.machines()[0])
}

// recoverFromBackup loses all servers, recovers on a new machine, and returns the output of that command.
func recoverFromBackup(c *cluster) string {
	backup, key := c.dir+"/backup.tar.gz", c.dir+"/backup.key"
	c.leader.Run("cp /etc/stadion/backup.key " + key)

	backupStart := time.Now()
	c.operate(c.workstation, "backup", backup)
	c.deploy(c.nextCart())
	for _, m := range c.machines() {
		c.lose(m)
	}
	c.load.allowLoss(backupStart, time.Now())

	m := c.startMachine()
	output := c.operate(m, "recover", backup, "--backup_key", key, "--hostname", m.name, "--gateway", "--yes")
	c.add(m)
	return output
}

func restoreBackup(c *cluster) {
	const backup = "/run/backup.tar.gz"

	backupStart := time.Now()
	c.operate(c.workstation, "backup", backup)
	c.deploy(c.nextCart())
	c.operate(c.workstation, "restore", backup, "--yes")
	c.load.allowLoss(backupStart, time.Now())
}

func upgrade(c *cluster)   { installOnAll(c, harness.Binary(c.t)) }
func downgrade(c *cluster) { installOnAll(c, *olderBinary) }

// installOnAll follows the manual's page on upgrades, and releases cart at each step.
func installOnAll(c *cluster, binary string) {
	for _, m := range c.leaderLast() {
		c.put(c.witness, c.nextCart())
		previous := m.version()
		m.installPackage(binary)
		version := m.version()
		if version == previous {
			c.t.Fatalf("both builds have the version %s; pass another build with -faults.from", version)
		}

		// The cluster has to work with mixed versions for a while.
		time.Sleep(10 * time.Second)
		c.await(m.name+" is back with version "+version, func() bool {
			h := m.checkHealth()
			isListed := slices.ContainsFunc(h.Servers, func(s types.ServerStatus) bool {
				return strings.HasPrefix(s.Address, m.name) && s.Version == version
			})
			return isListed && !slices.ContainsFunc(h.Members, func(s types.MemberStatus) bool { return s.Role == types.RoleDown })
		})
		c.noteHealth(m)
	}

	// The package leaves the agents' gateways running, so they keep the build that has set up the cluster.
	for _, m := range c.agents {
		m.installPackage(binary)
	}
	c.workstation.install(binary)
	c.binary = binary

	// The installed build must be able to read the secret that the other one has stored.
	c.deploy(c.nextCart())
	c.setSecret(cart.secret(), cart.name)
}
