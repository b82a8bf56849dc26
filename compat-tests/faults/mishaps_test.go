package faults

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"time"
)

func silenceDNS(c *cluster) {
	c.dns.signal(syscall.SIGSTOP)
	defer c.dns.signal(syscall.SIGCONT)

	c.hold(time.Minute)
	c.expectProblem(c.witness, "lookup")
	c.deploy(c.nextCart())
}

// failDNSForLong outlasts safe mode, which would otherwise hide that failed lookups kill tasks.
func failDNSForLong(c *cluster) {
	c.dns.failQueries()
	defer c.dns.publish()

	c.hold(6 * time.Minute)
	c.expectProblem(c.witness, "lookup")
	c.deploy(c.nextCart())
}

func forgetAllConnections(c *cluster) {
	for _, m := range c.machines() {
		m.forgetConnections()
	}

	c.expectWritesSoon()
	c.hold(45 * time.Second)
	c.awaitHealthy() // The old connections are still dead.
}

// cutAllFromEachOther lasts until TCP waits for almost a minute between two retransmissions.
func cutAllFromEachOther(c *cluster) {
	c.leader.cutFrom(c.witness)
	c.leader.cutFrom(c.other)
	c.witness.cutFrom(c.other)
	c.hold(time.Minute)

	c.repairNetwork()
	c.expectWritesSoon()
}

func changeAddressOfLeader(c *cluster) {
	c.leader.powerOff()
	c.leader.changeAddress()
	c.dns.addresses[c.leader.name] = c.leader.Host
	c.dns.publish()

	c.hold(30 * time.Second)
	c.leader.powerOn()
}

func changeAddressWithoutName(c *cluster) {
	c.lose(c.other)
	c.other.changeAddress()
	moved := c.newMachine(c.other.Machine)
	moved.powerOn()

	c.hold(30 * time.Second)
	rejoin(c, moved, c.other.name)
}

// rejoin follows the advice of "stadion cluster" for a running machine whose member no longer works.
func rejoin(c *cluster, m *machine, memberName string) {
	c.expectProblem(c.witness, "stadion setup replace "+memberName)
	arguments := c.joinArguments(m, c.operate(c.witness, "setup replace", memberName))

	time.Sleep(20 * time.Second) // An operator needs this time, in which the machine may notice its removal.
	c.operate(m, "setup --join", arguments)
	c.add(m)
}

// stepClockOfLeader sets a clock back, lets that server lead again, and then corrects the clock.
func stepClockOfLeader(c *cluster) {
	c.setServerClock(c.leader, -10*time.Minute)
	c.hold(30 * time.Second)
	c.expectProblem(c.witness, "The clock of "+c.leader.name)

	c.other.restart("stadion")
	c.witness.restart("stadion")
	c.await("the server with the wrong clock leads", func() bool { return c.findLeader() == c.leader })
	c.deploy(c.nextCart())

	c.setServerClock(c.leader, 0)
	corrected := time.Now()
	isCorrect := poll(15*time.Second, func() bool {
		var change struct{ Version time.Time }
		c.call(c.witness, http.MethodPut, "/v2/apps"+cart.id+"?force=true", c.nextCart(), &change)
		return change.Version.After(corrected)
	})
	if !isCorrect {
		c.t.Error("new versions still get the wrong time after the correction")
	}
}

func killUnitsOfLeader(c *cluster) {
	for _, unit := range []string{"stadion-etcd", "stadion-gateway", "stadion"} {
		c.put(c.witness, c.nextCart())
		c.leader.Run("kill -KILL " + c.leader.mainPID(unit))
		c.awaitHealthy()
	}
}

func pauseLeader(c *cluster) {
	c.leader.unplug()
	for _, unit := range units {
		c.leader.signal(unit, "STOP")
	}
	c.hold(3 * time.Minute)
	c.expectProblem(c.witness, c.leader.name)
	successor := c.queryLeader(c.witness)

	c.leader.plugIn()
	for _, unit := range units {
		c.leader.signal(unit, "CONT")
	}
	c.awaitHealthy()
	if leader := c.queryLeader(c.witness); leader != successor {
		c.t.Errorf("%s leads after the pause, want %s", leader, successor)
	}
}

func rebootInTurn(c *cluster) {
	order := c.leaderLast()
	for n, m := range order {
		m.Run("systemctl stop " + strings.Join(units, ".service ") + ".service")
		m.powerOff()

		running := order[(n+1)%len(order)]
		c.await("the cluster accepts a release", func() bool { return c.put(running, c.nextCart()) })
		time.Sleep(30 * time.Second)
		c.expectProblem(running, m.name)

		m.powerOn()
		c.awaitHealthy()
	}
}

func moveLogsToSmallDisks(c *cluster) {
	for _, m := range c.leaderLast() {
		m.Run("mount -o remount,size=4m /var/log; chmod 777 /var/log")
		m.Run("echo MARATHON_ACCESS_LOG=/var/log/access >>/etc/stadion-gateway/gateway.env")
		for _, unit := range units {
			m.Run(fmt.Sprintf("ln -sf /var/log/%s /run/units/%[1]s.service.log", unit))
			m.restart(unit)
		}
		c.awaitHealthy()
	}
}

func fillLogDisks(c *cluster) {
	for _, m := range c.machines() {
		m.ExpectFailure("cat /dev/zero >/var/log/filler", "No space left")
	}
	c.hold(30 * time.Second)

	c.leader.restart("stadion")
	c.leader.restart("stadion-gateway")
	c.deploy(c.nextCart())
}

// slowDownEtcdLeader makes each fsync of the leading member take 0.7 s.
func slowDownEtcdLeader(c *cluster) {
	m := c.findEtcdLeader()
	tracer := m.Run("strace -f -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=700000 -p " + m.mainPID("stadion-etcd") +
		" >/dev/null 2>&1 & echo $!")

	c.hold(time.Minute)
	c.expectProblem(c.witness, m.name+apiPort+": The disk")
	m.Run("kill " + tracer)
}

func revertStandbyToSnapshot(c *cluster) {
	c.other.signal("stadion-etcd", "STOP")
	c.other.Run("cp -a /var/lib/stadion/etcd /var/lib/snapshot")
	c.other.signal("stadion-etcd", "CONT")
	c.hold(20 * time.Second)

	c.lose(c.other)
	c.other.Run("rm -r /var/lib/stadion/etcd; mv /var/lib/snapshot /var/lib/stadion/etcd")
	c.other.powerOn()

	// The member catches up only if etcd has a new leader, which does not know how far the member had come.
	if poll(30*time.Second, func() bool { return c.other.checkHealth().isHealthy }) {
		c.add(c.other)
		return
	}
	rejoin(c, c.other, c.other.name)
}

// interruptReplacement interrupts each command of a replacement several times before it lets the command finish.
func interruptReplacement(c *cluster) {
	interrupt := func(m *machine, command string) {
		for _, delay := range []string{"0.2", "0.5", "1", "2.5"} {
			_, _ = m.Try("timeout -s INT " + delay + " stadion " + command) // Any result is possible.
		}
	}

	c.lose(c.other)
	c.hold(20 * time.Second)
	interrupt(c.witness, "setup replace "+c.other.name)
	output, _ := c.witness.Try("stadion setup replace " + c.other.name) // It fails if an earlier attempt has finished.
	if !strings.Contains(output, "stadion setup") {
		c.t.Errorf("the repeated command names no next step:\n%s", output)
	}

	m := c.startMachine()
	arguments := c.joinArguments(m, c.operate(c.witness, "setup"))
	interrupt(m, "setup --join "+arguments)
	c.operate(m, "setup --join", arguments)
	c.add(m)
	c.operate(m, "setup --join", arguments)
}

func allowShopOnTwoAgents(c *cluster) {
	app := shop.definition(c.testBinary, 1)
	app["constraints"] = [][]string{{"rack", "MAX_PER", "2"}}
	c.deploy(app)
}

func powerOffAgent(c *cluster) {
	launches := c.history.Launches()
	agent := c.agents[0]
	agent.powerOff()
	c.disturbMesos("/lose_agent?host=" + agent.name)
	lost := time.Now()

	c.expectProblem(c.witness, agent.name)
	c.await("the agent's tasks are replaced", func() bool { return c.history.Launches() > launches })
	c.note("the first replacement started after %s", seconds(time.Since(lost)))
	c.hold(30 * time.Second)

	agent.powerOn()
	c.disturbMesos("/return_agent?host=" + agent.name)
	c.deploy(c.nextCart())
}

func loseLeaderAndMaster(c *cluster) {
	c.put(c.witness, c.nextCart())
	c.leader.powerOff()
	c.history.Verify(c.t) // The history ends with the master.
	c.disturbMesos("/kill_master")

	c.hold(30 * time.Second)
	c.expectProblem(c.witness, c.leader.name)
	c.expectProblem(c.witness, "Not connected to mesos")

	c.disturbMesos("/start_master")
	c.deploy(c.nextCart())
	c.followMaster()
	c.leader.powerOn()
}

// loseLeaderInFailingRelease switches the leader off at the first error of a version that passes its health check.
func loseLeaderInFailingRelease(c *cluster) {
	c.deploy(till.definition(c.testBinary, 1))
	awaitTill(c, till.name)

	failing := till.definition(c.testBinary, 2)
	failing["env"].(object)[failureVariable] = "true"
	release := c.releaseCommand(failing)

	outputs := make(chan string, 1)
	go func() {
		// The release is judged against the earlier responses.
		output, _ := c.workstation.Try("sleep 12; " + release + " || echo exit code $?")
		outputs <- output
	}()

	powerOff := sync.OnceFunc(c.leader.powerOff)
	failures := 0
	for ; len(outputs) == 0; time.Sleep(50 * time.Millisecond) {
		if visitURL(c.witness, till, "http") != nil {
			failures++
			powerOff()
		}
	}
	if output := <-outputs; failures == 0 || !strings.HasSuffix(output, "exit code 1") {
		c.t.Errorf("after %d failed requests, stadion deploy has printed this, want a rollback:\n%s", failures, output)
	}
	c.note("the failing version failed %d requests", failures)

	awaitTill(c, till.name)
	c.remove(till)
	c.leader.powerOn()
}

// awaitTill waits until all instances of till send a response.
func awaitTill(c *cluster, want string) {
	c.await("till responds with "+want, func() bool {
		for range 3 * instancesPerSite {
			if got, err := get(c.witness.sites, "http://"+till.host()); err != nil || got != want {
				return false
			}
		}
		return true
	})
}

func loseLeaderAfterSecretChange(c *cluster) {
	c.setSecret(till.secret(), "old")
	c.deploy(till.definitionWithSecret(c.testBinary, 1))

	c.setSecret(till.secret(), "new")
	c.leader.powerOff()
	awaitTill(c, "new")

	c.remove(till)
	c.leader.powerOn()
}

func giveLeaderWrongKey(c *cluster) {
	c.leader.Run("cd /etc/stadion; cp secrets.key /run/right.key; openssl rand -base64 32 >secrets.key")
	changed := time.Now()
	if status := c.call(c.leader, http.MethodPut, "/v2/secrets/"+cart.secret(), []byte(cart.name), nil); status != http.StatusConflict {
		c.t.Errorf("a leader with a wrong key responds to a new value with %d, want %d", status, http.StatusConflict)
	}

	c.setSecret("other", "value")
	c.note("a standby stored a secret after %s", seconds(time.Since(changed)))
	c.expectProblem(c.witness, "key for secrets of "+c.leader.name)
	c.deploy(c.nextCart())

	c.leader.Run("cat /run/right.key >/etc/stadion/secrets.key")
}

// rotateKeyAndLoseAll checks that a rotation restarts nothing, and that the backup key alone still recovers the secrets afterwards.
func rotateKeyAndLoseAll(c *cluster) {
	launches := c.history.Launches()
	c.operate(c.workstation, "secret rotate-key")
	c.leader.Run("grep 'encrypted a secret with a new key' /run/units/stadion.service.log")

	time.Sleep(margin)
	if c.history.Launches() != launches || c.findLeader() != c.leader {
		c.t.Error("the rotation has restarted a task or the leader")
	}

	recoverAllLost(c)
	c.await("the recovered cluster accepts a release", func() bool { return c.put(c.machines()[0], c.nextCart()) })
}
