package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// alertTimeout is shorter than the 4 minutes after which Alertmanager resolves an alert on its own.
const alertTimeout = 3 * time.Minute

const crashingApp = `{"id":"/shop/web","cmd":"exit 3","cpus":0.01,"mem":32,"backoffSeconds":0,"labels":{"STADION_ALERT":%q}}`

// speedUpAlerts makes the servers of a test turn the alert controller's minutes into seconds.
func speedUpAlerts(t *testing.T) { t.Setenv("MARATHON_TEST_SETTINGS", "alerts_speedup=60") }

// webhook records the messages that it receives.
type webhook struct {
	*httptest.Server
	mu       sync.Mutex
	messages []string // "STATUS ALERTNAME RECEIVER" and the body
}

func newWebhook(t *testing.T) *webhook {
	w := &webhook{}
	w.Server = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var payload struct {
			Status       string
			CommonLabels map[string]string
		}
		_ = json.Unmarshal(body, &payload) // A malformed message matches no pattern.
		w.mu.Lock()
		defer w.mu.Unlock()
		w.messages = append(w.messages, fmt.Sprintf("%s %s %s %s", payload.Status, payload.CommonLabels["alertname"],
			payload.CommonLabels["receiver"], body))
	}))
	t.Cleanup(w.Close)
	return w
}

func (w *webhook) matching(pattern string) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	re := regexp.MustCompile(pattern)
	return slices.DeleteFunc(slices.Clone(w.messages), func(m string) bool { return !re.MatchString(m) })
}

func (w *webhook) await(t *testing.T, pattern string) {
	t.Helper()
	harness.Await(t, alertTimeout, "the webhook receives "+pattern, func() (bool, string) {
		return len(w.matching(pattern)) > 0, fmt.Sprint(w.matching(""))
	})
}

// writeConfig replaces a file atomically.
func writeConfig(t *testing.T, file, format string, args ...any) string {
	t.Helper()
	if err := os.WriteFile(file+".new", fmt.Appendf(nil, format, args...), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(file+".new", file); err != nil {
		t.Fatal(err)
	}
	return file
}

// startCounterpart runs an installed program until the test finishes, and waits until readyURL responds.
func startCounterpart(t *testing.T, readyURL, program string, args ...string) {
	t.Helper()
	if cache, err := os.UserCacheDir(); err == nil {
		t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Join(cache, "stadion", program, "bin"))
	}
	harness.RequireProgram(t, program)
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.SysProcAttr = t.TempDir(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	awaitURL(t, readyURL, "")
}

// awaitURL waits until a URL responds with status 200 and a body that matches a pattern.
func awaitURL(t *testing.T, url, pattern string) {
	t.Helper()
	harness.Await(t, alertTimeout, url+" matches "+pattern, func() (bool, string) {
		response, err := http.Get(url)
		if err != nil {
			return false, err.Error()
		}
		body := harness.ReadAll(response.Body, nil)
		return response.StatusCode == http.StatusOK && regexp.MustCompile(pattern).MatchString(body), body
	})
}

// A crashing app raises and resolves an alert in a real Alertmanager.
func TestCrashingAppAlertsAlertmanager(t *testing.T) {
	speedUpAlerts(t)
	hook, address := newWebhook(t), fmt.Sprint("127.0.0.1:", harness.NewPorts(t).Next(t))
	config := writeConfig(t, filepath.Join(t.TempDir(), "alertmanager.yaml"), `
route: {receiver: test, group_by: [alertname], group_wait: 0s, group_interval: 1s}
receivers: [{name: test, webhook_configs: [{url: %q}]}]`, hook.URL)
	startCounterpart(t, "http://"+address+"/-/ready", "prometheus-alertmanager", "--config.file", config,
		"--storage.path", t.TempDir(), "--web.listen-address", address, "--cluster.listen-address=")
	s := harness.Dev(t, "--alertmanager_url", "http://"+address, "--external_url", "https://stadion.example.com/")
	stream := s.OpenEvents("event_type=alert_started&event_type=alert_ended", nil)
	s.Must("POST", "/v2/apps", fmt.Sprintf(crashingApp, "#web"))
	hook.await(t, `^firing Watchdog`)
	hook.await(t, `^firing AppRestarting #web .*"app":"/shop/web","group":"/shop".*"severity":"warning".*`+
		`"summary":"Tasks keep failing. The task exited with code.*"generatorURL":"https://stadion.example.com/ui/apps/shop/web"`)
	s.Must("PATCH", "/v2/apps/shop/web?force=true", `{"cmd":"sleep 600"}`)
	hook.await(t, `^resolved AppRestarting #web`)
	for _, kind := range []string{"alert_started", "alert_ended"} {
		stream.Next(alertTimeout, kind, func(e harness.Event) bool {
			return e.Data["eventType"] == kind && e.Data["name"] == "AppRestarting" && e.Data["path"] == "/shop/web"
		})
	}
}

// Alerts reach a real mail server and a webhook, whose URL is reloaded and never revealed.
func TestAlertsAreDeliveredDirectly(t *testing.T) {
	speedUpAlerts(t)
	ports, hook := harness.NewPorts(t), newWebhook(t)
	smtp, inbox := fmt.Sprint("127.0.0.1:", ports.Next(t)), fmt.Sprint("127.0.0.1:", ports.Next(t))
	startCounterpart(t, "http://"+inbox+"/readyz", "mailpit", "--smtp", smtp, "--listen", inbox, "--smtp-disable-rdns",
		"--smtp-tls-cert", "sans:relay.example", "--smtp-tls-key", "sans:relay.example", "--smtp-require-starttls",
		"--disable-version-check", "--database", filepath.Join(t.TempDir(), "mail.db"))
	const config, secret = "mailDomains: [example.com]\nwebhooks: {shop: {url: '%s/%s'}}", "Zq7kX2vB9mWc4TnR8yHs"
	file := writeConfig(t, filepath.Join(t.TempDir(), "alerts.yaml"), config, "http://127.0.0.1:1", secret)
	s := harness.Dev(t, "--alerts_file", file, "--mail_server", smtp, "--mail_from", "stadion@example.com",
		"--logging_level", "debug")
	stream := s.OpenEvents("event_type=alert_started", nil)
	for _, label := range []string{"web", "mail:web@evil.example", "webhook:other", "#web"} {
		got := s.Do("POST", "/v2/apps", fmt.Sprintf(crashingApp, label))
		if got.Status != 422 || !strings.Contains(string(got.Body), "/labels/STADION_ALERT") {
			t.Errorf("POST with the receiver %s = %d %s, want 422 with the label's path", label, got.Status, got.Body)
		}
	}
	s.Must("POST", "/v2/apps", fmt.Sprintf(crashingApp, "mail:web@example.com, webhook:shop"))
	awaitURL(t, "http://"+inbox+"/api/v1/search?query=AppRestarting",
		`"Address":"web@example.com".*"Subject":"AppRestarting: 1 firing".*/shop/web \(warning\): Tasks keep failing`)
	awaitResponse(t, s, "/metrics", `alerts.failures.counter":\{"count":[1-9]`)
	awaitResponse(t, s, "/metrics", `alerts.sent.counter":\{"count":[1-9]`)
	awaitResponse(t, s, "/metrics", `alerts.active.gauge":\{"value":[1-9]`)
	writeConfig(t, file, config, hook.URL, secret)
	hook.await(t, `^firing AppRestarting webhook:shop`)

	writeConfig(t, file, "webhooks: %s", secret)
	awaitResponse(t, s, "/metrics", `files.refused.gauge":\{"value":1\b`)
	event, _ := stream.Next(alertTimeout, "alert_started", func(harness.Event) bool { return true })
	s.Must("PATCH", "/v2/apps/shop/web?force=true", `{"cmd":"sleep 600"}`)
	hook.await(t, `^resolved AppRestarting webhook:shop`)
	awaitURL(t, "http://"+inbox+"/api/v1/messages", `"Subject":"AppRestarting: 1 resolved"`)
	harness.CheckServerDoesNotLeak(t, s, secret, s.RunningTasks(t, "/shop/web", 1)[0], fmt.Append(nil, event, hook.matching("")))

	writeConfig(t, file, "mailDomains: [example.com]")
	awaitResponse(t, s, "/v2/apps/shop/web/explain", `a label is ignored: the receiver webhook:shop requires`)
	s.Must("PATCH", "/v2/apps/shop/web?force=true", `{"instances":0}`)
}

// A failed job is routed like the apps of its group, and the web UI shows its alert.
func TestFailedJobRaisesAlert(t *testing.T) {
	speedUpAlerts(t)
	hook := newWebhook(t)
	s := harness.Dev(t, "--alerts_file", writeConfig(t, filepath.Join(t.TempDir(), "alerts.yaml"),
		"webhooks: {shop: {url: %q}}\nroutes: {/shop: 'webhook:shop'}", hook.URL))
	s.Must("POST", "/v1/jobs", `{"id":"shop.report","run":{"cmd":"exit 1","cpus":0.01,"mem":32,"disk":0}}`)
	s.Must("POST", "/v1/jobs/shop.report/runs", nil)
	hook.await(t, `^firing JobFailed webhook:shop .*"group":"/shop","job_id":"metronome/shop.report"`)
	awaitResponse(t, s, "/ui/alerts", `jobs/metronome/shop.report">/shop/report</a>`)
	awaitResponse(t, s, "/ui/jobs/metronome/shop.report", `>JobFailed</a>`)
}

// simulatedCluster is an etcd and an emulated Mesos with simulated agents, which outlive their servers.
type simulatedCluster struct {
	t          *testing.T
	ports      *harness.Ports
	faults     *harness.API
	serverArgs []string
}

func newSimulatedCluster(t *testing.T, agents int, flags ...string) *simulatedCluster {
	c := &simulatedCluster{t: t, ports: harness.NewPorts(t)}
	faultsPort := strconv.Itoa(c.ports.Next(t))
	_, master := harness.Minimesos(t, t.TempDir(), "--simulated", "--agents", strconv.Itoa(agents), "--faults_port", faultsPort)
	c.faults = harness.NewAPI(t, "http://127.0.0.1:"+faultsPort)
	c.serverArgs = append([]string{"server", "--master", master, "--etcd_endpoints", harness.StartEtcd(t, c.ports).Endpoint,
		"--hostname", "127.0.0.1", "--http_address", "127.0.0.1", "--etcd_lease_ttl", "60s"}, flags...)
	return c
}

func (c *simulatedCluster) startServer() *harness.Server {
	p := harness.Start(c.t, append(slices.Clone(c.serverArgs), "--http_port", strconv.Itoa(c.ports.Next(c.t)))...)
	return &harness.Server{Process: p, API: harness.NewAPI(c.t, p.Ready())}
}

// With direct delivery, losing 500 agents produces one message to the operators, and a new leader does not repeat it. Teams hear about
// their own apps.
func TestLosing500AgentsProducesOneMessage_Slow(t *testing.T) {
	const agents, lost = 1100, 500
	speedUpAlerts(t)
	hook := newWebhook(t)
	file := writeConfig(t, filepath.Join(t.TempDir(), "alerts.yaml"),
		"webhooks: {ops: {url: %q}, team: {url: %[1]q}}\nops: webhook:ops", hook.URL)
	cluster := newSimulatedCluster(t, agents, "--alerts_file", file)
	s := cluster.startServer()
	apps := map[string]int{"/expunged": 0, "/kept": 3600} // seconds until an unreachable instance is expunged
	for id, seconds := range apps {
		s.Must("POST", "/v2/apps", fmt.Sprintf(`{"id":%q,"cmd":"sleep 600","cpus":0.01,"mem":32,"instances":%d,
			"portDefinitions":[],"constraints":[["hostname","UNIQUE"]],
			"unreachableStrategy":{"inactiveAfterSeconds":0,"expungeAfterSeconds":%d}}`, id, agents, seconds))
	}
	awaitResponse(t, s, "/v2/deployments", `^\[\]`)
	awaitResponse(t, s, "/v2/alerts", `"total":0`)
	var list struct{ Tasks []struct{ Host string } }
	s.Get("/v2/apps/kept/tasks", &list)
	for n, task := range list.Tasks[:lost] {
		// On a slow machine, alerts can start before a tenth of the agents is lost, so the apps get their receiver only then.
		if n == agents/10 {
			awaitResponse(t, s, "/v2/alerts", `Lost 110 of`)
			for id := range apps {
				s.Must("PATCH", "/v2/apps"+id, `{"labels":{"STADION_ALERT":"webhook:team"}}`)
			}
		}
		cluster.faults.Must("POST", "/lose_agent?host="+task.Host, nil)
		cluster.faults.Must("POST", "/expire_agent?host="+task.Host, nil)
	}
	awaitResponse(t, s, "/v2/alerts?id=/expunged", `AppDegraded`)
	// The alert of a new app starts long after a message about the first one is due.
	s.Must("POST", "/v2/apps", `{"id":"/next","cmd":"true","cpus":1000,"labels":{"STADION_ALERT":"webhook:team"}}`)
	awaitResponse(t, s, "/v2/alerts?id=/next", `AppDegraded`)
	awaitResponse(t, s, "/v2/alerts", `Lost 500 of 1,?100 agents`)
	// An overloaded machine can cause brief outages before the loss, each with a firing and a resolved message.
	harness.Await(t, alertTimeout, "one message about an outage is unresolved", func() (bool, string) {
		firing := hook.matching("^firing ClusterOutage webhook:ops")
		return len(firing) == len(hook.matching("^resolved ClusterOutage"))+1, fmt.Sprint(hook.matching(""))
	})
	harness.Await(t, alertTimeout, "the team is notified", func() (bool, string) {
		return len(hook.matching("^firing AppDegraded webhook:team")) > 0, fmt.Sprint(hook.matching(""))
	})
	outageMessages := len(hook.matching(`^\w+ ClusterOutage`))
	startTimes := func() (times []string) {
		pattern := regexp.MustCompile(`"AppDegraded","path":"[^"]+"[^{}]*"startedAt":"([^"]+)"`)
		for _, match := range pattern.FindAllStringSubmatch(string(s.Must("GET", "/v2/alerts?id=/expunged", nil).Body), -1) {
			times = append(times, match[1])
		}
		return times
	}
	before := startTimes()

	s.Stop()
	s = cluster.startServer()
	s.Must("POST", "/v2/apps", `{"id":"/late","cmd":"true","cpus":1000,"labels":{"STADION_ALERT":"webhook:team"}}`)
	awaitResponse(t, s, "/v2/alerts?id=/late", `AppDegraded`) // starts after the new leader's quiet period
	after := startTimes()
	if len(before) != 1 || !slices.Equal(after, before) {
		t.Errorf("start of AppDegraded after the failover = %v, want %v", after, before)
	}
	if got := hook.matching(`^\w+ ClusterOutage`); len(got) != outageMessages {
		t.Errorf("messages after losing %d agents = %q, want only those about the outage from before the failover", lost, got)
	}
}
