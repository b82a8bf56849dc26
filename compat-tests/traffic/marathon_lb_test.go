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
	"sync/atomic"
	"testing"
	"time"

	"stadion/cmd/stadion/incidents"
	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
	"stadion/core"
	"stadion/core/format"
	"stadion/core/pkitest"
	"stadion/marathonapi/types"
)

// reloadScript starts and reloads HAProxy as marathon-lb's image does.
const reloadScript = `if [ -s pid ]; then kill -USR2 "$(cat pid)"; else haproxy -W -db -f haproxy.cfg & echo $! >pid; fi`

// startQuietMarathonLBCluster is like startMarathonLBCluster, and fails the test if an alert fires.
func startQuietMarathonLBCluster(t *testing.T) *cluster {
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

	return startMarathonLBCluster(t, "--alertmanager_url", alertmanager.URL)
}

// degradedMessages holds the status of the alert AppDegraded in each message that startAlertingMarathonLBCluster has received.
var degradedMessages = make(chan string, 1000)

// startAlertingMarathonLBCluster is like startMarathonLBCluster with a webhook and shorter delays of alerts.
func startAlertingMarathonLBCluster(t *testing.T) *cluster {
	webhook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var message incidents.Message
		if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
			t.Error(err)
		}
		for _, alert := range message.Alerts {
			if alert.Labels["alertname"] == string(core.AlertAppDegraded) {
				t.Logf("%s %s: %s", time.Now().Format(time.TimeOnly), alert.Status, alert.Annotations["summary"])
				degradedMessages <- alert.Status
			}
		}
	}))
	t.Cleanup(webhook.Close)

	file := harness.NamedTempFile(t, "alerts.yaml", fmt.Sprintf("{webhooks: {team: {url: '%s'}}, routes: {/: 'webhook:team'}}", webhook.URL))
	return startMarathonLBCluster(t, "--alerts_file", file, "--test_settings=alerts_speedup=20")
}

// startMarathonLBCluster starts two servers that read the statistics of the real marathon-lb, which runs as an app and binds its usual
// ports.
func startMarathonLBCluster(t *testing.T, serverFlags ...string) *cluster {
	if *marathonLBPath == "" {
		t.Skip("needs -traffic.marathon-lb")
	}

	c := startServers(t, harness.ClusterOptions{Servers: 2, ServerFlags: append(serverFlags, "--marathon_lb=/marathon-lb")})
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
	harness.NoError(t, err)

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

// hangBehindMarathonLB lets every request hang during reloads of HAProxy and a failover. The problem must keep its beginning, and its alert
// must resolve only after the hang.
func hangBehindMarathonLB(s *site) {
	var isHanging atomic.Bool
	s.rate = 3
	s.clients = func(s *site) testapp.Sender {
		return func(n int) testapp.Result {
			r := s.request("/")
			if isHanging.Load() {
				r = s.request("/?wait=1m")
			}
			r.Timeout = 35 * time.Second // HAProxy gives up after 30 seconds.
			return s.send(r, n)
		}
	}
	s.start(s.define(oldVersion, nil))
	s.observe(15)

	degradation := func() *types.RequestDegradation {
		return decode[types.StatusDetail](s.t, s.call("GET", "/v2/status/apps"+s.id, nil)).Degradation
	}
	isHanging.Store(true)
	await(s.t, "the hang is reported", func() (bool, string) { return degradation() != nil, "" })
	since := degradation().Since

	// marathon-lb reloads HAProxy for each change of another app.
	other := newSite(s.session, "/other")
	hasFired := false
	reloadAndWatch := func() {
		s.put(other.define(version{Name: time.Now().String()}, nil), "?force=true")
		for range 40 {
			s.observe(1)
			if d := degradation(); d == nil || d.Since != since {
				s.t.Fatalf("the degradation is %+v during the hang, want one since %s", d, since)
			}
			for len(degradedMessages) > 0 {
				if hasFired = <-degradedMessages == "firing"; !hasFired {
					s.t.Fatal("the alert has resolved during the hang")
				}
			}
		}
	}

	for reloads := 0; !hasFired; reloads++ {
		if reloads == 7 {
			s.t.Fatal("no alert has fired")
		}
		reloadAndWatch()
	}
	s.replaceLeader(s.t, (*harness.Process).Kill)
	reloadAndWatch()
	reloadAndWatch()

	isHanging.Store(false)
	s.t.Logf("%s the hang has ended", time.Now().Format(time.TimeOnly))
	await(s.t, "the degradation ends", func() (bool, string) { return degradation() == nil, "" })

	// A new leader observes the requests for five minutes before it resolves an alert.
	for status, timeout := "", time.After(7*time.Minute); status != "resolved"; {
		select {
		case status = <-degradedMessages:
		case <-timeout:
			s.t.Fatal("the alert has not resolved after the hang")
		}
	}
}
