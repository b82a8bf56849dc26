package sso

import (
	"cmp"
	"net/http"
	"net/url"
	"path"
	"strings"

	"stadion/marathonapi/auth"
)

const (
	defaultPage   = "/ui/"
	maxPageLength = 2000 // maximum size in bytes of the URL to open after a login; it must fit into a cookie
)

// acceptsCookie reports whether the session cookie may authenticate a request.
func (s *Service) acceptsCookie(r *http.Request) bool { return s.isFromOwnPage(r) || isPageVisit(r) }

// isFromOwnPage reports whether a page of this server's origin sent the request. The cookie's SameSite=Lax attribute is
// not enough, because browsers also attach the cookie to requests from pages on other hosts of the same site. Tasks
// often serve pages on such hosts.
func (s *Service) isFromOwnPage(r *http.Request) bool {
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" {
		return site == "same-origin"
	}
	// Browsers may omit Sec-Fetch-Site for a WebSocket, but they always send Origin.
	own, err := url.Parse(s.redirectURL(r))
	return err == nil && r.Header.Get("Origin") == "https://"+own.Host
}

// isPageVisit reports whether a request only opens a page of the UI or the manual, for example from a bookmark or a
// link. Such a request is safe from any origin, because it changes nothing and the linking page cannot read the
// response.
func isPageVisit(r *http.Request) bool {
	destination := r.Header.Get("Sec-Fetch-Dest")
	opensDocument := r.Header.Get("Origin") == "" && (destination == "document" || destination == "")
	isPlainGet := r.Method == http.MethodGet && !auth.IsWebSocket(r)
	return isPlainGet && opensDocument && isPagePath(r.URL.Path)
}

// isPagePath reports whether a path belongs to the UI or the manual.
func isPagePath(urlPath string) bool {
	if urlPath == "/" {
		return true
	}
	relative, isAbsolute := strings.CutPrefix(urlPath, "/")
	section, _, _ := strings.Cut(relative, "/")
	return isAbsolute && (section == "ui" || section == "docs")
}

// safePage returns target if it is the path and query of a page on this server, and defaultPage otherwise. This prevents
// redirects to other sites after a login.
func safePage(target string) string {
	u, err := url.ParseRequestURI(target)
	if err != nil || u.Scheme != "" || !isPagePath(u.Path) {
		return defaultPage
	}

	isClean := u.Path == "/" || path.Clean(u.Path) == strings.TrimSuffix(u.Path, "/")
	if !isClean || strings.Contains(u.Path, `\`) {
		return defaultPage
	}

	if page := (&url.URL{Path: u.Path, RawQuery: u.Query().Encode()}).RequestURI(); len(page) <= maxPageLength {
		return page
	}
	return defaultPage
}

// externalHost returns the host that the browser contacted. X-Forwarded-Host can be trusted here, because other sites
// cannot make a browser send that header.
func externalHost(r *http.Request) string { return cmp.Or(firstValue(r, "X-Forwarded-Host"), r.Host) }

// isHTTPS reports whether the browser uses HTTPS, either directly or through a proxy.
func isHTTPS(r *http.Request) bool {
	return r.TLS != nil || strings.EqualFold(firstValue(r, "X-Forwarded-Proto"), "https")
}

// firstValue returns the first element of a comma-separated header.
func firstValue(r *http.Request, header string) string {
	first, _, _ := strings.Cut(r.Header.Get(header), ",")
	return strings.TrimSpace(first)
}
