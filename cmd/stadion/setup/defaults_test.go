package setup

import (
	"io"
	"testing"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
)

func TestOnlyATakeoverKeepsTheDefaultsOfMarathonLB(t *testing.T) {
	type defaults struct{ killDelay, appID, servicePorts string }
	for name, c := range map[string]struct {
		hasGateway bool
		flags      map[string]string
		marathon   *Marathon
		want       defaults
	}{
		"new cluster":   {true, nil, nil, defaults{"0", "", "needed"}},
		"later gateway": {false, nil, nil, defaults{"", "", "needed"}},
		"own delay":     {true, map[string]string{"kill_delay": "3s"}, nil, defaults{"3s", "", "needed"}},
		"takeover":      {true, map[string]string{"takeover_from": "http://marathon"}, &Marathon{}, defaults{"", ":9091", "true"}},
	} {
		founder := &run{
			Options: Options{
				Layout:      installation.Layout{Root: t.TempDir()},
				HasGateway:  c.hasGateway,
				ServerFlags: c.flags,
				Out:         io.Discard,
			},
			machine:  installation.Machine{Host: "127.0.0.1", IsServer: true, IsFounder: true},
			marathon: c.marathon,
		}
		if err := founder.planServerFiles(); err != nil {
			t.Fatal(err)
		}
		edge := &run{join: &join{cluster: installation.JoinResponse{ReplacesMarathon: c.marathon != nil}}}

		for _, r := range []*run{founder, edge} {
			gateway := r.defaultGatewaySettings()
			got := defaults{founder.settings.Flag("kill_delay"),
				flagValue(flags.Gateway, gateway, "appid"), flagValue(flags.Gateway, gateway, "service_ports")}
			if got != c.want {
				t.Errorf("%s: %+v has %+v, want %+v", name, r.machine, got, c.want)
			}
		}
	}
}
