package gateways

import (
	"cmp"
	"fmt"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// CertificateProblems returns at most one problem, which names the gateways' expiring certificate that expires first.
func (g *Reports) CertificateProblems(snap *state.Snapshot, now core.Timestamp) []string {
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

// AddCertificates adds the certificates of the sites on all registered gateways.
func (g *Reports) AddCertificates(list *types.Expiries, snap *state.Snapshot, now core.Timestamp) {
	g.lock(snap)
	defer g.mu.Unlock()

	var unknown []string
	for stored := range snap.Gateways() {
		// A silent gateway may have renewed its certificates since its last report.
		report := g.byID[stored.ID]
		if report == nil || report.certificates == nil || now.Sub(report.receivedAt) >= core.GatewayTimeout {
			unknown = append(unknown, stored.ID)
			continue
		}

		// Only a problem names the file, so that a script that searches the cluster's report for it finds nothing else.
		for _, cert := range report.certificates {
			list.Items = append(list.Items, types.Expiry{
				Kind: types.ExpirySite, Name: cmp.Or(cert.Hosts, cert.Source), Holders: []string{stored.ID}, ExpiresAt: cert.ExpiresAt,
			})
		}
	}
	if len(unknown) > 0 {
		list.Notes = append(list.Notes,
			"These gateways have not reported their certificates: "+format.List(unknown, maxUnobservedNames)+".")
	}
}
