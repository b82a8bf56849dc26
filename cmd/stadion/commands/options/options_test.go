package options

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
	"stadion/core"
	"stadion/marathonapi/jobs/workflows"
	"stadion/offers/kubernetes/translate"
)

func optionsFor(t *testing.T, args string) server.Options {
	t.Helper()
	o, err := Server(parseServerFlags(t, strings.Fields(args)), zap.NewNop())
	if err != nil {
		t.Fatalf("serverOptions(%s): %v", args, err)
	}
	return o
}

func TestSecretsProviderImpliesFeature(t *testing.T) {
	if o := optionsFor(t, "--enable_features vips"); o.API.Definitions.Features["secrets"] {
		t.Error("the feature secrets is enabled without a provider")
	}
	o := optionsFor(t, "--enable_features vips --secrets_dir "+t.TempDir())
	if !o.API.Definitions.Features["secrets"] || o.API.Flags["enable_features"] != "vips,secrets" {
		t.Errorf("features = %v, reported as %q; want vips and secrets", o.Machine.Features, o.API.Flags["enable_features"])
	}
}

func TestAlertsShareNotificationFlags(t *testing.T) {
	for args, want := range map[string]string{
		"--slack_url http://slack --mattermost_url http://mattermost": "http://slack",
		"--mattermost_url http://mattermost":                          "http://mattermost",
	} {
		o := optionsFor(t, args+" --mail_server smtp:25 --mail_from a@example.com")
		if o.Alerts.SlackURL != want || !o.Alerts.HasMailServer || o.Notifications.MattermostURL == "" {
			t.Errorf("%s: alerts = %+v, notifications = %+v; want %s and a mail server", args, o.Alerts.Flags,
				o.Notifications, want)
		}
	}
}

func TestExternalURL(t *testing.T) {
	const base = "https://example.com/stadion"
	o := optionsFor(t, "--external_url "+base+"/ --oidc_issuer https://id.example --oidc_client_id a "+
		"--http_permissions_file f")
	for _, c := range []struct{ got, want string }{
		{o.Alerts.LinkURL, base},
		{o.Access.SSO.RedirectURL, base + "/auth/callback"},
		{o.Machine.Jobs.OutputURL, base + workflows.OutputPath},
	} {
		if c.got != c.want {
			t.Errorf("derived URL = %q, want %q", c.got, c.want)
		}
	}
}

func TestDefaultEngineOfGroups(t *testing.T) {
	got := optionsFor(t, "--master m:5050 --kubeconfig x --default_engine /team=mesos,kubernetes").Machine.Offers
	want := map[core.PathID]core.Engine{"/team": core.Mesos}
	if got.DefaultEngine != translate.EngineName || !maps.Equal(got.EngineOfGroup, want) {
		t.Errorf("engines = %q and %v, want kubernetes and %v", got.DefaultEngine, got.EngineOfGroup, want)
	}
}

func TestKillDelayAppliesBehindServices(t *testing.T) {
	for delay, want := range map[string]time.Duration{"0": 3 * time.Second, "6s": 6 * time.Second} {
		args := "--kubeconfig x --kill_delay " + delay
		cfg, err := Kubernetes(parseServerFlags(t, strings.Fields(args)))
		onMesos := optionsFor(t, args).Machine.EndpointDelayMs
		if err != nil || cfg.StopDelay != want || onMesos != want.Milliseconds() {
			t.Errorf("%s: delays = %v and %d ms, error %v; want %v on both engines", args, cfg.StopDelay, onMesos, err, want)
		}
	}
}

// TestSharedEtcd checks that only the explicit flag lets a compaction discard the history of other programs.
func TestSharedEtcd(t *testing.T) { // F11, D-22
	for flag, want := range map[string][2]bool{"": {true, false}, "--etcd_compaction": {true, true}, "--disable_etcd_compaction": {}} {
		o, err := Store(parseServerFlags(t, strings.Fields(flag)))
		if got := [2]bool{o.Compaction, o.CompactsForeignKeys}; err != nil || got != want {
			t.Errorf("flag %q: compacts its own and a shared etcd = %v, %v; want %v", flag, got, err, want)
		}
	}
}

// TestBackupLocation checks the flag that sets where the server writes a backup before a migration.
func TestBackupLocation(t *testing.T) {
	const uri = "file:///var/backups/stadion.tar.gz"
	f := parseServerFlags(t, []string{"--backup_location", uri})
	if o, err := Server(f, zap.NewNop()); err != nil || o.Store.BackupLocation != uri {
		t.Errorf("backup location = %q, %v; want the URI from the flag", o.Store.BackupLocation, err)
	}
}

// Operators who relied on an auth plugin must not end up with an open server. It starts only if it has its own users.
func TestAuthPluginsAreRejected(t *testing.T) { // S6
	conf := filepath.Join(t.TempDir(), "plugins.json")
	for plugin, refused := range map[string]bool{"auth.Authenticator": true, "auth.Authorizer": true,
		"validation.RunSpecValidator": false} {
		if err := os.WriteFile(conf, []byte(`{"plugins":{"p":{"plugin":"mesosphere.marathon.plugin.`+plugin+
			`","implementation":"x.Y"}}}`), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, more := range [][]string{nil, {"--http_credentials", "me:secret"}} {
			f := parseServerFlags(t, append([]string{"--plugin_conf", conf}, more...))
			if _, err := Server(f, zap.NewNop()); (frame.ExitCodeOf(err) == server.ExitFlag) != (refused && more == nil) {
				t.Errorf("%s %v: serverOptions error = %v, want exitFlag only for a rejected plugin without "+
					"further flags", plugin, more, err)
			}
		}
	}
}

// TestSecretsAreNotExposed checks that /v2/info and /config expose no secrets (S4, D-65).
func TestSecretsAreNotExposed(t *testing.T) {
	f := parseServerFlags(t, []string{"--http_credentials", "user:hunter2", "--mesos_authentication_secret", "hunter2",
		"--metrics_datadog_api_key", "hunter2"})
	b, err := json.Marshal(f.WithoutSecrets())
	if err != nil || strings.Contains(string(b), "hunter2") {
		t.Errorf("marshaling the flags: error = %v, JSON = %s; want no error and no secret", err, b)
	}
}

// The service runs as the user stadion, which does not exist on agents.
func TestPackagedConfigurationSetsTaskUser(t *testing.T) {
	text, err := os.ReadFile("../../packaging/stadion.default")
	if err != nil {
		t.Fatal(err)
	}
	f, err := flags.Server.Parse(nil, regexp.MustCompile(`(?m)^MARATHON_.*`).FindAllString(string(text), -1))
	if err != nil {
		t.Fatal(err)
	}
	if got := mesosUser(f); got != "nobody" {
		t.Errorf("mesosUser() with stadion.default = %q, want nobody", got)
	}
}

func TestFallbackVariables(t *testing.T) {
	f, err := flags.Server.Parse([]string{"--ssl_keystore_path", "given"},
		[]string{"MESOSPHERE_HTTP_CREDENTIALS=a:b", "MESOSPHERE_KEYSTORE_PATH=not"})
	if err != nil {
		t.Fatal(err)
	}
	if cert, key := certFiles(f); f.Access.Credentials != "a:b" || cert != "given" || key != "given" {
		t.Errorf("http_credentials = %s, ssl_keystore_path = %s; want a:b, and \"given\" as certificate and key",
			f.Access.Credentials, f.KeystorePath)
	}
	if v, there := f.WithoutSecrets()["http_credentials"]; there { // S4
		t.Errorf("the password is shown: %v", v)
	}
}

func TestOldFlagForAcceptedRolesApplies(t *testing.T) {
	for args, want := range map[string]string{
		"*": "unreserved", "prod": "reserved", "prod,*": "any",
		"* --accepted_resource_roles_default_behavior any": "any",
	} {
		f := parseServerFlags(t, strings.Fields("--mesos_role prod --default_accepted_resource_roles "+args))
		if got := acceptedRolesDefault(f); got != want {
			t.Errorf("--default_accepted_resource_roles %s selects %q, want %q", args, got, want)
		}
	}
}

func parseServerFlags(t *testing.T, args []string) *flags.Values {
	t.Helper()
	values, err := flags.Server.Parse(args, nil)
	if err != nil {
		t.Fatalf("Parse(%q): %v", args, err)
	}
	return values
}

func TestInvalidCombinationsNameTheFlag(t *testing.T) {
	for _, args := range [][]string{
		{"--default_engine", "kubernetes"}, {"--default_engine", "mesos,/=mesos"},
		{"--etcd_prefix", "relative"},
		{"--local_port_min", "5", "--local_port_max", "4"}, {"--default_engine", "=mesos"},
		{"--etcd_username", "alone"}, {"--mail_server", "smtp:25"},
		{"--kubernetes_users", "web", "--kubeconfig", "x"},
		{"--kubernetes_host_ports", "29000-31000", "--kubeconfig", "x"}} {
		f := parseServerFlags(t, args)
		if _, err := Server(f, zap.NewNop()); frame.ExitCodeOf(err) != server.ExitFlag ||
			!strings.Contains(err.Error(), args[0]) {
			t.Errorf("%v: code %d, %v", args, frame.ExitCodeOf(err), err)
		}
	}
}
