package traffic

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/core"
	"stadion/core/format"
	"stadion/core/pkitest"
	"stadion/marathonapi/types"
)

// reloadScript starts and reloads HAProxy as marathon-lb's image does.
const reloadScript = `if [ -s pid ]; then kill -USR2 "$(cat pid)"; else haproxy -W -db -f haproxy.cfg & echo $! >pid; fi`

// startMarathonLBCluster starts two servers that read the statistics of the real marathon-lb, which runs as an app and binds its usual
// ports. No alert may fire.
func startMarathonLBCluster(t *testing.T) *cluster {
	if *marathonLBPath == "" {
		t.Skip("needs -traffic.marathon-lb")
	}

	alertmanager := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var alerts []struct{ Labels map[string]string }
		if err := json.NewDecoder(r.Body).Decode(&alerts); err != nil {
			t.Error(err)
		}
		for _, alert := range alerts {
			if alert.Labels["alertname"] != "Watchdog" {
				t.Errorf("Alertmanager has received %v, want only Watchdog", alert.Labels)
			}
		}
	}))
	t.Cleanup(alertmanager.Close)

	c := startServers(t, harness.ClusterOptions{
		Servers: 2, ServerFlags: []string{"--marathon_lb=/marathon-lb", "--alertmanager_url", alertmanager.URL},
	})
	c.proxyURL = "http://127.0.0.1:80"

	// Debian's interpreter is the one that finds the packages python3-requests, python3-jwt and python3-pycurl.
	command := fmt.Sprintf(`echo "$RELOAD" >reload.sh; exec /usr/bin/python3 -B %s --sse --health-check --group external `+
		`--marathon %s --auth-credentials admin:pw --haproxy-config "$PWD/haproxy.cfg" --ssl-certs %s --command "sh reload.sh" `+
		`--syslog-socket /dev/null`,
		filepath.Join(*marathonLBPath, "marathon_lb.py"), strings.Join(c.URLs(), " "), pkitest.New(t).Issue("lb.example", time.Hour))
	admin := &session{cluster: c, t: t, user: "admin"}
	admin.put(object{
		"id": "/marathon-lb", "cmd": command, "cpus": 0.1, "mem": 512,
		"upgradeStrategy": object{"minimumHealthCapacity": 0, "maximumOverCapacity": 0},
		"env":             object{"RELOAD": reloadScript, "HAPROXY_HEAD": relocatedHead(t), "PATH": os.Getenv("PATH")},
	}, "")
	return c
}

// relocatedHead returns marathon-lb's template HAPROXY_HEAD without the paths and the limit of open files of its image.
func relocatedHead(t *testing.T) string {
	printHead := exec.Command("/usr/bin/python3", "-B", "-c", "import config; print(config.ConfigTemplater().haproxy_head)")
	printHead.Dir = *marathonLBPath
	head, err := printHead.Output()
	must(t, err)

	return strings.NewReplacer("/marathon-lb/", *marathonLBPath+"/", "/var/run/haproxy/", "unix@", "/var/state/haproxy/", ".",
		"maxconn 50000", "maxconn 400").Replace(string(head))
}

// observeThroughMarathonLB releases 20 good versions, restarts marathon-lb, and then breaks one instance. Its check for problems is
// stricter than the absence of alerts, because most alerts fire only after a problem has lasted for minutes.
func observeThroughMarathonLB(s *site) {
	s.instances = 3
	s.clients = browseWithSlowTenth
	s.start(s.define(oldVersion, nil))

	wantNoProblems := func() {
		for _, c := range decode[types.AlertConditions](s.t, s.call("GET", "/v2/alerts/conditions", nil)).Conditions {
			if c.Name == core.AlertGatewayStale || (c.Name == core.AlertAppDegraded && string(c.Path) == s.id) {
				s.t.Fatalf("a harmless situation has the condition %+v", c)
			}
		}
	}
	awaitRequests := func() {
		await(s.t, "the status shows requests", func() (bool, string) {
			wantNoProblems()
			status := s.call("GET", "/v2/status/apps"+s.id, nil)
			return len(decode[types.StatusDetail](s.t, status).Traffic) > 0, status
		})
	}

	awaitRequests()
	for n := range 20 {
		s.put(s.define(version{Name: fmt.Sprint("v", n)}, nil), "")
		await(s.t, "the release finishes", func() (bool, string) {
			wantNoProblems()
			return len(s.listDeployments(s.id)) == 0, ""
		})
	}
	s.t.Logf("20 releases: %s", s.load.Results())

	s.call("POST", "/v2/apps/marathon-lb/restart", nil)
	for range 70 {
		s.observe(1)
		wantNoProblems()
	}
	awaitRequests()
	s.t.Logf("after the restart of marathon-lb: %s", s.load.Results())

	task := s.readApp(s.id).Tasks[0]
	if result := requestTask(task, "/be-broken"); result.Status != http.StatusOK {
		s.t.Fatalf("break the instance: %v", result.Err)
	}
	brokenAt := time.Now()
	await(s.t, "stadion why names the instance", func() (bool, string) {
		output, _ := s.run("", "why", s.id)
		return strings.Contains(output, format.ShortID(task.ID)), output
	})

	output, _ := s.run("", "why", s.id)
	s.t.Logf("the instance was named after %s:\n%s", time.Since(brokenAt).Round(time.Second), output)
	if elapsed := time.Since(brokenAt); elapsed > 2*time.Minute {
		s.t.Errorf("the instance was named after %s, want at most 2m", elapsed)
	}
}
