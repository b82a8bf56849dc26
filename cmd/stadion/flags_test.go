package main

import (
	"cmp"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.uber.org/zap"
)

// TestCommandMistakes checks that usage errors outside the server's flags also exit with code 112 (behaviour 9.6).
func TestCommandMistakes(t *testing.T) {
	for line, names := range map[string]string{
		"--master a:1":   "unknown flag: --master",
		"version --long": "unknown flag: --long",
		"version 2":      `unexpected argument "2"`,
		"backup":         "FILE",
	} {
		root := rootCommand()
		root.SetArgs(strings.Fields(line))
		if err := root.ExecuteContext(t.Context()); codeOf(err) != exitFlag || !strings.Contains(err.Error(), names) {
			t.Errorf("stadion %s: code %d, %v; want %s", line, codeOf(err), err, names)
		}
	}
}

// TestFlagMistakes checks that an unknown flag, an invalid value, a repeated flag or a stray argument is named in the
// error and exits with code 112 (behaviour 9.6, Appendix A).
func TestFlagMistakes(t *testing.T) {
	for name, c := range map[string]struct {
		args, env []string
		names     string
	}{
		"unknown":        {args: []string{"--no_such_flag", "1"}, names: "no_such_flag"},
		"misspelt":       {args: []string{"--http_prt", "1"}, names: "did you mean --http_port? stadion server --help"},
		"not a number":   {args: []string{"--http_port", "eighty"}, names: "--http_port"},
		"negative":       {args: []string{"--failover_timeout=-1"}, names: "--failover_timeout"},
		"in environment": {env: []string{"MARATHON_HTTP_PORT=x"}, names: "http_port"},
		"twice": {args: []string{"--http_port", "1"}, env: []string{"MARATHON_HTTP_PORT=2"},
			names: "MARATHON_HTTP_PORT"},
		"stray word": {args: []string{"start"}, names: "start"},
	} {
		f := newFlagSet("server", serverRows())
		err := f.parse(c.args, c.env)
		if codeOf(err) != exitFlag || !strings.Contains(err.Error(), c.names) {
			t.Errorf("%s: code %d, %v", name, codeOf(err), err)
		}
	}
	for _, args := range [][]string{{"--enable_features", "flying"}, {"--gpu_scheduling_behavior", "free"},
		{"--etcd_prefix", "relative"},
		{"--local_port_min", "5", "--local_port_max", "4"}, {"--new_group_enforce_role", "maybe"},
		{"--etcd_username", "alone"}, {"--kubernetes_binding", "us", "--kubeconfig", "x"},
		{"--kubernetes_users", "web", "--kubeconfig", "x"},
		{"--kubernetes_host_ports", "29000-31000", "--kubeconfig", "x"}} {
		f := newFlagSet("server", serverRows())
		if err := f.parse(args, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := serverOptions(f, zap.NewNop()); codeOf(err) != exitFlag ||
			!strings.Contains(err.Error(), args[0]) {
			t.Errorf("%v: code %d, %v", args, codeOf(err), err)
		}
	}
}

// TestSharedEtcd checks that etcd compaction is on by default and can be disabled.
func TestSharedEtcd(t *testing.T) { // F11, D-22
	for want, args := range map[bool][]string{true: nil, false: {"--disable_etcd_compaction"}} {
		f := newFlagSet("server", serverRows())
		if err := f.parse(args, nil); err != nil {
			t.Fatal(err)
		}
		if o, err := storeOptions(f); err != nil || o.Compaction != want {
			t.Errorf("%v: %v %v", args, o.Compaction, err)
		}
	}
}

// TestBackupLocation checks the flag that sets where the server writes a backup before a migration (behaviour.md 1.11).
func TestBackupLocation(t *testing.T) {
	const uri = "file:///var/backups/stadion.tar.gz"
	f := newFlagSet("server", serverRows())
	if err := f.parse([]string{"--backup_location", uri}, nil); err != nil {
		t.Fatal(err)
	}
	if o, err := serverOptions(f, zap.NewNop()); err != nil || o.Store.BackupLocation != uri {
		t.Errorf("%q, %v", o.Store.BackupLocation, err)
	}
}

// Operators who relied on an auth plugin must not end up with an open server. It starts only if it has its own users.
func TestPluginsThatCheckUsers(t *testing.T) { // S6
	conf := filepath.Join(t.TempDir(), "plugins.json")
	for plugin, refused := range map[string]bool{"auth.Authenticator": true, "auth.Authorizer": true,
		"validation.RunSpecValidator": false} {
		if err := os.WriteFile(conf, []byte(`{"plugins":{"p":{"plugin":"mesosphere.marathon.plugin.`+plugin+
			`","implementation":"x.Y"}}}`), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, more := range [][]string{nil, {"--http_credentials", "me:secret"}} {
			f := newFlagSet("server", serverRows())
			if err := f.parse(append([]string{"--plugin_conf", conf}, more...), nil); err != nil {
				t.Fatal(err)
			}
			if _, err := serverOptions(f, zap.NewNop()); (codeOf(err) == exitFlag) != (refused && more == nil) {
				t.Errorf("%s %v: %v", plugin, more, err)
			}
		}
	}
}

// TestDevHasItsOwn checks that dev mode rejects flags that it would ignore.
func TestDevHasItsOwn(t *testing.T) {
	for _, name := range []string{"--master", "--etcd_endpoints"} {
		root := rootCommand()
		root.SetArgs([]string{"dev", "--data_dir", t.TempDir(), name, "http://127.0.0.1:1"})
		if err := root.ExecuteContext(t.Context()); codeOf(err) != exitFlag || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestFlagForms covers --name value, --name=value, both forms of toggles, environment variables, an empty value that
// enables a toggle, and MARATHON_APP_ variables, which are not flags (Appendix A).
func TestFlagForms(t *testing.T) {
	f := newFlagSet("server", serverRows())
	err := f.parse([]string{"--http_port=81", "--hostname", "h", "--disable_checkpoint", "--mesos_authentication"},
		[]string{"MARATHON_MASTER=m:5050", "MARATHON_HTTP_COMPRESSION=", "MARATHON_APP_ID=/x", "OTHER=1",
			"MARATHON_UNKNOWN_THING=1"})
	if err != nil {
		t.Fatal(err)
	}
	if f.int("http_port") != 81 || f.text("hostname") != "h" || f.on("checkpoint") || !f.on("mesos_authentication") ||
		f.text("master") != "m:5050" || !f.on("http_compression") {
		t.Error("a flag has another value than it was given")
	}
	f = newFlagSet("server", serverRows())
	if err := f.parse([]string{"--zk", "zk://h:2181/marathon", "--assets_path", "/x"}, nil); err != nil {
		t.Fatal(err)
	}
	if w := strings.Join(f.warnings(), "\n"); !strings.Contains(w, "--zk") || !strings.Contains(w, "etcd") ||
		!strings.Contains(w, "--assets_path") {
		t.Errorf("warnings: %s", w)
	}
}

// TestSecretsStay checks that /v2/info and /config expose no secrets (S4, D-65).
func TestSecretsStay(t *testing.T) {
	f := newFlagSet("server", serverRows())
	if err := f.parse([]string{"--http_credentials", "user:hunter2", "--mesos_authentication_secret", "hunter2",
		"--metrics_datadog_api_key", "hunter2"}, nil); err != nil {
		t.Fatal(err)
	}
	b, err := json.Marshal(f.values())
	if err != nil || strings.Contains(string(b), "hunter2") {
		t.Errorf("%v: %s", err, b)
	}
}

// TestMarathonsFlags checks that every Marathon 1.11 flag is accepted on the command line and as MARATHON_<NAME>. A
// flag that behaves differently produces a warning with the alternative (http-api.md 12).
func TestMarathonsFlags(t *testing.T) {
	list, err := os.ReadFile("testdata/marathon-1.11-flags.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range strings.Fields(string(list)) {
		row, known := newFlagSet("server", serverRows()).rows[strings.TrimPrefix(name, "disable_")]
		if !known {
			t.Errorf("--%s is unknown", name)
			continue
		}
		value := cmp.Or(row.def, "1")
		arg, env := "--"+name+"="+value, "MARATHON_"+strings.ToUpper(name)+"="+value
		if row.kind == toggle {
			arg, env = "--"+name, "MARATHON_"+strings.ToUpper(name)+"="
		}
		for form, in := range map[string][2][]string{"flag": {{arg}, nil}, "environment": {nil, {env}}} {
			f := newFlagSet("server", serverRows())
			if err := f.parse(in[0], in[1]); err != nil {
				t.Errorf("--%s as %s: %v", name, form, err)
			}
			if form == "environment" && (name != strings.ToLower(name) || strings.HasPrefix(name, "app_")) {
				// MARATHON_APP_ variables belong to apps. Two flag names use mixed case, which variables cannot
				// express.
				continue
			}
			if warned := len(f.warnings()) == 1; warned != (row.use != kept) {
				t.Errorf("--%s as %s: warnings %q, its use is %d", name, form, f.warnings(), row.use)
			}
		}
		if row.use != kept && row.help == "" {
			t.Errorf("--%s does not say what to do instead", name)
		}
	}
}

// TestFlagGroups checks that the flags of a group are adjacent, so that the help shows each group once.
func TestFlagGroups(t *testing.T) {
	seen, last := map[string]bool{}, ""
	for _, row := range serverRows() {
		if row.group != last && seen[row.group] {
			t.Errorf("--%s stands apart from its group %q", row.name, row.group)
		}
		seen[row.group], last = true, row.group
		if row.help == "" {
			t.Errorf("--%s has no help", row.name)
		}
	}
}

// TestPackagingFlags checks that the flags and variables in the compose file, the unit file and the guide exist.
func TestPackagingFlags(t *testing.T) {
	rows := newFlagSet("server", serverRows()).rows
	maps.Copy(rows, newFlagSet("import", importRows()).rows)
	maps.Copy(rows, newFlagSet("revert", revertRows()).rows)
	for _, file := range []string{"compose.yaml", "stadion.service", "../docs/migrate-from-marathon.md"} {
		text, err := os.ReadFile("packaging/" + file)
		if err != nil {
			t.Fatal(err)
		}
		found := 0
		for _, m := range regexp.MustCompile(`--([a-z_]+)(?:[= ]|\x60)|MARATHON_([A-Z_]+)=`).FindAllStringSubmatch(
			string(text), -1) {
			name := cmp.Or(m[1], strings.ToLower(m[2]))
			if name == "name" || name == "marathon" { // flags of etcd and marathon-lb
				continue
			}
			found++
			if _, known := rows[strings.TrimPrefix(name, "disable_")]; !known {
				t.Errorf("%s names %s, which is no flag", file, name)
			}
		}
		if found == 0 {
			t.Errorf("%s names no flag", file)
		}
	}
}

func TestFallbackVariables(t *testing.T) { // http-api 1.1
	f := newFlagSet("server", serverRows())
	if err := f.parse([]string{"--ssl_keystore_path", "given"},
		[]string{"MESOSPHERE_HTTP_CREDENTIALS=a:b", "MESOSPHERE_KEYSTORE_PATH=not"}); err != nil {
		t.Fatal(err)
	}
	if cert, key := certFiles(f); f.text("http_credentials") != "a:b" || cert != "given" || key != "given" {
		t.Errorf("%s, %s", f.text("http_credentials"), f.text("ssl_keystore_path"))
	}
	if v, there := f.values()["http_credentials"]; there { // S4
		t.Errorf("the password is shown: %v", v)
	}
}
