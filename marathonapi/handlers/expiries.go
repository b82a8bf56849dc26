package handlers

import (
	"cmp"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

// maxNamedHolders limits the gateways and servers that a note names.
const maxNamedHolders = 3

// listExpiries returns the certificates and API tokens that the client may see. Its notes name every part that is missing.
func (s *Server) listExpiries(r *request, now core.Timestamp) types.Expiries {
	var list types.Expiries
	var hidden []string

	if r.mayView(core.Root) {
		s.gateways.addCertificates(&list, r.snap, now)
	} else {
		hidden = append(hidden, "the certificates of sites (view on /)")
	}

	if r.actor.AllowedOnServer(auth.System) {
		s.addServerCertificates(&list)
	} else {
		hidden = append(hidden, "the cluster's own certificates (system)")
	}

	maySeeAllTokens := r.actor.AllowedOnServer(auth.Tokens)
	if !maySeeAllTokens {
		hidden = append(hidden, "the tokens of other users (tokens)")
	}
	for t := range r.snap.Tokens() {
		if !t.IsSession && t.ExpiresAt > now && (maySeeAllTokens || r.actor.Owns(t)) {
			list.Items = append(list.Items,
				types.Expiry{Kind: types.ExpiryToken, Name: t.Name + " (" + t.ID + ")", Holders: []string{t.Owner}, ExpiresAt: t.ExpiresAt})
		}
	}

	list.Items = mergeExpiries(list.Items)
	if len(list.Items) > types.MaxExpiries {
		list.Items = list.Items[:types.MaxExpiries]
		list.Notes = append(list.Notes, "Only the first "+format.Count(types.MaxExpiries, "expiry date")+" are listed.")
	}
	if len(hidden) > 0 {
		list.Notes = append(list.Notes, "You lack the permissions to see these expiry dates: "+strings.Join(hidden, ", ")+".")
	}
	return list
}

// mergeExpiries sorts items by date, and combines the copies of a certificate on several machines.
func mergeExpiries(items []types.Expiry) (merged []types.Expiry) {
	compare := func(a, b types.Expiry) int {
		return cmp.Or(cmp.Compare(a.ExpiresAt, b.ExpiresAt), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.File, b.File))
	}
	slices.SortStableFunc(items, compare)

	for _, item := range items {
		if last := len(merged) - 1; last >= 0 && compare(merged[last], item) == 0 {
			merged[last].Holders = append(merged[last].Holders, item.Holders...)
		} else {
			merged = append(merged, item)
		}
	}
	return merged
}

// addServerCertificates adds the certificates from the latest check of the servers, which does not wait for any server.
func (s *Server) addServerCertificates(list *types.Expiries) {
	if s.lastInstallation == nil {
		return
	}

	servers := s.lastInstallation().Servers
	if len(servers) == 0 {
		list.Notes = append(list.Notes, "The servers' certificates have not been checked yet.")
	}

	var unknown []string
	for _, server := range servers {
		if server.Certificates == nil {
			unknown = append(unknown, server.Address)
		}
		for _, cert := range server.Certificates {
			cert.Holders = []string{server.Address}
			list.Items = append(list.Items, cert)
		}
	}
	if len(unknown) > 0 {
		list.Notes = append(list.Notes, "These servers have not reported their certificates: "+format.List(unknown, maxNamedHolders)+".")
	}
}

// addCertificates adds the certificates of the sites on all registered gateways.
func (g *gatewayReports) addCertificates(list *types.Expiries, snap *state.Snapshot, now core.Timestamp) {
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
		list.Notes = append(list.Notes, "These gateways have not reported their certificates: "+format.List(unknown, maxNamedHolders)+".")
	}
}
