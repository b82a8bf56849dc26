package setup

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"
)

var isLong = flag.Bool("setup.long", false, "run the tests that take minutes")

func needLong(t *testing.T) {
	t.Helper()
	if !*isLong {
		t.Skip("this test takes minutes; run it with -setup.long")
	}
}

const (
	create    = "stadion setup --master " + master
	untouched = "test ! -e /etc/stadion; test ! -e /var/lib/stadion"
)

func TestThreeCommandsSurviveTheLossOfAMachine(t *testing.T) {
	startNetwork(t)
	first := startMachine(t)
	second := startMachine(t)
	third := startMachine(t)
	edge := startMachine(t)
	first.run(create + " --gateway --dry-run >/run/plan; grep -q MARATHON_MASTER=" + master + " /run/plan; " + untouched)

	began := time.Now()
	output := first.run(create + " --gateway")
	t.Log(output)
	password := find(t, output, `Password +(\w+)`)
	usedJoin := joinCommand(t, output)
	output = third.run(joinCommand(t, second.run(usedJoin)))
	t.Logf("three machines took %s:\n%s", time.Since(began), output)
	first.run(`for f in $(sed -n 's/^Create \([^ ]*\).*/\1/p' /run/plan); do test -e $f; done`)
	first.expectFailure(first.curl("wrong", "/v2/apps"), "401")
	first.expectFailure("curl -fsS --cacert /var/lib/stadion/ca.crt https://"+first.host+":2379/health", "curl")
	first.expectFailure("setpriv --reuid stadion-gateway --regid stadion-gateway --clear-groups cat /etc/stadion/machine.pem", "denied")
	// A compromised server can change the settings, so they must not make root read a file.
	first.expectFailure("MARATHON_ETCD_USERNAME=x MARATHON_ETCD_PASSWORD_FILE=/etc/stadion/ca.key stadion takeover revert",
		"permission denied")

	join := joinCommand(t, output)
	checkRejectedJoins(edge, join, usedJoin)
	edge.run(join + " --gateway_only; test ! -e /etc/stadion/ca.key")

	// A change on any server reaches the others, and another run of setup keeps it. The join has changed the same file,
	// and an edit before that change arrives would be a conflict.
	second.await("grep -q gateway-" + edge.host + " /etc/stadion/shared/permissions")
	second.run("echo 'alice view /shop' >>/etc/stadion/shared/permissions; " + usedJoin)
	first.await("grep -q alice /etc/stadion/shared/permissions")
	output = first.run(create + " --gateway; grep -q alice /etc/stadion/shared/permissions")
	if servers := find(t, output, `Servers: (.*)`); servers != first.host+", "+second.host+", "+third.host {
		t.Errorf("the servers are %s, want the three machines", servers)
	}

	// Each gateway is listed once, and none may take the ports of a server.
	cluster := "STADION_URL=https://" + third.host + ":8443 STADION_USER=admin STADION_PASSWORD=" + password +
		" stadion cluster --ca-file /var/lib/stadion/ca.crt"
	third.await(`test "$(` + cluster + ` | grep -c ':80 *current *[0-9]')" = 2`)
	first.run("grep -q 'RESERVED_PORTS=.*22,2379,2380,8444,8443' /etc/stadion-gateway/gateway.env")

	first.destroy()
	app := `{"id":"/web","cmd":"sleep 1000","cpus":0.1,"mem":16,"portDefinitions":[{"port":10001}],"labels":{"HAPROXY_GROUP":"external"}}`
	third.await(third.curl(password, "/v2/apps/web?force=true") + " -X PUT -H 'Content-Type: application/json' -d '" + app + "'")
	edge.await("ss -tln | grep -q :10001")

	find(t, third.run("stadion setup replace "+edge.host+":8443"), `--join (\S+) --gateway_only$`)
	third.expectFailure("echo x | stadion setup user bob --allow 'read /shop'", "--allow: unknown")
	third.await(third.curl(password, "/v2/gateways") + " >/run/gateways && grep -q gateway-" + first.host + " /run/gateways && " +
		"! grep -q gateway-" + edge.host + " /run/gateways")

	// A member that has lost its data must not start a second cluster.
	third.run("systemctl stop stadion-etcd.service; rm -r /var/lib/stadion/etcd/member")
	third.expectFailure("stadion etcd-member", "is missing")
}

// checkRejectedJoins checks that bad tokens and an unfit machine change nothing. The token in join must remain valid.
func checkRejectedJoins(m *machine, join, usedJoin string) {
	parts := strings.Split(join, "/")
	m.expectFailure(parts[0]+"/"+parts[1]+"/"+strings.Repeat("A", 26), "does not know this join token")
	m.expectFailure(parts[0]+"/"+strings.Repeat("0", 64)+"/"+parts[2], "CA does not match")
	m.expectFailure(parts[0], "copied completely")
	m.expectFailure(usedJoin, "already been used")
	m.expectFailure(join+" --hostname 10.77.0.200", "cannot connect to the new machine")
	m.expectFailure(`stadion minimesos --simulated --port 8443 --work_dir /run/mesos >/run/occupant 2>&1 &
		trap "kill $!; wait" EXIT
		until ss -tln | grep -q :8443; do sleep 0.1; done
		`+join, "port 8443, which is in use")
	m.expectFailure("mount -t tmpfs -o size=8m tmpfs /var/lib; trap 'umount /var/lib' EXIT; "+join, "is full")
	m.run(untouched)
}

// killAtStep is a script that runs a command and kills it when it announces a step. It takes the command and the step's number.
const killAtStep = `rm -f /run/steps; mkfifo /run/steps
%s >/run/steps 2>&1 &
n=0
while read -r line; do
	echo "$line"
	[[ $line != *... ]] || n=$((n + 1))
	if [ $n = %d ]; then kill -9 $! || true; echo killed; break; fi
done </run/steps
wait`

// runWithKills kills a command at its first step, then at its second step, and so on. It returns the output of the first run
// that has too few steps to be killed.
func runWithKills(m *machine, command string, afterKill func()) string {
	for step := 1; ; step++ {
		output := m.run(fmt.Sprintf(killAtStep, command, step))
		if !strings.Contains(output, "\nkilled") {
			m.t.Logf("%s was killed at %d steps", m.host, step-1)
			return output
		}
		afterKill()
	}
}

func TestKilledRunsContinue(t *testing.T) {
	needLong(t)
	startNetwork(t)
	first := startMachine(t)
	second := startMachine(t)
	third := startMachine(t)
	output := runWithKills(first, create+" --gateway", func() {})
	password := first.run("cat /etc/stadion/admin-password")
	write := func(m *machine) {
		m.await(m.curl(password, "/v2/groups/probe?force=true") + " -X PUT -H 'Content-Type: application/json' -d '{}'")
	}
	output = runWithKills(second, joinCommand(t, output), func() { write(first) })
	joinCommand(t, runWithKills(third, joinCommand(t, output)+" --gateway", func() { write(first) }))
	second.destroy()
	write(third)
}

func TestFailedJoinKeepsTheQuorum(t *testing.T) {
	needLong(t)
	startNetwork(t)
	first := startMachine(t)
	second := startMachine(t)
	join := joinCommand(t, first.run(create))
	second.run("echo MARATHON_KILL_DELAY=never >/etc/default/stadion")
	second.expectFailure(join, "Removed the learner")
	if servers := find(t, first.run("stadion setup"), `Servers: (.*)`); servers != first.host {
		t.Errorf("the servers are %s, want only %s", servers, first.host)
	}
	joinCommand(t, second.run("rm /etc/default/stadion; "+join))
}
