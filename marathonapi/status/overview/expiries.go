package overview

import (
	"cmp"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/types"
)

// maxNamedHolders limits the gateways and servers that a note names.
const maxNamedHolders = 3

// ListExpiries returns the certificates and API tokens that the client may see. Its notes name every part that is missing.
func (s *Service) ListExpiries(r access.Request, now core.Timestamp) types.Expiries {
	var list types.Expiries
	var hidden []string

	if r.MayView(core.Root) {
		s.Gateways.Reports.AddCertificates(&list, r.Snap, now)
	} else {
		hidden = append(hidden, "the certificates of sites (view on /)")
	}

	if r.Actor.AllowedOnServer(auth.System) {
		s.addServerCertificates(&list)
	} else {
		hidden = append(hidden, "the cluster's own certificates (system)")
	}

	maySeeAllTokens := r.Actor.AllowedOnServer(auth.Tokens)
	if !maySeeAllTokens {
		hidden = append(hidden, "the tokens of other users (tokens)")
	}
	for t := range r.Snap.Tokens() {
		if !t.IsSession && t.ExpiresAt > now && (maySeeAllTokens || r.Actor.Owns(t)) {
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
func (s *Service) addServerCertificates(list *types.Expiries) {
	if s.LastInstallation == nil {
		return
	}

	servers := s.LastInstallation().Servers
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
