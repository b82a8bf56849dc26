package cli

import (
	"strconv"
	"strings"
	"testing"
)

func TestSetRemovesFields(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", `{"id": "/web", "cmd": "sleep 1000", "cpus": 0.1, "mem": 32, "instances": 0, "user": "ann",
		"env": {"A": "1", "a.b": "2"}, "labels": {"team": "shop"}, "constraints": [["hostname", "UNIQUE"]]}`)
	s.write("pod.json", `{"id": "/pod", "labels": {"team": "shop"}, "scaling": {"kind": "fixed", "instances": 0},
		"containers": [{"name": "c", "resources": {"cpus": 0.1, "mem": 32}, "exec": {"command": {"shell": "true"}}}]}`)
	s.run("stadion deploy web.json pod.json"+wait, 0)
	const show = wait + " >/dev/null 2>&1 && stadion show web --definition"
	s.run("stadion set /web env.a.b- labels.team- env.B=x-"+show, 0, `"A": "1"`, `"B": "x-"`, `!a\.b`, `!shop`)
	s.run("stadion set /web user- constraints=null"+show, 0, `!ann`, `!UNIQUE`, `"A": "1"`, `"mem": 32`)
	s.run("stadion list web", 0, `0 of 0`)
	s.run(`stadion set /web cmd- 'args=["sleep", "5"]'`+show, 0, `!"cmd"`, `"args"`)
	s.run("stadion set /web env.TYPO-", 2, `Cannot remove env.TYPO, because it is not set`)
	s.run("stadion set /web id-", 2, `append a dash`)
	s.run("stadion set /pod labels.team-"+wait+" >/dev/null 2>&1 && stadion show pod --definition", 0, `!shop`)
}

func TestFollowWaitsForFirstInstanceAndKeepsLongLines(t *testing.T) {
	const length = 200_000
	s, _ := startServerAndShell(t)
	s.write("web.json", `{"id": "/web", "cpus": 0.1, "mem": 32, "instances": 0,
		"cmd": "printf '%0`+strconv.Itoa(length)+`d\\nfinished\\n' 0; sleep 1000"}`)
	s.run("stadion deploy web.json"+wait, 0)
	s.run("stadion logs /web", 1, `No instance of /web has run yet`)
	logs := s.start("stadion logs -f /web").await("Waiting for the first instance")
	s.run("stadion scale /web 1"+noWait, 0)
	if out := logs.await("finished").all.String(); !strings.Contains(out, " "+strings.Repeat("0", length)+"\n") {
		t.Errorf("stadion logs -f printed %d lines, want one with %d digits", strings.Count(out, "\n"), length)
	}
}
