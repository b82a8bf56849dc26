package setup

import (
	"testing"
)

// TestReplaceRenewAndRecover checks that no acknowledged write is lost and no task restarts while machines come and go.
func TestReplaceRenewAndRecover(t *testing.T) {
	needLong(t)
	startNetwork(t)
	first := startMachine(t)
	second := startMachine(t)
	third := startMachine(t)
	spare := startMachine(t)
	output := first.run(create)
	password := find(t, output, `Password +(\w+)`)
	third.run(joinCommand(t, second.run(joinCommand(t, output))))
	cli := "STADION_URL=https://" + first.host + ":8443 STADION_USER=admin STADION_PASSWORD=" + password + " stadion "
	const trust = " --ca-file /var/lib/stadion/ca.crt"
	const asJSON = " -H 'Content-Type: application/json' -d "
	first.await(first.curl(password, "/v2/apps") + asJSON + `'{"id":"/web","cmd":"sleep 1000","cpus":0.1,"mem":16}'`)
	first.await(cli + "task list -o name" + trust + " >/run/tasks; test -s /run/tasks")
	first.run(`(n=0; until [ -e /run/stop ]; do n=$((n + 1)); sleep 0.2; ` + first.curl(password, "/v2/groups") + asJSON +
		`'{"id":"/g'$n'"}' && echo '"/g'$n'"' >>/run/acknowledged; done; touch /run/stopped) >/dev/null 2>&1 &`)
	expectNoLoss := func() {
		t.Helper()
		first.await(cli + "cluster" + trust)
		first.run(first.curl(password, "/v2/groups") + " >/run/groups; test -s /run/acknowledged; " +
			"while read -r id; do grep -qF $id /run/groups; done </run/acknowledged")
		first.run(cli + "task list -o name" + trust + " | diff - /run/tasks")
	}

	second.run("echo secret | stadion setup user alice --allow 'view /'")
	first.await("curl -fsS --cacert /var/lib/stadion/ca.crt -u alice:secret https://127.0.0.1:8443/v2/apps")

	third.destroy()
	first.expectFailure(cli+"cluster"+trust, "stadion setup replace "+third.host)
	first.expectFailure("stadion setup remove "+second.host, "would have no quorum")
	first.expectFailure("stadion setup recover --yes", "has a quorum")
	spare.run(joinCommand(t, first.run("stadion setup replace "+third.host)))
	for _, m := range []*machine{spare, second, first} {
		m.run("rm /etc/stadion/machine.pem")
		m.await("test -e /etc/stadion/machine.pem")
		m.run("for unit in stadion-etcd stadion-machine stadion; do systemctl stop $unit.service; systemctl start $unit.service; done")
		first.await(cli + "cluster" + trust)
	}
	first.await("touch /run/stop; test -e /run/stopped")
	expectNoLoss()

	second.destroy()
	spare.destroy()
	first.await("! stadion setup recover 2>&1 </dev/null | grep -q 'has a quorum'")
	first.run("stadion setup recover --yes")
	expectNoLoss()

	first.run(cli + "backup /run/backup" + trust + "; systemctl stop stadion-etcd.service")
	first.expectFailure("stadion setup recover /run/backup --yes", "newer than any backup")
	first.run("rm -r /var/lib/stadion/etcd; stadion setup recover /run/backup --yes")
	expectNoLoss()
}

// TestLostMachinesReturnAfterARecovery checks that two machines of the old cluster cannot control the tasks again. One of
// them boots after the recovery, and the other one has only been disconnected.
func TestLostMachinesReturnAfterARecovery(t *testing.T) {
	needLong(t)
	startNetwork(t)
	survivor := startMachine(t)
	rebooted := startMachine(t)
	disconnected := startMachine(t)
	output := survivor.run(create)
	password := find(t, output, `Password +(\w+)`)
	disconnected.run(joinCommand(t, rebooted.run(joinCommand(t, output))))
	const units = " stadion.service stadion-machine.service stadion-etcd.service"
	rebooted.run("systemctl stop" + units)
	disconnected.run("ip link set eth0 down")
	survivor.await("! stadion setup recover 2>&1 </dev/null | grep -q 'has a quorum'")
	output = survivor.run("stadion setup recover --yes")

	rebooted.expectFailure("timeout 60 stadion etcd-member", "recovered without it")
	rebooted.run("systemctl start" + units)
	disconnected.run("ip link set eth0 up")
	for _, m := range []*machine{rebooted, disconnected} {
		m.await("for unit in" + units + "; do if systemctl is-enabled $unit || systemctl is-active $unit; then exit 1; fi; done")
		m.expectFailure("stadion setup", "not a working member")
	}
	disconnected.run(joinCommand(t, rebooted.run(joinCommand(t, output))))
	survivor.await("STADION_USER=admin STADION_PASSWORD=" + password + " stadion cluster --ca-file /var/lib/stadion/ca.crt " +
		"--server https://" + survivor.host + ":8443")
}

// TestRecoverAfterLosingAllMachines follows the manual with a copy of a backup and of the shared files.
func TestRecoverAfterLosingAllMachines(t *testing.T) {
	needLong(t)
	startNetwork(t)
	lost := startMachine(t)
	fresh := startMachine(t)
	saved := t.TempDir()
	password := find(t, lost.run(create), `Password +(\w+)`)
	cli := "STADION_USER=admin STADION_PASSWORD=" + password + " stadion --server https://127.0.0.1:8443 --ca-file /var/lib/stadion/ca.crt "
	lost.await(lost.curl(password, "/v2/apps") + ` -H 'Content-Type: application/json' -d '{"id":"/web","cmd":"sleep 1000","mem":16}'`)
	lost.await(lost.curl(password, "/v2/tasks") + " | grep TASK_RUNNING")
	task := lost.run(cli + "task list -o name")
	lost.run(cli + "backup " + saved + "/backup; cp -r /etc/stadion/shared " + saved)
	lost.destroy()

	restore := create + " --restore " + saved + "/backup --http_credentials_file " + saved + "/shared/users"
	fresh.expectFailure(create+" --restore "+saved+"/shared/users", "backup")
	fresh.run(untouched)
	runWithKills(fresh, restore+" --http_permissions_file "+saved+"/shared/permissions", func() {})
	fresh.await(cli + "cluster")
	if restored := fresh.run(cli + "task list -o name"); restored != task {
		t.Errorf("the tasks are %q, want %q", restored, task)
	}

	// Another run must not return to the backup.
	fresh.run(cli + "scale /web 0; " + restore + "; " + fresh.curl(password, "/v2/apps/web") + ` | grep '"instances":0'`)

	fresh.run("cp " + saved + "/shared/trusted-cas.crt /etc/stadion/shared/")
	fresh.expectFailure("echo secret | stadion setup user alice", "must contain the cluster's CA")
}
