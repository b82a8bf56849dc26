package handlers

import (
	"fmt"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
)

// certificateProblems returns at most one problem, which names the gateways' expiring certificate that expires first.
func (g *gatewayReports) certificateProblems(snap *state.Snapshot, now core.Timestamp) []string {
	g.lock(snap)
	defer g.mu.Unlock()

	var first string
	count := 0
	for stored := range snap.Gateways() {
		report := g.byID[stored.ID]
		if report == nil || report.expiring == nil {
			continue
		}

		count++
		if count == 1 || report.expiring.ExpiresAt < g.byID[first].expiring.ExpiresAt {
			first = stored.ID
		}
	}
	if count == 0 {
		return nil
	}

	cert := g.byID[first].expiring
	verb := "expires"
	if cert.ExpiresAt < now {
		verb = "expired"
	}

	problem := fmt.Sprintf("The certificate %q of the gateway %s %s at %s. Renew it, or remove it if no site needs it.",
		cert.Source, first, verb, cert.ExpiresAt.Time().UTC().Format(time.RFC3339))
	if count > 1 {
		problem = format.Count(count, "gateway") + " need a new certificate. " + problem
	}
	return []string{problem}
}
