package handlers

import (
	"net/http"
	"net/netip"
	"strings"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

// author identifies the sender of the request for the change history. Only the user name is authenticated. The address
// and the client type come from headers that can be forged, so no permission depends on them.
func (r *request) author() core.Author {
	req := r.Request()
	author := core.Author{Address: authorAddress(req), Client: core.ClientOther, Reason: auth.Reason(req)}
	if r.actor != nil {
		// The name may be a substring of the credentials, so copy it to avoid keeping the password in memory.
		author.User = strings.Clone(r.actor.Name)
	}

	switch userAgent := req.UserAgent(); {
	case strings.HasPrefix(userAgent, "stadion/"):
		author.Client = core.ClientCommand
	case strings.HasPrefix(userAgent, "Mozilla/"):
		author.Client = core.ClientBrowser
	}
	return author
}

// isNative reports whether a request comes from one of Stadion's own clients. The command line is recognized by its User-Agent,
// which any client can send. The web UI is recognized by its route, because Marathon clients such as PowerShell scripts also send
// the user agent of a browser.
//
// The result grants no permission, but it changes behavior. The deployments of a native client wait for the whole kill delay, which
// is shortened where a Marathon client relies on Marathon's timing. After a failure, they also leave the list of deployments at
// once, whereas those of Marathon clients stay listed until their rollback has finished.
func (r *request) isNative(author core.Author) bool {
	path := r.Request().URL.Path
	return author.Client == core.ClientCommand || author.IsAutomatic() || path == "/v2/changes" || path == types.ReleasesPath
}

// authorAddress returns the IP address of the client. For a request that a standby forwarded, it returns the address
// from which the standby received the request.
func authorAddress(r *http.Request) string {
	if standbys := len(r.Header.Values(types.ViaHeader)); standbys > 0 {
		hops := strings.Split(r.Header.Get("X-Forwarded-For"), ",")
		if addr, err := netip.ParseAddr(strings.TrimSpace(hops[max(0, len(hops)-standbys)])); err == nil {
			return addr.WithZone("").String()
		}
	}
	return clientIP(r)
}
