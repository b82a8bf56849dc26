package retire

import (
	"fmt"
	"strings"
	"testing"

	"stadion/cmd/stadion/commands/replace/process"
	"stadion/cmd/stadion/installation"
)

func TestOnlyMarathonsOwnUnitIsRetired(t *testing.T) {
	for _, test := range []struct{ unit, shown, wantErr string }{
		{"scheduler.service", "MainPID=812\nRequiredBy=\nWantedBy=multi-user.target\n", ""},
		{"dcos-marathon.service", "MainPID=800\nWantedBy=dcos.target\n", ""},
		{"supervisor.service", "MainPID=800\n", "started by another program"},
		{"marathon.service", "MainPID=812\nRequiredBy=bamboo.service\n", "would stop bamboo.service"},
		{"marathon.service", "MainPID=812\nBoundBy=a.service\nConsistsOf=b.service\n", "would stop a.service, b.service"},
	} {
		var p plan
		err := p.setUnit(&process.Marathon{PID: 812, Unit: test.unit}, test.shown)

		if test.wantErr == "" && (err != nil || p.Unit != unit(test.unit)) {
			t.Errorf("%s with %q: got the unit %q and the error %v", test.unit, test.shown, p.Unit, err)
		}
		if !strings.Contains(fmt.Sprint(err), test.wantErr) {
			t.Errorf("%s with %q: got the error %v, want %q", test.unit, test.shown, err, test.wantErr)
		}
	}
}

func TestRetirementStopsNoOtherServer(t *testing.T) {
	others := []string{`"mesos-master" (process 7)`}
	for _, m := range []*process.Marathon{{Unit: "marathon.service", OtherServers: others}, {Container: "abc", OtherServers: others}} {
		t.Setenv("PATH", "") // The test must not depend on this machine's systemd or Docker.

		if err := new(run).examineSupervisor(t.Context(), m); !strings.Contains(fmt.Sprint(err), others[0]) {
			t.Errorf("%s: got the error %v, want one that names the other server", m, err)
		}
	}
}

func TestContainersKeepTheirPolicyAndPublishedAddresses(t *testing.T) {
	const always = `{"Name": "always"}`
	for name, test := range map[string]struct {
		policy string
		ports  string // empty on the host's network
		want   string // the policy and the URLs, or a part of the error
	}{
		"network of the host": {always, "", "always [http://127.0.0.1:8080 http://m1:8080 https://127.0.0.1:8443 https://m1:8443]"},
		"limited retries":     {`{"Name": "on-failure", "MaximumRetryCount": 5}`, "", "on-failure:5 ["},
		"no policy":           {`{"Name": "no"}`, "", "container marathon has no restart policy"},
		"all interfaces": {always, `"8080/tcp": [{"HostIp": "0.0.0.0", "HostPort": "9090"}, {"HostIp": "::", "HostPort": "9090"}]`,
			"always [http://127.0.0.1:9090 http://m1:9090]"},
		"one interface": {always, `"8080/tcp": null, "8443/tcp": [{"HostIp": "10.0.0.1", "HostPort": "8443"}]`,
			"always [https://10.0.0.1:8443]"},
		"two ports":   {always, `"8080/tcp": [{"HostPort": "8080"}, {"HostPort": "9090"}]`, "port 8080 at several addresses"},
		"unpublished": {always, `"8080/tcp": null`, "publishes none of Marathon's ports"},
	} {
		r := &run{Options: Options{Host: "m1"}}
		r.Addresses.HTTP = installation.ListenAddress{Port: 8080}
		r.Addresses.HTTPS = installation.ListenAddress{Host: "0.0.0.0", Port: 8443}
		inspected := fmt.Appendf(nil, `[{"Name": "/marathon", "HostConfig": {"RestartPolicy": %s}, "NetworkSettings": {"Ports": {%s}}}]`,
			test.policy, test.ports)

		err := r.setContainer(&process.Marathon{Container: "abc", HasOwnNetwork: test.ports != ""}, inspected)
		got := fmt.Sprint(r.Container.RestartPolicy, " ", r.marathonURLs())
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
