package cli

import (
	"strconv"
	"testing"

	"stadion/compat-tests/harness"
)

// The commands name a missing isolator and the agents that Mesos has taken out of service.
func TestCommandsNameWhatMesosLacks(t *testing.T) {
	t.Parallel()
	ports := harness.NewPorts(t)
	etcd := harness.StartEtcd(t, ports)
	_, master := harness.Minimesos(t, t.TempDir(), "--simulated", "--agents", "3", "--isolation", "filesystem/linux")
	port := strconv.Itoa(ports.Next(t))
	harness.Start(t, "server", "--master", master, "--etcd_endpoints", etcd.Endpoint, "--hostname", "127.0.0.1",
		"--http_address", "127.0.0.1", "--http_port", port, "--etcd_lease_ttl", "60s").Ready()
	s := newShell(t, "http://127.0.0.1:"+port)

	s.write("plain.json", app("/plain", ""))
	s.run("stadion deploy plain.json"+wait, 0)
	s.until("stadion cluster", `volume/secret`)
	s.run("stadion cluster", 0, `!ACL`)
	s.run("stadion cluster end-safe-mode", 0, `not active`)

	s.write("web.json", app("/web", `,"container":{"type":"MESOS","volumes":[{"containerPath":"f","content":"x"}]}`))
	s.until("stadion deploy web.json --dry-run 2>&1; echo code $?", `code 2`)
	s.run("stadion deploy web.json"+noWait, 0)
	s.until("stadion why /web", `volume/secret`)
	s.run("stadion cluster", 1, `/web: .*volume/secret`)

	mesos := harness.NewAPI(t, "http://"+master)
	var list struct {
		Slaves []struct{ ID, Hostname string }
	}
	mesos.Get("/slaves", &list)
	agents := list.Slaves
	mesos.Must("POST", "/api/v1", `{"type":"DRAIN_AGENT","drain_agent":{"agent_id":{"value":"`+agents[0].ID+`"}}}`)
	mesos.Must("POST", "/api/v1", `{"type":"DEACTIVATE_AGENT","deactivate_agent":{"agent_id":{"value":"`+agents[1].ID+`"}}}`)
	s.until("stadion agent list", agents[0].Hostname+` +Drained`)
	s.until("stadion agent list", agents[1].Hostname+` +Deactivated`)

	s.write("tied.json", app("/tied", `,"constraints":[["hostname","IS","`+agents[1].Hostname+`"]]`))
	s.run("stadion deploy tied.json"+noWait, 0)
	s.until("stadion why /tied", `deactivated`)
}
