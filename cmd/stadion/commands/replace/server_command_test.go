package replace

import (
	"regexp"
	"strings"
	"testing"

	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/commands/replace/process"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/takeover"
	"stadion/cmd/stadion/takeover/importer"
)

func TestServerCommandFollowsMarathonsConfiguration(t *testing.T) {
	const info = `{"marathon_config": {"master": "zk://xxxxxxxx:xxxxxxxx@m1:2181/mesos", "hostname": "m1",
		"framework_name": "my marathon", "mesos_role": null, "mesos_user": "root", "checkpoint": false,
		"failover_timeout": 6048000,
		"features": ["vips", "maintenance_mode"], "new_group_enforce_role": "Top", "launch_token": 40,
		"max_instances_per_offer": 5, "min_revive_offers_interval": 5000,
		"access_control_allow_origin": ["http://a", "http://b"], "local_port_min": 10000},
		"zookeeper_config": {"zk_max_versions": 25}}`
	rehearsal, err := flags.Rehearse.Parse([]string{"--from", "https://admin:secret@m1:8443", "--etcd_endpoints", "http://e:2379"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	command := newServerCommand(&takeover.Rehearsal{Info: importer.Info{Raw: []byte(info)},
		Identity: takeover.Identity{Principal: new("p")}}, rehearsal, newLocalMarathon(nil))
	var printed strings.Builder
	command.print(&printed)
	const want = `
  stadion server \
    --takeover_from https://m1:8443 \
    --master zk://m1:2181/mesos \
    --framework_name 'my marathon' \
    --mesos_user root \
    --disable_checkpoint \
    --failover_timeout 6048000 \
    --enable_features vips \
    --new_group_enforce_role top \
    --access_control_allow_origin http://a,http://b \
    --zk_max_versions 25 \
    --launch_tokens 40 \
    --mesos_authentication_principal p \
    --etcd_endpoints http://e:2379 \
    --hostname "$(hostname -f)"

Note: Marathon's --master contains credentials.`
	if !strings.Contains(printed.String(), want) {
		t.Errorf("the output is\n%s\nwant%s", &printed, want)
	}
	serverFlags, err := flags.Server.Parse(command.args(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := options.Server(serverFlags, nil); err != nil {
		t.Errorf("a server rejects the command: %v", err)
	}
}

func TestServerCommandForAnOldMarathon(t *testing.T) {
	rehearsal, err := flags.Rehearse.Parse([]string{"--secrets_dir", "/secrets", "--http_credentials", "user:hunter2",
		"--reporter_graphite", "tcp://graphite:2003"}, []string{"MARATHON_CMD_MESOS_USER=www"})
	if err != nil {
		t.Fatal(err)
	}
	info := importer.Info{Version: "1.4.13", Raw: []byte(`{"marathon_config": {"mesos_user": "root", "features": ["gpu_resources"]}}`)}
	command := newServerCommand(&takeover.Rehearsal{Info: info}, rehearsal, newLocalMarathon(nil))
	var printed strings.Builder
	command.print(&printed)
	for phrase, want := range map[string]bool{"--secrets_dir /secrets": true, "--mesos_user www": true, "--metrics_statsd": true,
		"--disable_maintenance_mode": true, "--gpu_scheduling_behavior unrestricted": true, "--default_accepted_resource_roles": true,
		"--accepted_resource_roles_default_behavior": false, "hunter2": false} {
		if strings.Contains(printed.String(), phrase) != want {
			t.Errorf("the output contains %q: %v, want %v:\n%s", phrase, !want, want, &printed)
		}
	}
}

// A machine that is too old for setup can only run the rehearsal, so the printed command must carry all settings to another one.
func TestRehearsalPrintsCommandsThatSetupAccepts(t *testing.T) {
	rehearsal, err := flags.Rehearse.Parse([]string{"--from", "http://m1:8088", "--vault_path", "secret"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	local := newLocalMarathon(rehearsal.Given())
	local.Marathon = &process.Marathon{Flags: map[string]string{"mesos_authentication": "true", "metrics_statsd": "true",
		"http_compression": "false", "http_credentials": "admin:hunter2", "http_port": "8088", "ssl_keystore_path": "/m.jks",
		"ssl_keystore_password": "hunter2"}}
	r := &takeover.Rehearsal{RequiresPassword: true, Info: importer.Info{Version: "1.11.30", Raw: []byte(`{}`)}}
	local.takeCredentials(rehearsalSource(rehearsal))
	local.complete(r)
	if err := local.apply(rehearsal, flags.Rehearse, "from"); err != nil {
		t.Fatal(err)
	}

	var printed strings.Builder
	newServerCommand(r, rehearsal, local).print(&printed)
	commands := regexp.MustCompile(`(?s)sudo stadion setup(.*?)\n\n`).FindAllStringSubmatch(printed.String(), -1)
	if len(commands) != 2 || strings.Contains(printed.String(), "hunter2") {
		t.Fatalf("want two commands without a password:\n%s", &printed)
	}

	for n, want := range []map[string]string{
		{"takeover_from": "http://m1:8088", "vault_path": "secret", "metrics_statsd": "", "http_port": ""},
		{"takeover_from": "http://USER:PASSWORD@m1:8088", "vault_path": "secret", "metrics_statsd": "true",
			"mesos_authentication": "true", "http_compression": "false", "http_port": "8088", "ssl_cert_file": "PLACEHOLDER"},
	} {
		line := regexp.MustCompile(`'PEM.*'`).ReplaceAllString(commands[n][1], "PLACEHOLDER")
		parsed, err := flags.Setup.Parse(strings.Fields(strings.ReplaceAll(line, `\`, "")), nil)
		if err != nil {
			t.Fatalf("setup rejects %s: %v", line, err)
		}
		for name, value := range want {
			if got := parsed.Given()[name]; got != value {
				t.Errorf("command %d has --%s %q, want %q", n, name, got, value)
			}
		}
	}
}
