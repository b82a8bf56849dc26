package setup

import (
	"testing"

	"stadion/compat-tests/harness"
)

// expectUnitsRun checks that systemd runs all units of a server with a gateway, and has understood their files.
func expectUnitsRun(m *harness.SystemdMachine) {
	m.Await("for unit in stadion-etcd stadion-machine stadion stadion-gateway; do systemctl is-active $unit; done")
	m.Run("journalctl --no-pager _PID=1 >/run/journal; if grep '/stadion.*: Unknown' /run/journal; then false; fi")
}

func TestSetUpRebootAndRecoverUnderSystemd(t *testing.T) {
	startNetwork(t)
	harness.RequireProgram(t, "dig")
	shared := t.TempDir()
	lost := harness.StartSystemdMachine(t, shared)
	password := find(t, lost.Run(create+" --gateway"), `Password +(\w+)`)
	web := deployApp(t, lost.Machine, password, "web")

	lost.Reboot()
	later := deployApp(t, lost.Machine, password, "later")
	lost.Await("dig @127.0.0.1 later.marathon.mesos | grep NOERROR")
	expectUnitsRun(lost)

	lost.Run("cd /shared; cp /etc/stadion/backup.key .; " + localCLI(password) + "backup backup.tar.gz")
	lost.Destroy()

	blank := harness.StartSystemdMachine(t, shared)
	blank.Run("cd /shared; " + commandsInManual(t, "backup.md", "All machines are lost")[0])
	expectTasks(t, web, later, deployApp(t, blank.Machine, password, "new"))
}
