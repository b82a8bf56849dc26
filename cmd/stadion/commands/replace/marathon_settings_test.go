package replace

import (
	"maps"
	"os"
	"runtime"
	"strings"
	"testing"

	"stadion/cmd/stadion/commands/replace/process"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/takeover"
	"stadion/cmd/stadion/takeover/importer"
)

// localMarathonWith returns a Marathon with the given arguments, whose files cannot be read.
func localMarathonWith(operator map[string]string, args ...string) *localMarathon {
	l := newLocalMarathon(operator)
	l.Marathon = &process.Marathon{}
	l.Flags, l.Unrecognized = flags.ParseMarathon(args, nil)
	return l
}

func TestEverySettingOfMarathonIsTakenOrNamed(t *testing.T) {
	l := localMarathonWith(map[string]string{"kill_chunk_size": "1", "default_accepted_resource_roles": "*"},
		"--master", "zk://u:hunter2@z/mesos", "--http_credentials", "u:hunter2", "--metrics_datadog_api_key", "hunter2",
		"--mesos_role", "of-the-standby", "--mesos_user", "www", "--kill_chunk_size", "2", "--"+rolesFlag, "any",
		"--http_realm", "a\nMARATHON_KUBECONFIG=/tmp/k", "--audit_log_file", "/etc/passwd", "--vendor", "hunter2",
		"--launch_tokens", "100", "--sentry", "hunter2", "--mesos_authentication_secret_file", "/etc/shadow")
	l.takeCredentials(takeover.Source{URL: "http://m:8080"})
	l.complete(&takeover.Rehearsal{Info: importer.Info{Raw: []byte(`{"marathon_config": {"mesos_role": "prod"}}`)}})

	want := map[string]string{"master": "zk://u:hunter2@z/mesos", "http_credentials": "u:hunter2", "mesos_user": "www",
		"takeover_from": "http://u:hunter2@m:8080", "metrics_datadog_api_key": "hunter2", "launch_tokens": "100"}
	maps.DeleteFunc(l.flags, func(_, value string) bool { return value == "" })
	if !maps.Equal(l.flags, want) {
		t.Errorf("took %q, want %q", l.flags, want)
	}

	var printed strings.Builder
	l.print(&printed)
	taken, leftOut, _ := strings.Cut(printed.String(), "Settings left out")
	for _, name := range []string{"kill_chunk_size", rolesFlag, "http_realm", "audit_log_file", "vendor", "sentry",
		"mesos_authentication_secret_file"} {
		if !strings.Contains(leftOut, "  --"+name+": ") {
			t.Errorf("--%s is not named as left out:\n%s", name, &printed)
		}
	}
	if !strings.Contains(taken, "--mesos_role prod") || strings.Contains(printed.String(), "hunter2") {
		t.Errorf("want the leader's role and no secret:\n%s", &printed)
	}
}

func TestVariableOfMarathonCannotNameAPath(t *testing.T) {
	const key = "LIBPROCESS_SSL_/../../../cron.d/JOB_FILE"
	l := localMarathonWith(nil)
	l.Environment = []string{key + "=/tmp/job"}
	l.takeMesosTLS()

	if _, isSet := os.LookupEnv(key); isSet || l.leftOut[key] == "" {
		t.Errorf("the variable has not been left out: %q", l.leftOut)
	}
}

func TestCopyOfASecretSurvivesGarbageCollection(t *testing.T) {
	l := localMarathonWith(nil, "--mesos_authentication_secret", "hunter2")
	l.takeMesosSecret()
	path := l.flags["mesos_authentication_secret_file"]

	// Finalizers run in order, so the one of a dropped file has run when that of a later object has.
	for range 2 {
		finalized := make(chan struct{})
		runtime.SetFinalizer(new([32]byte), func(*[32]byte) { close(finalized) })
		runtime.GC()
		<-finalized
	}

	if contents, err := os.ReadFile(path); string(contents) != "hunter2" {
		t.Errorf("the copy has %q, %v", contents, err)
	}
}

func TestOpenMarathonOnLoopbackIsAProblem(t *testing.T) {
	for _, c := range []struct {
		address          string
		requiresPassword bool
		operator         map[string]string
		isProblem        bool
	}{
		{address: "127.0.0.1", isProblem: true},
		{address: "127.0.0.1", operator: map[string]string{"http_address": "10.0.0.1"}, isProblem: true}, // HTTPS remains open.
		{address: "127.0.0.1", operator: map[string]string{"http_address": "10.0.0.1", "https_address": "10.0.0.1"}},
		{address: "127.0.0.1", requiresPassword: true},
		{address: "0.0.0.0"},
	} {
		l := localMarathonWith(c.operator, "--http_address", c.address)
		if problem := l.takeAccess(t.Context(), &takeover.Rehearsal{RequiresPassword: c.requiresPassword}); (problem != "") != c.isProblem {
			t.Errorf("%+v: got the problem %q", c, problem)
		}
	}
}

func TestOpenMarathonKeepsItsPublicClients(t *testing.T) {
	for _, c := range []struct {
		url, leader            string
		requiresPassword, want bool
	}{
		{url: "http://203.0.113.7:8080", leader: "10.0.0.1:8080", want: true},
		{url: "http://127.0.0.1:8080", leader: "203.0.113.7:8080", want: true},
		{url: "http://203.0.113.7:8080", leader: "203.0.113.7:8080", requiresPassword: true},
		{url: "http://10.0.0.1:8080", leader: "10.0.0.1:8080"},
	} {
		r := &takeover.Rehearsal{Info: importer.Info{Raw: []byte(`{"leader": "` + c.leader + `"}`)}, RequiresPassword: c.requiresPassword}
		if got := newLocalMarathon(nil).hasPublicClients(t.Context(), r, c.url); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}

	command := &serverCommand{url: "http://m1"}
	command.acceptPublicClients(nil)
	const want = "--takeover_from http://m1 --http_address 0.0.0.0 --https_address 0.0.0.0"
	if got := strings.Join(command.args(), " "); got != want {
		t.Errorf("got the arguments %q, want %q", got, want)
	}
}

func TestHiddenDCOSKeepsAppsOffPublicAgents(t *testing.T) {
	for principal, want := range map[string]string{"dcos_marathon": "unreserved", "marathon": ""} {
		l := newLocalMarathon(nil)
		l.complete(&takeover.Rehearsal{Info: importer.Info{Principal: principal}})
		if got := l.flags[rolesFlag]; got != want {
			t.Errorf("%s: got %q, want %q", principal, got, want)
		}
	}
}
