package traefik

import (
	"cmp"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"stadion/core/lazyregexp"
	"stadion/marathonapi/routing"
)

const (
	// noClients is a network that contains no client. An allow list that has only this network denies every request.
	noClients = "255.255.255.255/32"
	// listSeparators holds the characters at which Traefik's parser can split a list item.
	listSeparators = ",║"
	maxAttempts    = 3
	// maxRate is the highest rate limit per second that does not overflow in Traefik.
	maxRate = 1e6
)

var (
	// hashPattern matches the MD5 and bcrypt forms of crypt(3). Traefik would treat any other hash as a plaintext
	// password.
	hashPattern       = lazyregexp.New(`^\$(1|2[abxy])\$[!-9;-~]+$`)
	headerNamePattern = lazyregexp.New(`^[A-Za-z0-9_-]{1,256}$`)
)

// httpBackend holds the names of a backend's Traefik service and of the middlewares shared by all of its routes.
type httpBackend struct {
	service     string
	middlewares []string
}

func (t *translator) addHTTPBackend(b *routing.Backend) httpBackend {
	t.reportUnsupportedHTTPSettings(b)
	return httpBackend{t.addHTTPService(b),
		slices.Concat(t.addAllowList(routing.HTTP, b), t.addHTTPSRedirect(b), t.addRateLimit(b), t.addHeaders(b))}
}

func (t *translator) addHTTPSRedirect(b *routing.Backend) []string {
	if b.HTTPSRedirect == 0 {
		return nil
	}
	isPermanent := b.HTTPSRedirect == http.StatusMovedPermanently || b.HTTPSRedirect == http.StatusPermanentRedirect
	return []string{t.addMiddleware(routing.HTTP, "redirectScheme", object{"scheme": "https", "permanent": isPermanent})}
}

// routeMiddlewares returns the middlewares of a route, except those for passwords and for redirects to HTTPS. For a
// service port, the caller passes a route without a backend.
func (t *translator) routeMiddlewares(backend httpBackend, route *routing.Route) []string {
	middlewares := slices.Clone(backend.middlewares)
	if route.Backend != nil {
		middlewares = append(middlewares, t.addRootRedirect(route.Backend)...)
	}

	ignoreCase := route.IgnoreCase || route.Backend == nil || route.Backend.StripPrefix != ""
	switch prefix := route.StripPrefix; {
	case prefix == "":
		// The route strips nothing.
	case !ignoreCase && isPrintableASCII(prefix) && !strings.ContainsAny(prefix, "%"+listSeparators):
		middlewares = append(middlewares,
			t.addMiddleware(routing.HTTP, "stripPrefix", object{"prefixes": []string{cmp.Or(route.ForwardedPrefix, prefix)}}))
	case isPrintableASCII(prefix):
		pattern := "^" + regexp.QuoteMeta(prefix) + "/?"
		if ignoreCase {
			pattern = "(?i)" + pattern
		}
		middlewares = append(middlewares,
			t.addMiddleware(routing.HTTP, "replacePathRegex", object{"regex": pattern, "replacement": "/"}))
	}

	return append(middlewares, t.addMiddleware(routing.HTTP, "retry", object{"attempts": maxAttempts}))
}

// addPassword adds a middleware that checks a password and returns its name. If Traefik cannot check the password, the
// middleware denies all requests instead.
func (t *translator) addPassword(p routing.Password) string {
	switch {
	case p.Invalid: // The routing table already reports the invalid label.
	case !hashPattern.MatchString(p.Hash) || strings.ContainsAny(p.Hash, listSeparators):
		t.report(p.App, "Requests for %s are denied, because Traefik cannot verify the hash in AUTH. Use a bcrypt "+
			"hash, which \"htpasswd -nB USER\" creates.", p.Match)
	case p.User == "" || !isPrintable(p.User) || strings.ContainsAny(p.User, ":"+listSeparators):
		t.report(p.App, "Requests for %s are denied, because Traefik cannot read the user name in AUTH. Use only "+
			"letters and digits.", p.Match)
	default:
		settings := object{"users": []string{p.User + ":" + p.Hash}}
		if p.Realm != "" && isPrintable(p.Realm) {
			settings["realm"] = p.Realm
		}
		return t.addMiddleware(routing.HTTP, "basicAuth", settings)
	}
	return t.addMiddleware(routing.HTTP, "ipAllowList", object{"sourceRange": []string{noClients}})
}

// isPrintable reports whether s has only characters that a YAML parser accepts and leaves unchanged.
func isPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}

// addAllowList returns the middleware that restricts the client addresses, if the backend has such a restriction.
func (t *translator) addAllowList(protocol routing.Protocol, b *routing.Backend) []string {
	if !b.DenyAll && len(b.AllowedNetworks) == 0 {
		return nil
	}

	var networks []string
	for _, network := range b.AllowedNetworks {
		if network.IsValid() {
			networks = append(networks, network.Masked().String())
		}
	}
	if b.DenyAll || len(networks) == 0 {
		networks = []string{noClients}
	}
	return []string{t.addMiddleware(protocol, "ipAllowList", object{"sourceRange": networks})}
}

func (t *translator) addRateLimit(b *routing.Backend) []string {
	if !(b.RateLimit > 0) {
		return nil
	}

	// Traefik accepts only an integer number of requests per period. A period of 1000 s allows fractional rates.
	rate := min(b.RateLimit, maxRate)
	return []string{t.addMiddleware(routing.HTTP, "rateLimit", object{
		"average": int64(math.Ceil(rate * 1000)), "period": "1000s", "burst": int64(math.Ceil(rate))})}
}

func (t *translator) addRootRedirect(b *routing.Backend) []string {
	if b.RootRedirect == "" || b.RootRedirect == "/" || !isPrintableASCII(b.RootRedirect) {
		return nil
	}
	return []string{t.addMiddleware(routing.HTTP, "redirectRegex", object{"regex": `^https?://[^/]*/(\?.*)?$`,
		"replacement": strings.ReplaceAll(b.RootRedirect, "$", "$$"), "permanent": true})}
}

func (t *translator) addHeaders(b *routing.Backend) []string {
	responseRules := b.ResponseHeaders
	if b.HSTS {
		hsts := routing.HeaderRule{Action: "set", Name: "Strict-Transport-Security", Value: "max-age=15768000"}
		responseRules = slices.Concat([]routing.HeaderRule{hsts}, responseRules)
	}

	settings := object{}
	if headers := t.translateHeaderRules(b, b.RequestHeaders); len(headers) > 0 {
		settings["customRequestHeaders"] = headers
	}
	if headers := t.translateHeaderRules(b, responseRules); len(headers) > 0 {
		settings["customResponseHeaders"] = headers
	}

	if len(settings) == 0 {
		return nil
	}
	return []string{t.addMiddleware(routing.HTTP, "headers", settings)}
}

// translateHeaderRules returns the final value of each header. Traefik removes a header whose value is empty.
func (t *translator) translateHeaderRules(b *routing.Backend, rules []routing.HeaderRule) map[string]string {
	headers := map[string]string{}
	for _, rule := range rules {
		if !headerNamePattern.MatchString(rule.Name) || !isPrintable(rule.Value) {
			t.report(b.App, "The rule for the header %.80q has no effect, because Traefik cannot read its name or "+
				"value.", rule.Name)
			continue
		}

		if rule.Action == "add" {
			t.note(b.App, "Traefik cannot add a value to a header, so add-header and rspadd replace existing values.")
		}
		headers[http.CanonicalHeaderKey(rule.Name)] = rule.Value
	}
	return headers
}
