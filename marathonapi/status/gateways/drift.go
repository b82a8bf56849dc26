package gateways

import (
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

const (
	// maxListedSettings limits the missing settings in one sentence.
	maxListedSettings = 5
	certificatesFlag  = "--ssl_certs"
)

// protections returns the flags that restrict the routes of a gateway or give it certificates.
func (r *gatewayReport) protections() (flags []string) {
	for _, reservation := range r.services.Reservations {
		flags = append(flags, "--hosts "+reservation)
	}
	if r.services.StrictMode {
		flags = append(flags, "--strict_mode")
	}
	if len(r.certificates) > 0 {
		flags = append(flags, certificatesFlag)
	}
	return flags
}

// findDrift returns, by ID, a problem for each gateway that lacks a protection of another gateway in one of its groups. Every
// machine has its own settings, so a new one begins without them. Pods are not compared, because they share one template.
// The caller must hold g.mu.
func (g *Reports) findDrift(snap *state.Snapshot, now core.Timestamp) map[string][]types.GatewayProblem {
	compared := map[string]*gatewayReport{}
	byGroup := map[string]map[string]bool{}
	for stored := range snap.Gateways() {
		report := g.byID[stored.ID]
		if stored.IsPod || report == nil || report.services == nil || now.Sub(report.receivedAt) >= core.GatewayTimeout {
			continue
		}

		for _, group := range report.services.Groups {
			compared[stored.ID] = report
			if byGroup[group] == nil {
				byGroup[group] = map[string]bool{}
			}
			for _, flag := range report.protections() {
				byGroup[group][flag] = true
			}
		}
	}

	problems := map[string][]types.GatewayProblem{}
	for id, report := range compared {
		missing := map[string]bool{}
		for _, group := range report.services.Groups {
			maps.Copy(missing, byGroup[group])
		}
		for _, flag := range report.protections() {
			delete(missing, flag)
		}
		if report.services.HTTPSPort == 0 || report.certificates == nil {
			delete(missing, certificatesFlag)
		}

		if len(missing) > 0 {
			flags := format.List(slices.Sorted(maps.Keys(missing)), maxListedSettings)
			problems[id] = []types.GatewayProblem{{Message: "The settings lack " + flags + ", unlike those of another gateway of the " +
				"same group. Copy the missing settings, and restart the gateway."}}
		}
	}
	return problems
}
