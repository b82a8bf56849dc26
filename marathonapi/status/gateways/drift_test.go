package gateways

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/types"
)

func TestGatewayWithoutTheSettingsOfItsGroupIsReported(t *testing.T) {
	external, reserved := []string{"external"}, []string{"/bank=bank.example"}
	certificates, none := []types.GatewayCertificate{{Hosts: "bank.example"}}, []types.GatewayCertificate{}
	configured := types.GatewayServices{Groups: external, HTTPSPort: 443, StrictMode: true, Reservations: reserved}
	defaults := types.GatewayServices{Groups: external, HTTPSPort: 443}

	for name, c := range map[string]struct {
		services     types.GatewayServices
		certificates []types.GatewayCertificate
		isPod        bool
		want         []string
	}{
		"same settings": {services: configured, certificates: certificates},
		"defaults":      {services: defaults, certificates: none, want: []string{"--hosts /bank=", "--strict_mode", "--ssl_certs"}},
		"another group": {services: types.GatewayServices{Groups: []string{"internal"}, HTTPSPort: 443}, certificates: none},
		"pod":           {services: defaults, certificates: none, isPod: true},
		"no HTTPS":      {services: types.GatewayServices{Groups: external, StrictMode: true, Reservations: reserved}, certificates: none},
	} {
		st := state.New()
		st.PutGateway(&core.Gateway{ID: "new:80", IsPod: c.isPod})
		st.PutGateway(&core.Gateway{ID: "old:80"})
		snap := st.Snapshot(1, 1, epoch)

		s := &Service{Reports: &Reports{}, Now: func() time.Time { return time.UnixMilli(int64(epoch)) }}
		s.Reports.Record(snap, &types.GatewayReport{ID: "old:80", Services: &configured, Certificates: certificates}, nil, epoch)
		s.Reports.Record(snap, &types.GatewayReport{ID: "new:80", Services: &c.services, Certificates: c.certificates}, nil, epoch)

		got := s.ReportedGatewayProblems(access.Request{Snap: snap})
		if len(got) != min(1, len(c.want)) {
			t.Errorf("%s: problems = %v, want one only if the gateway lacks a setting", name, got)
		}
		for _, want := range c.want {
			if text := fmt.Sprint(got); !strings.Contains(text, want) || !strings.Contains(text, "Gateway new:80") {
				t.Errorf("%s: problems = %v, want the new gateway and %q", name, got, want)
			}
		}
	}
}
