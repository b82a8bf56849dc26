package marathonapi

import (
	"net/http"
	"net/netip"
	"strings"

	"stadion/core"
)

// author is who makes the request, as the history keeps it (U-24). Only the user is proven: address and client are
// what the request says, and no right rests on them.
func (r *request) author() core.Author {
	req := r.Request()
	by := core.Author{Address: authorAddress(req), Client: core.ClientOther}
	if r.actor != nil {
		by.User = strings.Clone(r.actor.Name) // it may share its memory with the password
	}
	switch agent := req.UserAgent(); {
	case strings.HasPrefix(agent, "stadion/"):
		by.Client = core.ClientCommand
	case strings.HasPrefix(agent, "Mozilla/"):
		by.Client = core.ClientBrowser
	}
	return by
}

// authorAddress is the other end of the connection or, where that is a standby, the other end of the standby's.
func authorAddress(r *http.Request) string {
	if standbys := len(r.Header.Values(headerVia)); standbys > 0 {
		hops := strings.Split(r.Header.Get("X-Forwarded-For"), ",")
		if addr, err := netip.ParseAddr(strings.TrimSpace(hops[max(0, len(hops)-standbys)])); err == nil {
			return addr.WithZone("").String()
		}
	}
	return clientIP(r)
}
