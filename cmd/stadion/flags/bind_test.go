package flags

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestFlagsSetTheirFields(t *testing.T) {
	v := mustParse(t, Server, "--failover_timeout 10m --kill_retry_timeout 2s --etcd_lease_ttl 3s --mesos_task_cpu 0.5 "+
		"--disable_http_compression --disable_checkpoint --etcd_endpoints a,,b --test_settings job_max_runs=7 --kill_delay 2s",
		"MARATHON_HTTP_PORT=81")
	defaults := mustParse(t, Server, "")
	for name, c := range map[string]struct{ got, want any }{
		"seconds as a number":      {v.Mesos.Framework.FailoverTimeout, 600.0},
		"milliseconds as a number": {v.Machine.KillRetryMs, int64(2000)},
		"seconds as a duration":    {v.Store.LeaseTTL, 3 * time.Second},
		"duration as a number":     {v.Machine.KillDelayMs, int64(2000)},
		"fraction":                 {float64(v.API.Chronos.CPUs), 0.5},
		"negated":                  {v.API.NoCompression, true},
		"disabled":                 {v.Mesos.Framework.Checkpoint, false},
		"list":                     {v.Store.Etcd.Endpoints, []string{"a", "b"}},
		"array":                    {mustParse(t, Assess, "--var a=1,2 --var b=3").Assess.Variables, []string{"a=1,2", "b=3"}},
		"test setting":             {v.Machine.Jobs.MaxRuns, 7},
		"variable":                 {v.HTTP.Port, 81},
		"default of a later parse": {defaults.HTTP.Port, 8080},
		"default of stadion dev":   {mustParse(t, Dev, "").HTTP.Address, "127.0.0.1"},
	} {
		if !reflect.DeepEqual(c.got, c.want) {
			t.Errorf("%s: the field is %v, want %v", name, c.got, c.want)
		}
	}
}

// If two rows named the same field, the later row would overwrite the value of the earlier one.
func TestEachFlagHasItsOwnField(t *testing.T) {
	for _, command := range Commands {
		t.Run(command.Name, func(t *testing.T) { checkOwnFields(t, command) })
	}
}

func checkOwnFields(t *testing.T, command Command) {
	operand := ""
	if command.Operand != "" {
		operand = "operand"
	}
	withoutField := []string{"mesos_leader_ui_url", "zk_session_timeout"} // The server only reports their values.
	unchanged := mustParse(t, command, operand)
	for _, f := range command.Flags() {
		if f.Support == NoEffect || slices.Contains(withoutField, f.Name) {
			continue
		}
		changed := mustParse(t, command, operand)
		for _, other := range changed.command.Flags() {
			switch {
			case other.assign == nil:
			case other.Name != f.Name:
				other.assign(other.Default)
			case f.Kind == KindBool && f.Default == "false":
				other.assign("true")
			case f.RequiresUnit():
				other.assign("4321s")
			default:
				other.assign("4321")
			}
		}
		unchanged.Kubernetes.Log = changed.Kubernetes.Log
		if reflect.DeepEqual(changed.Settings, unchanged.Settings) {
			t.Errorf("--%s changes no field", f.Name)
		}
	}
}

func TestInvalidValuesAreRejected(t *testing.T) {
	for arg, want := range map[string]string{
		"--http_port=65536":                        "expected 0 to 65535",
		"--usage_interval=15ms":                    "expected 0, or 100ms to 1m",
		"--secrets_refresh=0":                      "expected at least 1s",
		"--gpu_scheduling_behavior=free":           "expected one of restricted, unrestricted",
		"--new_group_enforce_role=maybe":           "expected one of off, top",
		"--kubernetes_binding=us":                  "expected one of scheduler, direct",
		"--kubernetes_limits=cpu,mem":              `invalid value "mem"`,
		"--alertmanager_url=am:9093":               "expected URLs",
		"--alertmanager_url=http://user:s3cr3t@am": "alertmanagerCredentials",
		"--external_url=stadion.example.com":       "expected a URL",
		"--slack_url=hooks.example.com/s3cr3t":     "expected http://",
		"--marathon_lb=/lb,http://lb:9090":         `invalid value "http://lb:9090" of --marathon_lb: expected an app ID`,
		"--mail_server=smtp":                       "expected host:port",
		"--test_settings=speed=1":                  "alerts_speedup",
	} {
		name, _, _ := strings.Cut(arg, "=")
		_, err := Server.Parse([]string{arg}, nil)
		if err == nil || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("Parse(%s) = %v, want an error with the flag and %q, and without the secret", arg, err, want)
		}
	}
}
