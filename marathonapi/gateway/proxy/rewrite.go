package proxy

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"

	"golang.org/x/net/http/httpguts"

	"stadion/marathonapi/routing"
)

const stickyCookieName = "mesosphere_server_id"

// rewriteRequest prepares the request for the app. ReverseProxy has already removed the hop-by-hop headers.
func (x *exchange) rewriteRequest(out *http.Request) {
	if x.body != nil {
		// A transport closes the body when it fails to connect. ReverseProxy's wrapper would then refuse the next attempt's reads.
		out.Body = x.body
		out.Trailer = x.request.Trailer // net/http fills this map when the body is complete.
		x.removeUnsafeTrailers()
	}

	removeOverriddenHeaders(out.Header, x.pool.RequestHeaders)

	out.URL = &url.URL{RawQuery: x.request.URL.RawQuery, ForceQuery: x.request.URL.ForceQuery}
	setRawPath(out.URL, x.forwardedPath)
	x.setForwardedHeaders(out.Header)

	// Behind a TCP load balancer, every visitor has a private address, so that alone must not open a restricted path.
	mayOpenPath := x.restrictsPath && x.proxy.config.HasDefaultProxies
	if !x.trusted || mayOpenPath {
		removeHeaders(out.Header, pathHeaders[:]...)
	}
	if x.pool.HasTraefikHeaders {
		x.setTraefikHeaders(out.Header)
	}

	// Block upgrades to h2c. The client could use the upgraded connection to send requests that bypass routing and
	// password checks.
	upgrade := out.Header.Get("Upgrade")
	if upgrade != "" && (strings.Contains(strings.ToLower(upgrade), "h2c") || x.pool.Scheme == "h2c") {
		out.Header.Del("Upgrade")
		out.Header.Del("Connection")
	}

	if x.pool.Sticky {
		x.cookie = takeCookie(out.Header, stickyCookieName)
	}
	if len(x.pool.RequestHeaders) > 0 {
		out.Header.Set("Host", out.Host)
		applyHeaderRules(out.Header, x.pool.RequestHeaders)
		out.Host = out.Header.Get("Host")
		out.Header.Del("Host")
	}
}

// removeUnsafeTrailers removes the request's trailers whose names the proxy controls among the headers, because some app servers
// merge the two. A trusted proxy is no exception, since load balancers pass on the trailers of their clients unchecked.
//
// It must be called again when the body is complete, because HTTP/1 also delivers the trailers that were not announced.
func (x *exchange) removeUnsafeTrailers() {
	trailer := x.request.Trailer
	if len(trailer) == 0 {
		return
	}

	// These include Host, Authorization and most hop-by-hop headers.
	maps.DeleteFunc(trailer, func(name string, _ []string) bool { return !httpguts.ValidTrailerHeader(name) })

	removeHeaders(trailer, clientAddressHeaders[:]...)
	removeHeaders(trailer, pathHeaders[:]...)
	removeHeaders(trailer, "Forwarded", "X-Forwarded-Server", "Upgrade")

	removeOverriddenHeaders(trailer, x.pool.RequestHeaders)
	for _, rule := range x.pool.RequestHeaders {
		trailer.Del(rule.Name)
	}
}

// pathHeaders lists the headers by which a proxy changes the path that an app reads. For example, gunicorn serves "/admin" for
// "/public/admin" if the header SCRIPT_NAME is "/public".
var pathHeaders = [...]string{"X-Forwarded-Prefix", "X-Original-Url", "X-Rewrite-Url", "X-Script-Name", "Script-Name", "Path-Info"}

// setRawPath makes net/http send the given path unchanged, by setting u.Opaque. That does not work for a path that
// starts with "//", so such a path is set in u.RawPath instead. In that case, the bytes that are invalid in a path must
// be escaped.
func setRawPath(u *url.URL, path string) {
	if !strings.HasPrefix(path, "//") {
		u.Opaque = path
		return
	}

	var escaped strings.Builder
	for i := range len(path) {
		if c := path[i : i+1]; strings.Contains("%/!$&'()*+,;=:@[]", c) {
			escaped.WriteString(c)
		} else {
			escaped.WriteString(url.PathEscape(c))
		}
	}
	u.RawPath = escaped.String()
	u.Path, _ = url.PathUnescape(u.RawPath) // The server has already rejected invalid escapes.
}

// clientAddressHeaders lists the headers from which apps commonly take the address of the client or the original host
// and scheme.
var clientAddressHeaders = [...]string{"X-Real-Ip", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Proto"}

// removeHeaders removes every spelling of the given headers.
func removeHeaders(header http.Header, names ...string) {
	for sent := range header {
		for _, name := range names {
			if len(sent) == len(name) && isSameVariable(sent, name) {
				delete(header, sent)
			}
		}
	}
}

// isSameVariable reports whether an app may confuse two header names of equal length. CGI, WSGI and Rack read X_Real_IP as
// X-Real-IP, and PHP also does so for X.Real.IP.
func isSameVariable(a, b string) bool {
	fold := func(c rune) rune {
		if unicode.IsLetter(c) || unicode.IsDigit(c) {
			return unicode.ToUpper(c)
		}
		return '_'
	}

	for i := range len(a) {
		if fold(rune(a[i])) != fold(rune(b[i])) {
			return false
		}
	}
	return true
}

// removeOverriddenHeaders removes a client's spellings of the headers that the rules set or delete.
func removeOverriddenHeaders(header http.Header, rules []routing.HeaderRule) {
	for _, rule := range rules {
		// A rule that deletes Api_Key is usually meant to protect Api-Key.
		deletesHeader := rule.Action == "del" && !strings.Contains(rule.Name, "_")
		if rule.Action == "set" || deletesHeader {
			removeHeaders(header, rule.Name)
		}
	}
}

// setForwardedHeaders sets the X-Forwarded-* headers. Incoming values are kept only if they come from a trusted proxy.
func (x *exchange) setForwardedHeaders(header http.Header) {
	realIP := header["X-Real-Ip"]
	removeHeaders(header, clientAddressHeaders[:]...)
	if realIP != nil && x.trusted {
		// Cloud load balancers extend X-Forwarded-For but pass on the client's X-Real-IP unchecked.
		if x.request.Header["X-Forwarded-For"] != nil {
			realIP = []string{x.clientIP.String()}
		}
		header["X-Real-Ip"] = realIP
	}

	proto := "http"
	if x.request.TLS != nil {
		proto = "https"
	}
	forwardedFor := x.conn.source.Addr().String()
	header["X-Forwarded-Proto"] = []string{proto}
	header["X-Forwarded-Port"] = []string{strconv.Itoa(int(x.conn.destination.Port()))}

	if x.trusted {
		in := x.request.Header
		for _, name := range [...]string{"X-Forwarded-Proto", "X-Forwarded-Port", "X-Forwarded-Host", "Forwarded"} {
			if values := in[name]; len(values) > 0 {
				header[name] = slices.Clone(values)
			}
		}
		if earlier := in["X-Forwarded-For"]; len(earlier) > 0 {
			forwardedFor = strings.Join(earlier, ", ") + ", " + forwardedFor
		}
	}
	header["X-Forwarded-For"] = []string{forwardedFor}
}

var readHostname = sync.OnceValues(os.Hostname)

// setTraefikHeaders sets the headers that Traefik 1 adds and marathon-lb does not. It must follow setForwardedHeaders,
// which removes the values of untrusted clients.
func (x *exchange) setTraefikHeaders(header http.Header) {
	header.Set("X-Real-Ip", cmp.Or(header.Get("X-Real-Ip"), x.clientIP.String()))
	header.Set("X-Forwarded-Host", cmp.Or(header.Get("X-Forwarded-Host"), x.request.Host))
	hostname, _ := readHostname()
	header.Set("X-Forwarded-Server", cmp.Or(hostname, "localhost"))
	if x.route != nil && x.route.ForwardedPrefix != "" {
		header.Set("X-Forwarded-Prefix", x.route.ForwardedPrefix)
	}
}

// takeCookie removes a cookie from the request headers and returns its value. The other cookies stay as they are.
func takeCookie(header http.Header, name string) string {
	var value string
	var lines []string
	for _, line := range header["Cookie"] {
		pairs := slices.DeleteFunc(strings.Split(line, ";"), func(pair string) bool {
			v, found := strings.CutPrefix(strings.TrimSpace(pair), name+"=")
			if found && value == "" {
				value = v
			}
			return found
		})
		if len(pairs) > 0 {
			lines = append(lines, strings.TrimSpace(strings.Join(pairs, ";")))
		}
	}
	header["Cookie"] = lines
	return value
}

// rewriteResponse applies the backend's settings to the headers of the app's response.
func (x *exchange) rewriteResponse(header http.Header) {
	if x.pool.Sticky && x.cookie != x.member.cookie {
		header.Add("Set-Cookie", stickyCookieName+"="+x.member.cookie+"; path=/")
		header.Add("Cache-Control", "private") // Otherwise, a shared cache would give every client the same cookie.
	}

	if x.pool.HSTS {
		header.Set("Strict-Transport-Security", "max-age=15768000")
	}
	if prefix := x.pool.LocationPrefix; prefix != "" {
		path, isOnHost := pathOnHost(header.Get("Location"), x.host)
		path = strings.TrimSuffix(prefix, "/") + path

		// A browser would take the first segment after "//" for a host.
		if isOnHost && !strings.HasPrefix(path, "//") {
			header.Set("Location", path)
		}
	}
	applyHeaderRules(header, x.pool.ResponseHeaders)
}

// pathOnHost strips the scheme and host from a Location header. It returns false unless location is an absolute path or
// a URL on the given host.
func pathOnHost(location, host string) (string, bool) {
	u, err := url.Parse(location)
	if err != nil {
		return "", false
	}
	if u.Host == "" {
		return location, strings.HasPrefix(location, "/")
	}
	if routing.NormalizeHost(u.Host) != host {
		return "", false
	}
	if u.Fragment != "" {
		return u.RequestURI() + "#" + u.EscapedFragment(), true
	}
	return u.RequestURI(), true
}

func applyHeaderRules(header http.Header, rules []routing.HeaderRule) {
	for _, rule := range rules {
		switch rule.Action {
		case "set":
			header.Set(rule.Name, rule.Value)
		case "add":
			header.Add(rule.Name, rule.Value)
		case "del":
			header.Del(rule.Name)
		}
	}
}
