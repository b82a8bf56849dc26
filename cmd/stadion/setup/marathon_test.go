package setup

import (
	"io"
	"strings"
	"testing"

	"stadion/cmd/stadion/installation"
)

func TestSettingOfMarathonCannotAddAVariable(t *testing.T) {
	r := &run{
		Options:  Options{Layout: installation.Layout{Root: t.TempDir()}, Out: io.Discard},
		machine:  installation.Machine{Host: "127.0.0.1", IsServer: true, IsFounder: true},
		marathon: &Marathon{Flags: map[string]string{"webui_url": "a\"\nLD_PRELOAD=/tmp/evil.so\n#"}},
	}

	if err := r.planServerFiles(); err == nil || !strings.Contains(err.Error(), "MARATHON_WEBUI_URL") {
		t.Errorf("got the error %v, want one that names the setting", err)
	}
}

func TestAgentsOfDCOSAreLeftAlone(t *testing.T) {
	var out strings.Builder
	r := &run{Options: Options{Out: &out}}
	r.settings = environmentOf(map[string]string{"master": "zk://zk-1.zk:2181/mesos", "mesos_authentication_principal": "dcos_marathon"})

	// The run has no cluster, so it panics if it requests the token for agents.
	if err := r.printAgentAdvice(t.Context()); err != nil || !strings.Contains(out.String(), "DC/OS") {
		t.Errorf("got the error %v and the advice %q", err, &out)
	}
}
