package cli

import (
	"path/filepath"
	"strconv"
	"testing"

	"stadion/compat-tests/harness"
)

// U-25: drain --wait does not report success while a job or a workflow step is running on the agent.
func TestDrainWaitsForRuns(t *testing.T) {
	s, _ := startServerAndShell(t)
	untilExists := func(name string) string {
		return `{cpus: 0.01, mem: 32, disk: 0, cmd: "until [ -e ` + filepath.Join(s.dir, name) + ` ]; do sleep 0.1; done"}`
	}
	s.write("jobs.yaml", "id: backup\nrun: "+untilExists("job-done")+
		"\n---\nid: flow\nsteps:\n- {id: first, run: "+untilExists("step-done")+"}\n")
	s.run("stadion deploy jobs.yaml && stadion run backup --wait=false && stadion run flow"+noWait, 0)
	s.until("stadion agent show 127.0.0.1 -o yaml", `^instances: 2$`)

	s.run("stadion agent drain 127.0.0.1 -y --wait --timeout 1s", 3, `waits for 2 instances`, `!is drained`)
	s.write("job-done", "")
	s.until("stadion agent show 127.0.0.1 -o yaml", `^instances: 1$`)
	s.run("stadion agent show 127.0.0.1", 0, `Draining`)
	waiting := s.start("stadion agent drain 127.0.0.1 -y --wait")
	s.write("step-done", "")
	waiting.expectExit(0, `is drained`)
}

func TestDrainDoesNotWaitForAppThatIsDown(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("sick.json", app("/sick", `,"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0},
		"healthChecks":[{"protocol":"COMMAND","command":{"value":"false"}}]`))
	s.run("stadion deploy sick.json"+noWait, 0)
	s.until("stadion cluster api /v2/tasks", `TASK_RUNNING`)
	s.run("stadion deployment stop /sick", 0)
	s.run("stadion agent drain 127.0.0.1 -y --timeout 30s", 0, `Not waiting for /sick to recover`, `is drained`)
}

// An app that stops first leaves the agent before its replacement runs.
func TestDrainWaitsForReplacements(t *testing.T) {
	t.Parallel()
	s := newShell(t, harness.Dev(t, "--simulated", "--agents", "2").URL)
	const stopsFirst = `,"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}`
	s.write("single.json", app("/single", stopsFirst))
	s.run("stadion agent drain 127.0.0.2 -y && stadion deploy single.json"+wait, 0)

	s.run("stadion agent drain 127.0.0.1 -y --timeout 4s", 3, `/single.* 0 of 1`, `Details: stadion why /single`, `!is drained`)
	s.run("stadion agent drain 127.0.0.1 -y --timeout 1s", 3, `Details: stadion why /single`, `!is drained`)
	s.run("stadion agent drain 127.0.0.2 -y --timeout 20s", 0, `is drained`, `!/single`)
	s.run("stadion agent drain 127.0.0.1 --end --dry-run", 0, `Nothing was changed`)
	s.run("stadion agent drain 127.0.0.1 --end", 0)
	s.until("stadion list /single", `1 of 1`)

	// An app that still has an instance does not delay the command.
	s.write("short.json", app("/short", stopsFirst+`,"instances":2,"constraints":[["hostname","UNIQUE"]]`))
	s.run("stadion agent drain 127.0.0.2 --end && stadion deploy short.json"+wait, 0)
	s.run("stadion scale /short 3"+noWait, 0)
	s.run(`stadion cluster api DELETE "/v2/deployments/$(stadion deployment list -o name | head -1)?force=true"`, 0)
	s.run("stadion agent drain 127.0.0.1 -y --timeout 20s", 0, `/short has only 1 of 3 instances ready`, `is drained`)
	s.run("stadion list /single", 0, `1 of 1`)

	// The loss of its last instance does, although the app lacked instances before.
	s.run("stadion delete /single -y", 0)
	s.run("stadion agent drain 127.0.0.2 -y --timeout 4s", 3, `Details: stadion why /short`, `!is drained`)
}

// The replacement of an app that runs on every agent fits nowhere.
func TestDrainWithAppOnEveryAgent(t *testing.T) {
	t.Parallel()
	s := newShell(t, harness.Dev(t, "--simulated", "--agents", "2").URL)
	const everywhere = `,"instances":5,"constraints":[["hostname","UNIQUE"]]`
	s.write("all.json", app("/yielding", everywhere+`,"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}`)+
		app("/strict", everywhere))
	s.run("stadion deploy all.json"+noWait, 0)
	s.until("stadion agent show 127.0.0.1 -o yaml", `^instances: 2$`)
	s.until("stadion list /strict", `Waiting`)

	s.run("stadion agent drain 127.0.0.1 -y --timeout 5s", 3, `task kill /strict --host 127.0.0.1 --wait=false`, `!fits on 127.0.0.1`)
	s.run("stadion task kill /strict --host 127.0.0.1 --wait=false -y", 0)
	s.run("stadion agent drain 127.0.0.1 -y --timeout 30s", 0, `is drained`)
}

// F16: when most machines never return, failed instances on the remaining machines are still replaced, the commands
// explain safe mode, and the lost instances are replaced after the timeout without operator action.
func TestSafeModeAfterLosingMachines(t *testing.T) {
	t.Parallel()
	ports := harness.NewPorts(t)
	etcd := harness.StartEtcd(t, ports)
	faultsPort := strconv.Itoa(ports.Next(t))
	_, master := harness.Minimesos(t, t.TempDir(), "--simulated", "--agents", "3", "--faults_port", faultsPort)
	faults, port := harness.NewAPI(t, "http://127.0.0.1:"+faultsPort), strconv.Itoa(ports.Next(t))
	startServer := func(timeout string) *harness.Process {
		return harness.Start(t, "server", "--master", master, "--etcd_endpoints", etcd.Endpoint, "--hostname",
			"127.0.0.1", "--http_address", "127.0.0.1", "--http_port", port, "--etcd_lease_ttl", "60s",
			"--safe_mode_timeout", timeout)
	}
	server := startServer("1h")
	api := harness.NewAPI(t, server.Ready())
	s := newShell(t, "http://127.0.0.1:"+port)
	s.write("shop.json", app("/shop", `,"constraints":[["hostname","IS","127.0.0.1"]]`))
	s.write("workers.json", app("/workers", `,"instances":24,"portDefinitions":[],"constraints":[["hostname","GROUP_BY"]]`))
	s.run("stadion agent drain 127.0.0.1 -y && stadion deploy workers.json"+wait, 0)
	s.run("stadion agent drain 127.0.0.1 --end && stadion deploy shop.json"+wait, 0)

	for _, host := range []string{"127.0.0.2", "127.0.0.3"} {
		faults.Must("POST", "/lose_agent?host="+host, nil, 200)
		faults.Must("POST", "/expire_agent?host="+host, nil, 200)
	}
	s.until("stadion cluster", `Safe mode is active on mesos: more than half of its instances`)
	s.run("stadion why /workers", 0, `Safe mode is active on mesos`)
	api.Must("DELETE", "/v2/safemode?engine=nomad", nil, 400)
	s.run("stadion scale /shop 2"+wait, 0)
	s.run("stadion why /shop", 0, `!afe mode`)

	server.Stop()
	startServer("1s").Ready()
	s.until("stadion list workers", `/workers +Running +24 of 24`)
	s.run("stadion cluster", 0, `!afe mode`)
}
