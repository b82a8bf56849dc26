package metrics

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/core"
	"stadion/core/pkitest"
	"stadion/marathonapi/types"
)

const packaging = "../../cmd/stadion/packaging/"

const prometheusConfig = `
global: {scrape_interval: 2s, evaluation_interval: 2s}
rule_files: [rules.yaml]
scrape_configs:
  - job_name: stadion
    metrics_path: /metrics/prometheus
    params: {local: ["true"]}
    static_configs: [{targets: [%q, %q]}]
  - job_name: stadion-gateway
    static_configs: [{targets: [%q]}]
`

// monitored is a cluster of two servers and a gateway, and the Prometheus that scrapes them.
type monitored struct {
	*run
	cluster    *harness.Cluster
	gateway    *harness.Gateway
	etcdLinks  []*harness.Link
	backupDir  string
	chartsFile string // --prometheus_file
	prometheus *harness.API
}

// TestPrometheusSeesAppsAndFiresTheRules_Slow causes the faults behind the rules for apps, gateways, writes and backups. It then
// runs every query of the dashboard, and reads the charts after a failover.
func TestPrometheusSeesAppsAndFiresTheRules_Slow(t *testing.T) {
	harness.RequireProgram(t, "prometheus")
	m := startMonitored(t)
	m.Must(http.MethodPost, "/v2/apps", object{"id": "/web", "cmd": "exec python3 -S -m http.server $PORT0 --bind $HOST",
		"cpus": 0.1, "mem": 64, "labels": object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "web.example.com"},
		"portDefinitions": []any{object{"port": 0}}, "healthChecks": []any{object{"protocol": "HTTP", "intervalSeconds": 1}}})
	m.Must(http.MethodPost, "/v2/apps", `{"id": "/suspended", "cmd": "true", "instances": 0}`)
	m.Must(http.MethodPost, "/v1/jobs", `{"id": "report", "run": {"cmd": "true", "cpus": 0.1, "mem": 32, "disk": 0}}`)
	m.Must(http.MethodPost, "/v1/jobs/report/runs", nil)
	m.AwaitDeployments(m, limit)

	m.startPrometheus()
	m.awaitOne(`sum(up) == 3`)
	m.awaitOne(`marathon_stadion_app_instances_healthy{app="/web"} == 1`)
	m.awaitOne(`marathon_stadion_app_memory_requested_bytes{app="/web"} == 64 * 2^20`)
	m.awaitOne(`time() - marathon_stadion_job_last_success_timestamp_seconds{job_name="/report"} < 600`)
	m.awaitOne(firing("GatewayCertificateExpiring"))
	m.awaitOne(`absent(ALERTS{alertname=~"Stadion(AppDown|GatewayErrors|WritesSlow)"})`)

	m.repeatUntilOne(firing("WritesSlow"), m.writeSlowly)
	m.repeatUntilOne(firing("GatewayErrors"), m.requestError)

	m.awaitOne(firing("BackupOld"))
	m.placeBackup(time.Minute)
	m.awaitOne("absent(" + firing("BackupOld") + ")")

	m.Must(http.MethodPost, "/v2/apps", `{"id": "/broken", "cmd": "exit 1", "cpus": 0.1, "mem": 32, "backoffSeconds": 300,
		"healthChecks": [{"protocol": "TCP"}], "portDefinitions": [{"port": 0}]}`)
	m.awaitOne(`ALERTS{alertname="StadionAppDown", alertstate="firing", severity="critical", app="/broken"}`)
	m.checkDashboard()

	m.Must(http.MethodDelete, "/v2/apps/broken?force=true", nil)
	m.Must(http.MethodDelete, "/v1/jobs/report", nil)
	m.awaitOne(`absent({app="/broken"}) and on () absent({job_name="/report"})`)

	leader := m.cluster.FindLeader()
	stoppedAt := core.NewTimestamp(time.Now())
	leader.Process().Stop()
	m.awaitOne(fmt.Sprintf(`marathon_stadion_app_instances_healthy{app="/web", instance!=%q} == 1`, hostOf(leader.URL)))
	m.awaitOne(`marathon_stadion_app_instances_desired{app="/web"}`)

	m.API = m.cluster.FindLeader().API
	m.awaitChartsBefore(stoppedAt, "id=/web", types.QuantityRequests, types.QuantityErrors, types.QuantityLatency, types.QuantityMemory)
	m.awaitChartsBefore(stoppedAt, "", types.QuantityRunning)
}

// awaitChartsBefore waits until the leader's charts have positive values from before the given time.
func (m *monitored) awaitChartsBefore(before core.Timestamp, query string, quantities ...types.Quantity) {
	// A minute is read from Prometheus only once it is over.
	harness.Await(m.T, limit+time.Minute, "the charts reach across the failover", func() (bool, string) {
		var data types.Charts
		body := m.Must(http.MethodGet, "/v2/status/charts?period=1h&"+query, nil).Body
		harness.NoError(m, json.Unmarshal(body, &data))

		found := 0
		for _, chart := range data.Charts {
			first := slices.IndexFunc(chart.Values, func(v *float64) bool { return v != nil && *v > 0 })
			if slices.Contains(quantities, chart.Quantity) && first >= 0 && data.TimeOf(first) < before {
				found++
			}
		}
		return found == len(quantities) && data.Since < before, string(body)
	})
}

// startMonitored starts a cluster that has an old backup and a certificate in the last quarter of its lifetime.
func startMonitored(t *testing.T) *monitored {
	m := &monitored{run: &run{T: t}, backupDir: t.TempDir()}
	m.placeBackup(30 * time.Hour)

	// The servers reload the file once Prometheus has an address.
	m.chartsFile = filepath.Join(t.TempDir(), "prometheus.yaml")
	harness.NoError(m, os.WriteFile(m.chartsFile, []byte("url: http://127.0.0.1:1"), 0o600))

	linkPorts := harness.NewPorts(t)
	m.cluster = harness.StartCluster(t, harness.ClusterOptions{
		Servers: 2,
		ServerFlags: []string{"--usage_interval", "1s", "--backup_dir", m.backupDir, "--backup_interval", "100h",
			"--prometheus_file", m.chartsFile},
		NodeFlags: func(c *harness.Cluster) []string {
			link := harness.NewLink(t, linkPorts, hostOf(c.Etcd.Endpoint))
			m.etcdLinks = append(m.etcdLinks, link)
			return []string{"--etcd_endpoints", "http://" + link.Addr()}
		},
	})
	harness.Await(t, limit, "a server leads", func() (bool, string) { return m.cluster.FindLeader() != nil, "" })
	m.API = m.cluster.FindLeader().API

	certificate := pkitest.New(t).Issue("web.example.com", 30*time.Minute) // It has been valid for two hours.
	m.gateway = m.cluster.StartGateway(t, "--https", m.cluster.NextAddress(), "--ssl_certs", certificate)
	return m
}

func (m *monitored) startPrometheus() {
	rules, err := os.ReadFile(packaging + "chart/alerts.yaml")
	harness.NoError(m, err)

	// The expressions are the shipped ones. Only the minutes for which a condition must last are shortened.
	dir := m.TempDir()
	rules = regexp.MustCompile(`for: \w+`).ReplaceAll(rules, []byte("for: 2s"))
	harness.NoError(m, os.WriteFile(filepath.Join(dir, "rules.yaml"), rules, 0o600))

	servers := m.cluster.URLs()
	config := fmt.Appendf(nil, prometheusConfig, hostOf(servers[0]), hostOf(servers[1]), hostOf(m.gateway.AdminURL))
	harness.NoError(m, os.WriteFile(filepath.Join(dir, "prometheus.yml"), config, 0o600))

	address := m.cluster.NextAddress()
	cmd := exec.CommandContext(m.Context(), "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data",
		"--web.listen-address="+address, "--log.level=warn")
	cmd.Dir, cmd.Stderr = dir, m.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	harness.NoError(m, cmd.Start())
	m.Cleanup(func() { _ = cmd.Wait() })
	m.prometheus = harness.NewAPI(m.T, "http://"+address)
	harness.NoError(m, os.WriteFile(m.chartsFile, []byte("url: http://"+address), 0o600))
}

// placeBackup creates a file whose name makes it a scheduled backup of the given age.
func (m *monitored) placeBackup(age time.Duration) {
	name := time.Now().Add(-age).UTC().Format("stadion-20060102T150405Z.tar.gz")
	harness.NoError(m, os.WriteFile(filepath.Join(m.backupDir, name), nil, 0o600))
}

// writeSlowly changes an app while etcd's responses are delayed, as they are by a slow disk.
func (m *monitored) writeSlowly() {
	for _, link := range m.etcdLinks {
		link.Mute()
		time.AfterFunc(700*time.Millisecond, link.Restore)
	}
	m.Must(http.MethodPut, "/v2/apps/suspended?force=true", object{"cmd": fmt.Sprint("echo ", time.Now().UnixNano())})
}

// requestError sends a request through the gateway, to which Python's file server responds with 501.
func (m *monitored) requestError() {
	request, err := http.NewRequest(http.MethodPost, m.gateway.URL, nil)
	harness.NoError(m, err)
	request.Host = "web.example.com"

	response, err := http.DefaultClient.Do(request)
	harness.NoError(m, err)
	harness.NoError(m, response.Body.Close())
}

// checkDashboard checks that every query of the dashboard returns data.
func (m *monitored) checkDashboard() {
	text, err := os.ReadFile(packaging + "grafana-dashboard.json")
	harness.NoError(m, err)

	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	harness.NoError(m, json.Unmarshal(text, &dashboard))

	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			m.awaitOne("count(" + strings.ReplaceAll(target.Expr, "$app", ".+") + ")")
		}
	}
}

// awaitOne waits until a query returns exactly one series, so a duplicate from the standby fails the test.
func (m *monitored) awaitOne(query string) {
	m.Helper()
	m.repeatUntilOne(query, func() {})
}

// repeatUntilOne is like awaitOne, but calls action before each attempt.
func (m *monitored) repeatUntilOne(query string, action func()) {
	m.Helper()
	harness.Await(m.T, limit, query, func() (bool, string) {
		action()
		response, err := m.prometheus.Try(http.MethodGet, "/api/v1/query?query="+url.QueryEscape(query), nil)
		if err != nil {
			return false, err.Error()
		}

		var body struct{ Data struct{ Result []any } }
		err = json.Unmarshal(response.Body, &body)
		return err == nil && len(body.Data.Result) == 1, string(response.Body)
	})
	m.Log("seen:", query)
}

func firing(alert string) string {
	return `ALERTS{alertstate="firing", alertname="Stadion` + alert + `"}`
}

func hostOf(address string) string { return strings.TrimPrefix(address, "http://") }
