package cli

import "testing"

// Every ID that a command prints is accepted by the other commands and by the API.
func TestPrintedIDsAreAccepted(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", `{"id":"/web","cmd":"echo hello; sleep 1000","cpus":0.01,"mem":16,"instances":3}`)
	s.run("stadion deploy web.json"+wait, 0)
	s.run(`stadion show /web | awk '$2 == "Running" && length($1) == 5 {print $1}' | head -3 > ids; wc -l < ids`, 0, `^ *3$`)
	const first, second, third = "$(sed -n 1p ids)", "$(sed -n 2p ids)", "$(sed -n 3p ids)"
	for _, line := range []string{"logs " + first, "task show " + first, "cluster api /v2/tasks/" + first + "/logs"} {
		s.until("stadion "+line, `hello`)
	}
	s.run("stadion task files "+first+" && stadion exec "+first+" true", 0, `stdout`)
	s.run("stadion task kill "+first+" --scale"+wait, 0)
	s.run("stadion logs "+first+" && stadion task show "+first, 0, `^hello`, `Ended`)
	s.run("stadion cluster api DELETE /v2/apps/web/tasks/"+second, 0, `"appId": "/web"`)
	s.run(`echo "{\"ids\": [\"`+third+`\"]}" | stadion cluster api POST /v2/tasks/delete -`, 0, `"appId": "/web"`)

	const printed = `$(stadion deployment list | awk '$2 == "/web" {print $1}')`
	s.run("stadion set /web mem=9999999 --wait=false && stadion rollback "+printed+wait, 0)
	s.run("stadion set /web mem=9999999 --wait=false && stadion cluster api DELETE /v2/deployments/"+printed, 0)
	s.run("stadion cluster api /v2/apps/web/versions/v1", 0, `"mem": 16`)

	s.run("stadion init --job report | stadion deploy -", 0)
	run := s.run("stadion run report --wait", 0)
	s.run("stadion logs $(stadion show report "+run+" | tail -1 | cut -d' ' -f1)", 0, `Hello from report`)
}

func TestHistoryNamesTheLaunchThatCrashed(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", `{"id":"/web","cpus":0.01,"mem":16,
		"cmd":"case $MESOS_TASK_ID in *.1) echo crashed; exit 1;; esac; seq 200; sleep 1000"}`)
	s.run("stadion deploy web.json"+noWait, 0)
	s.until("stadion logs /web", `^200`)

	const launch = `ID=$(stadion history /web | sed -n 's/.* \([^ ]*\) on .*/\1/p'); `
	s.run(launch+"stadion logs $ID", 0, `^crashed`)
	s.run(launch+"stadion cluster api /v2/tasks/$ID/logs", 0, `^crashed`)
	s.run(launch+"stadion logs ${ID%.1}", 0, `^200`, `previous task: stadion logs \w{5}\.1$`)
	s.run(launch+"stadion logs ${ID%.1} --ended", 0, `^crashed`)
	s.run(launch+"stadion logs ${ID%.1}.2", 0, `^200`, `!^1$`)
	s.run(launch+"stadion logs ${ID%.1}.3", 2)

	s.run("stadion logs /web --tail 0", 0, `!.`)
	s.run("stadion logs /web --tail all", 0, `^1$`)
	s.run("stadion logs /web --tail -1", 0, `^1$`)
}
