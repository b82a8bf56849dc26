package helm

import (
	"flag"
	"os"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

var (
	isLong      = flag.Bool("helm.long", false, "run the rows, which takes about an hour")
	podSecurity = flag.String("helm.level", "baseline", "Pod Security level of the apps: baseline or restricted")
)

func TestMain(m *testing.M) { harness.Main(m) }

// rows is the list. The rows that keep the shared installation come first, and row 2 counts the installations of all others.
var rows = []struct {
	name string
	run  func(*row)
}{
	{"03_repeatable_template", renderTwice},
	{"01_first_response", installFromLaptop},
	{"04_foreign_pod", attackFromForeignPod},
	{"16_releases", releaseApp},
	{"17_everyday_commands", runEverydayCommands},
	{"18_redirecting_checks", compareRedirectingChecks},
	{"19_ingress_and_route", connectThroughTraefik},
	{"20_names", resolveNames},
	{"27_monitoring_and_advice", monitorServers},
	{"06_upgrade", upgradeServers},
	{"07_drain", drainAllNodes},
	{"09_one_volume_lost", loseEachVolume},
	{"10_two_volumes_lost", loseTwoVolumes},
	{"10_old_volumes_return", returnOldVolumes},
	{"25_drain_without_servers", drainWithoutServers},
	{"08_leader_node_dies", powerOffLeader},
	{"26_default_deny", releaseUnderDefaultDeny},
	{"12_waiting_servers", recoverFromOwnBackups},
	{"11_reinstallation", reinstall},
	{"13_new_cluster", recoverInNewCluster},
	{"15_renewed_certificates", renewCertificates},
	{"29_key_rotation_and_s3", rotateKeyAndRecoverFromS3},
	{"03_argo_cd", installWithArgoCD},
	{"02_ten_installations", installTenTimes},
}

// row is a running subtest.
type row struct {
	*testing.T
	*cluster
}

func TestRows(t *testing.T) {
	if !*isLong || os.Getenv("KUBERNETES_TESTS") != "required" {
		t.Skip("this test takes an hour and needs a cluster; run it with make test-long LONG=helm")
	}

	c := startCluster(t)
	for _, entry := range rows {
		t.Run(entry.name, func(t *testing.T) {
			r := &row{T: t, cluster: c}
			defer r.inspectLogs()
			entry.run(r)
		})
	}
}

// yamlInManual returns the first YAML example with a phrase in the manual's page about the chart.
func (r *row) yamlInManual(phrase string) string {
	r.Helper()
	page, err := os.ReadFile("../../cmd/stadion/docs/helm.md")
	harness.NoError(r, err)

	for _, rest := range strings.Split(string(page), "```yaml\n")[1:] {
		if example, _, _ := strings.Cut(rest, "```"); strings.Contains(example, phrase) {
			return example
		}
	}
	r.Fatalf("the manual has no YAML example with %q", phrase)
	return ""
}

// lasting is a row whose cleanups and directories belong to the whole test, so that the row can start parts of the cluster.
type lasting struct {
	testing.TB
	owner testing.TB
}

func (l lasting) Cleanup(f func()) { l.owner.Cleanup(f) }
func (l lasting) TempDir() string  { return l.owner.TempDir() }
