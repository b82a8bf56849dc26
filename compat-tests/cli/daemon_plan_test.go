package cli

import "testing"

// Plans count the instances of a daemon. They do not mistake its field instances, which turns it on, for a count.
func TestPlansCountDaemonInstances(t *testing.T) {
	s, _ := startServerAndShell(t, "--agents", "3")
	const fields = `{"id": "/shipper", "cmd": "sleep 1000", "cpus": 0.01, "mem": 16, `
	s.write("daemon.json", fields+`"instances": 1, "labels": {"STADION_DAEMON": "true"}}`)
	s.write("two.json", fields+`"instances": 2}`)
	s.write("one.json", fields+`"instances": 1}`)
	s.run("stadion deploy daemon.json"+wait+" && stadion list", 0, `3 of 3`)
	s.run("stadion scale /shipper 0 --dry-run", 0, `Scales /shipper from 3 to 0\.`)
	s.run("stadion deploy two.json --dry-run", 0, `Scales /shipper from 3 to 2\.`)
	s.run("stadion deploy one.json --dry-run", 0, `Scales /shipper from 3 to 1\.`)
	s.run("stadion scale /shipper 0 --yes"+wait+" && stadion scale /shipper 1"+wait+" && stadion deployment list --ended", 0,
		`turn off`, `turn on`)
	s.run("stadion deploy two.json --yes"+wait, 0)
	s.run("stadion deploy daemon.json --dry-run | tee plan && ! grep Scales plan", 0, `on every eligible agent`)
}
