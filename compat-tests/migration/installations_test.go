package migration

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"stadion/compat-tests/harness"
	"stadion/core/pkitest"
)

var runsAllInstallations = flag.Bool("migration.installations", false, "take over every installation, on three machines")

// secret is the value of every password and key in the installations. No output may contain it.
const secret = "hunter2-secret"

// installation is one of the ways in which users run Marathon.
type installation struct {
	name            string // of the script in testdata/installations
	version         string
	role, principal string
	reportedFlags   string // the script's other flags that Marathon reports in /v2/info
	url             string // at which the operator reaches Marathon; HOST is the machine's address
	hasPasswords    bool   // for Marathon's API, ZooKeeper and Mesos
	hasOnlyHTTPS    bool
	metrics         string // matches a line of /run/statsd; empty if Marathon sends no metrics that Stadion can send
	metricsPrefix   string
	leftOut         string // the flags that setup must name as left out
}

const dcosFlags = "--enable_features vips,task_killing,external_volumes,gpu_resources --default_network_name dcos " +
	"--decline_offer_duration 300000 --task_launch_timeout 86400000 --task_launch_confirm_timeout 1800000 " +
	"--task_reservation_timeout 1800000 --mesos_leader_ui_url /mesos"

var installations = []installation{
	{name: "debian", version: oldVersion, role: "prod", principal: principal, url: "http://HOST:8080", hasPasswords: true,
		leftOut: "https_address https_port reporter_graphite ssl_keystore_path"},
	{name: "package", version: newVersion, role: "prod", principal: principal, url: "https://HOST:8443", hasOnlyHTTPS: true,
		metrics: "^8125 .*production", metricsPrefix: "production", leftOut: "sentry"},
	{name: "docker", version: "1.8.244", role: "prod", principal: principal, url: "https://HOST:8443", hasPasswords: true,
		metrics: "^8125 .*marathon"},
	{name: "dcos-1.13", version: "1.8.247", role: "slave_public", principal: "dcos_marathon", reportedFlags: dcosFlags,
		url: "http://127.0.0.1:8080", metrics: "^61825 .*marathon", leftOut: "revive_offers_for_new_apps zk_compression"},
	{name: "dcos-2.2", version: "1.11.24", role: "slave_public", principal: "dcos_marathon",
		reportedFlags: dcosFlags + " --new_group_enforce_role top",
		url:           "http://" + harness.HubHost + ":80", metrics: "^61825 .*marathon", leftOut: "zk_compression"},
}

// TestInstallations follows the guide on Marathon's own machines, under systemd. By default, it takes over only the newest DC/OS,
// and on one machine.
func TestInstallations(t *testing.T) {
	rows, machines := installations[len(installations)-1:], 1
	if *runsAllInstallations {
		rows, machines = installations, 3
	}

	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			s := startSite(t, row, machines)
			defer s.stop()
			s.api.Must(http.MethodPost, "/v2/apps", sleeper("/first", 1, nil))
			s.api.AwaitDeployments(t, limit)
			before := s.processes(1)

			output := s.setUpAndTakeOver()
			s.expectNoRestart(s.api, before, 1)
			s.expectMarathonsSettings(output)
			s.expectSamePlacement()
			s.expectSameAccessAndMonitoring()

			before = s.processes(2)
			s.retire()
			s.expectNoRestart(s.api, before, 2)
		})
	}
}

// site is a cluster whose Marathons run on machines.
type site struct {
	*cluster
	row      installation
	shared   string // the directory /shared of the machines
	machines []*harness.SystemdMachine
	api      *harness.API // of the first machine's Marathon; needs neither TLS nor a password
}

// startSite starts Mesos, ZooKeeper and the machines with their Marathons. The last Marathon leads, so setup reads a standby.
func startSite(t *testing.T, row installation, machines int) *site {
	harness.StartHub(t)
	authority := pkitest.New(t)
	s := &site{row: row, shared: t.TempDir(), cluster: newSiteCluster(t, row, authority.File)}
	harness.NoError(s, os.Chmod(s.shared, 0o777))
	s.share(os.Args[0], "java")
	s.share(authority.File, "ca.pem")

	for range machines {
		m := harness.StartSystemdMachine(t, s.shared)
		s.machines = slices.Insert(s.machines, 0, m)
		s.share(authority.Issue(m.Host, time.Hour, m.Host), m.Host+".pem")

		port := "8080"
		if row.hasOnlyHTTPS {
			port = "8443"
		}
		standIn := s.joinElection(net.JoinHostPort(m.Host, port))
		s.api = standIn.API
		backend := standIn.listen(nil, s.nextAddress(), row.hasPasswords)
		harness.NoError(s, os.WriteFile(filepath.Join(s.shared, m.Host+".backend"), []byte(backend), 0o644))

		m.Run(fmt.Sprintf("HOST=%s ZOOKEEPER=%s:2181 SECRET=%s\n%s%s", m.Host, harness.HubHost, secret,
			s.readScript("common"), s.readScript(row.name)))
		m.Await(s.curl(s.scheme()+"://"+standIn.address, "/v2/info"))

		// A load balancer, which does not reveal the Marathon on the operator's machine.
		if len(s.machines) == 1 {
			harness.NewLinkAt(t, harness.HubHost+":80", backend)
		}
	}
	return s
}

// newSiteCluster starts ZooKeeper at its usual port, and Mesos with an agent that is mostly reserved for Marathon's role.
func newSiteCluster(t *testing.T, row installation, caFile string) *cluster {
	c := &cluster{T: t, version: row.version, host: harness.HubHost, zooKeeper: harness.StartZooKeeper(t), zkPath: "/marathon"}
	c.metricsPrefix = row.metricsPrefix
	c.mesosFlags = []string{"--resources", fmt.Sprintf("cpus:2;mem:512;ports:[31000-31099];cpus(%[1]s):16;mem(%[1]s):512", row.role)}
	c.marathonFlags = append(strings.Fields(row.reportedFlags), "--mesos_role", row.role, "--mesos_authentication_principal", row.principal,
		"--accepted_resource_roles_default_behavior", "unreserved")
	if row.hasPasswords {
		c.password = secret
		c.requireMesosSecret(secret)
	}
	if row.hasOnlyHTTPS {
		ca, err := os.ReadFile(caFile)
		harness.NoError(c, err)
		c.tls = &tls.Config{RootCAs: x509.NewCertPool()}
		c.tls.RootCAs.AppendCertsFromPEM(ca)
	}

	c.start()
	harness.NewLinkAt(t, harness.HubHost+":2181", c.zooKeeper)
	c.master = harness.NewLinkAt(t, harness.HubHost+":5050", c.master).Addr()

	leader := fmt.Appendf(nil, `{"address": {"hostname": %[1]q, "ip": %[1]q, "port": 5050}}`, harness.HubHost)
	for _, node := range []string{"/mesos", "/mesos/json.info_0000000001"} {
		_, err := c.conn.Create(node, leader, 0, zk.WorldACL(zk.PermAll))
		harness.NoError(c, err)
	}
	return c
}

func (s *site) share(source, name string) {
	harness.NoError(s, exec.Command("install", source, filepath.Join(s.shared, name)).Run())
}

func (s *site) readScript(name string) string {
	script, err := os.ReadFile("testdata/installations/" + name + ".sh")
	harness.NoError(s, err)
	return string(script)
}

// curl returns a command that requests a path as a client of Marathon does.
func (s *site) curl(server, path string) string {
	return "curl -fsS -m 10 --cacert /shared/ca.pem -u " + user + ":" + secret + " " + server + path
}

// setUpAndTakeOver runs the guide's commands, and returns the output of the first one.
func (s *site) setUpAndTakeOver() string {
	first := s.machines[0]
	source := strings.Replace(s.row.url, "HOST", first.Host, 1)
	printed := first.Run("stadion takeover rehearse --from " + source + "; stadion setup --dry_run --takeover_from " + source)
	if strings.HasPrefix(source, "http://") {
		printed += first.Run("stadion assess " + source)
	}

	output := first.Run("stadion setup --takeover_from " + source)
	printed += output
	latest := output
	for _, m := range s.machines[1:] {
		latest = m.Run(joinCommandPattern.FindString(latest))
		printed += latest
	}

	start := "echo yes | stadion takeover start"
	if len(s.machines) < 3 {
		start += " --force"
	}
	started := first.Run(start)
	if n := strings.Count(started, "requests and events reach Stadion"); n != len(s.machines) {
		s.Errorf("the takeover has verified %d of %d Marathons:\n%s", n, len(s.machines), started)
	}
	printed += started
	s.awaitLeader(s.api, s.fence())

	printed += first.Run("journalctl --no-pager --unit 'stadion*'") + string(s.api.Must(http.MethodGet, "/config", nil).Body)
	if line := regexp.MustCompile(".*" + secret + ".*").FindString(printed); line != "" {
		s.Errorf("a secret was printed: %s", line)
	}
	return output
}

// expectMarathonsSettings checks that the leader has every setting that Marathon's process has received, unless setup has named
// the setting as left out.
func (s *site) expectMarathonsSettings(output string) {
	var leftOut []string
	for _, match := range regexp.MustCompile(`(?m)^  --(\w+): `).FindAllStringSubmatch(output, -1) {
		leftOut = append(leftOut, match[1])
	}
	if !slices.Equal(leftOut, strings.Fields(s.row.leftOut)) {
		s.Errorf("setup has left out %v, want %s", leftOut, s.row.leftOut)
	}

	host, _, _ := net.SplitHostPort(s.fence())
	saved, err := os.ReadFile(filepath.Join(s.shared, host+".json"))
	harness.NoError(s, err)
	var marathons map[string]string
	harness.NoError(s, json.Unmarshal(saved, &marathons))
	var stadions map[string]json.RawMessage
	s.api.Get("/config", &stadions)

	// The API does not show these settings. The takeover, or a check of the access, would fail without them.
	hidden := []string{"master", "zk", "http_credentials", "mesos_authentication_secret_file", "ssl_keystore_path", "ssl_keystore_password"}
	for name, want := range marathons {
		if enabled, isNegated := strings.CutPrefix(name, "disable_"); isNegated {
			name, want = enabled, "false"
		}
		if name == "enable_features" {
			want += ",secrets" // Every cluster of setup has a store for secrets.
		}

		got := strings.NewReplacer(`"`, "", "[", "", "]", "").Replace(string(stadions[name]))
		if got != want && !slices.Contains(hidden, name) && !slices.Contains(leftOut, name) {
			s.Errorf("--%s is %s, want %s as in Marathon", name, got, want)
		}
	}
}

// expectSamePlacement checks that only an app that asks for the reserved resources gets them. They suffice for both apps.
func (s *site) expectSamePlacement() {
	large := object{"cpus": 4, "portDefinitions": []any{}}
	s.api.Must(http.MethodPost, "/v2/apps", sleeper("/private", 1, large))
	large["acceptedResourceRoles"] = []string{s.row.role}
	s.api.Must(http.MethodPost, "/v2/apps", sleeper("/public", 1, large))

	tasks := ""
	harness.Await(s, limit, "the app for the reserved resources runs", func() (bool, string) {
		tasks = string(s.api.Must(http.MethodGet, "/v2/tasks", nil).Body)
		return strings.Contains(tasks, "/public"), tasks
	})
	if strings.Contains(tasks, "/private") {
		s.Errorf("an app without acceptedResourceRoles uses reserved resources: %s", tasks)
	}

	s.api.Must(http.MethodDelete, "/v2/apps/private?force=true", nil)
}

func (s *site) expectSameAccessAndMonitoring() {
	leader := s.fence()
	for _, m := range s.machines {
		m.Run(s.curl(s.scheme()+"://"+leader, "/v2/apps/first"))
		if s.row.hasPasswords {
			m.ExpectFailure("curl -fsS http://"+leader+"/v2/apps", "401")
		}

		// The API is served on all addresses only if Marathon's is. Port 8444 only admits machines that have a token.
		m.Run(`listens_on_all() { ss -Hltnp | grep -F "((\"$1\"" | grep -v ':8444 ' | grep -cm 1 -E '(\*|0\.0\.0\.0|\[::\]):8(08|44). '; }
			[ "$(listens_on_all java)" = "$(listens_on_all stadion)" ]`)
		m.Run(`[ "$(systemctl show --value --property NRestarts neighbors)" = 0 ]; systemctl is-active neighbors`)

		if s.row.metrics != "" && strings.HasPrefix(leader, m.Host+":") {
			m.Await("grep -q '" + s.row.metrics + "' /run/statsd")
		}
	}
}
