package routing

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The statuses of redirects.
const (
	statusMovedPermanently  = 301
	statusFound             = 302
	statusTemporaryRedirect = 307
	statusPermanentRedirect = 308
)

// condition is the set of requests that an ACL, or a list of ACLs, selects.
type condition struct {
	hasHosts bool // if false, the condition selects every host
	hosts    []string
	hasPaths bool // if false, the condition selects every path
	paths    []Match
	// isPassword marks the ACL of the user in the AUTH label. In a list of ACLs, it means that this ACL is negated.
	isPassword bool
	isNever    bool  // the condition requires the other one of HTTP and HTTPS
	err        error // the reason why the gateway cannot evaluate the ACL
}

// matchSet is an ordered set with a limited size.
type matchSet struct {
	list []Match
	has  map[Match]bool
}

// add adds every combination of a host and a path of the condition. The set holds one match more than an app may use, so
// that the excess is reported.
func (s *matchSet) add(selected condition) {
	if selected.isNever {
		return
	}

	if !selected.hasHosts {
		selected.hosts = []string{""}
	}
	if !selected.hasPaths {
		selected.paths = []Match{{}}
	}
	if s.has == nil {
		s.has = make(map[Match]bool)
	}

	for _, host := range selected.hosts {
		for _, match := range selected.paths {
			match.Host = host
			if s.isFull() {
				return
			}
			if !s.has[match] {
				s.has[match] = true
				s.list = append(s.list, match)
			}
		}
	}
}

func (s *matchSet) isFull() bool { return len(s.list) > maxRulesPerApp }

// covers reports whether the set has the match itself, or its whole host.
func (s *matchSet) covers(match Match) bool { return s.has[match] || s.has[Match{Host: match.Host}] }

// frontend holds the effect of a port's templates on the HTTP frontend or the HTTPS frontend.
type frontend struct {
	acls      map[string]condition
	routes    matchSet
	passwords matchSet
}

func (c *portConfig) frontendOf(l line) *frontend {
	if templates[l.template].section == inHTTPSFrontend {
		return &c.https
	}
	return &c.http
}

// defineACL applies "acl NAME CRITERION VALUES". HAProxy combines the definitions of one name with OR.
func (c *portConfig) defineACL(l line) error {
	f := c.frontendOf(l)
	defined := c.parseACL(l.words[2:], f == &c.https)
	previous, isExtended := f.acls[l.words[1]]
	switch {
	case !isExtended || defined.err != nil:
		// The definition replaces the previous one, if any.
	case previous.hasHosts != defined.hasHosts || previous.hasPaths != defined.hasPaths || previous.err != nil:
		defined = condition{err: errors.New("an ACL must select either hosts or paths")}
	case len(previous.hosts) > maxRulesPerApp || len(previous.paths)+len(defined.paths) > maxPathsPerPort:
		defined = condition{err: errors.New("an ACL has too many hosts or paths")}
	default:
		defined.hosts = slices.Concat(previous.hosts, defined.hosts)
		defined.paths = slices.Concat(previous.paths, defined.paths)
	}

	if f.acls == nil {
		f.acls = make(map[string]condition)
	}
	f.acls[l.words[1]] = defined
	if defined.err != nil {
		return ignoreLine(defined.err.Error()) // A line that uses the ACL closes the port.
	}
	return nil
}

// parseACL parses the criterion and the values of an ACL.
func (c *portConfig) parseACL(words []string, isHTTPS bool) condition {
	var parsed condition
	criterion := strings.ToLower(words[0])
	values := words[1:]
	switch {
	case criterion == "http_auth(user_{backend})" && len(values) == 0 && c.password != nil:
		parsed.isPassword = true
	case criterion == "path_beg":
		parsed.hasPaths = true
		parsed.paths, parsed.err = c.parseACLPaths(values)
	case criterion == "hdr(host)", criterion == "hdr_end(host)", isHTTPS && (criterion == "ssl_fc_sni" || criterion == "ssl_fc_sni_end"):
		parsed.hasHosts = true
		parsed.hosts, parsed.err = c.parseACLHosts(values, strings.Contains(criterion, "_end"))
	default:
		parsed.err = errors.New("only ACLs with hdr(host), hdr_end(host) or path_beg are supported")
	}
	return parsed
}

func (c *portConfig) parseACLPaths(values []string) ([]Match, error) {
	text := strings.Join(values, " ")
	isPlaceholder := text == "{path}" || text == "-i {path}"
	if !isPlaceholder || !c.hasPaths() {
		return parsePaths(values)
	}

	paths := slices.Clone(c.paths)
	for n := range paths {
		paths[n].IgnoreCase = paths[n].IgnoreCase || values[0] == "-i"
	}
	return paths, nil
}

var errNotHostNames = errors.New("expected host names")

// parseACLHosts returns the hosts of an ACL. If isSuffix is set, each value is a domain and matches all of its
// subdomains. Such a value also matches the domain itself, unless the value starts with a dot.
func (c *portConfig) parseACLHosts(values []string, isSuffix bool) ([]string, error) {
	var hosts []string
	for _, value := range values {
		if len(hosts) > maxRulesPerApp {
			return nil, errors.New("an ACL has too many hosts")
		}

		// The gateway ignores the port of a request's host.
		value = strings.TrimSuffix(strings.TrimSuffix(value, ":80"), ":443")
		names := []string{value}
		prefix, hasPlaceholder := strings.CutSuffix(value, "{hostname}")
		switch {
		case value == "-i":
			continue
		case value == "{hostname}" && !isSuffix:
			hosts = append(hosts, c.hosts...)
			continue
		case hasPlaceholder && len(prefix) <= maxHostLength:
			// marathon-lb repeats the template for each item of a comma-separated list, but not for each word of an item.
			names = splitList(prefix + strings.ReplaceAll(c.labels["VHOST"], ",", ","+prefix))
		}

		for _, name := range names {
			domain, hasDot := strings.CutPrefix(strings.ToLower(name), ".")
			host, isValid := parseHost(domain)
			if !isValid || host != domain {
				return nil, errNotHostNames
			}
			isWildcardOrFlag := host[0] == '*' || host[0] == '-'
			hasMisplacedDot := hasDot && !isSuffix
			if isWildcardOrFlag || hasMisplacedDot {
				return nil, errNotHostNames
			}

			if !hasDot {
				hosts = append(hosts, host)
			}
			if isSuffix {
				hosts = append(hosts, "*."+host)
			}
		}
	}
	return hosts, nil
}

// parseCondition parses the words after "if". It supports one list of hosts, one list of paths, a test for TLS and the
// negated password ACL, combined with AND.
func (c *portConfig) parseCondition(l line) (condition, error) {
	f := c.frontendOf(l)
	var combined condition

	start := slices.Index(l.words, "if")
	if start < 0 {
		return combined, nil
	}

	for words := l.words[start+1:]; len(words) > 0; words = words[1:] {
		name, isNegated := strings.CutPrefix(words[0], "!")
		term, isDefined := f.acls[name]
		end := slices.Index(words, "}")
		switch {
		case name == "{" && end == 2 && words[1] == "ssl_fc":
			combined.isNever = combined.isNever || isNegated == (f == &c.https)
			words = words[end:]
			continue
		case name == "{" && end > 1:
			term = c.parseACL(words[1:end], f == &c.https)
			words = words[end:]
		case !isDefined:
			return combined, fmt.Errorf("the condition %s is not supported", quote(words[0]))
		}

		switch {
		case term.err != nil:
			return combined, term.err
		case term.isPassword && isNegated:
			combined.isPassword = true
		case term.hasHosts && !isNegated && !combined.hasHosts:
			combined.hasHosts = true
			combined.hosts = term.hosts
		case term.hasPaths && !isNegated && !combined.hasPaths:
			combined.hasPaths = true
			combined.paths = term.paths
		default:
			return combined, errHostAndPathOnly
		}
	}
	return combined, nil
}

var errHostAndPathOnly = errors.New("a condition can have only one ACL for hosts and one for paths, and cannot negate them")

// applyUseBackend applies "use_backend {backend} if CONDITION". A path without a host applies to all hosts.
func (c *portConfig) applyUseBackend(l line) error {
	selected, err := c.parseCondition(l)
	if err != nil {
		return err
	}

	selectsEverything := !selected.hasHosts && !selected.hasPaths
	if selected.isPassword || selectsEverything {
		return errHostAndPathOnly
	}
	c.frontendOf(l).routes.add(selected)
	return nil
}

// applyAuth applies "http-request auth realm REALM if CONDITION !PASSWORD".
func (c *portConfig) applyAuth(l line) error {
	selected, err := c.parseCondition(l)
	if err != nil {
		return err
	}
	if !selected.isPassword || slices.Index(l.words, "if") != 4 {
		return errors.New("only the password in " + c.label("AUTH") + " is supported")
	}

	c.frontendOf(l).passwords.add(selected)
	if l.words[3] != "{realm}" {
		return harmlessError("is applied with the realm in " + c.label("AUTH"))
	}
	return nil
}

// applyFrontendRedirect applies "redirect scheme https code CODE if CONDITION".
func (c *portConfig) applyFrontendRedirect(l line) error {
	selected, err := c.parseCondition(l)
	switch {
	case err != nil:
		return err
	case selected.isNever:
		return nil
	case selected.isPassword || c.frontendOf(l) == &c.https:
		return errors.New("only HTTP requests can be redirected, by host and path")
	}

	c.redirected.add(selected)
	c.redirectLabel = c.label(l.template)
	if redirectStatus(l) != statusMovedPermanently {
		return harmlessError("is applied with the status 301")
	}
	return nil
}

// redirectStatus returns the status of a line that matches httpsRedirectPattern.
func redirectStatus(l line) int {
	rest := l.words[slices.Index(l.words, "https")+1:]
	if len(rest) < 2 || rest[0] != "code" {
		return statusFound
	}
	status, _ := strconv.Atoi(rest[1])
	return status
}

// addSharedRules turns the effect of the templates on the HTTP and HTTPS frontends into rules, redirects and passwords.
func (c *portConfig) addSharedRules() {
	if c.backend.DenyAll {
		// The gateway may not know which requests the templates select. It denies all that the labels name, so that they
		// do not reach another app of the same host.
		named := condition{hasHosts: true, hosts: c.hosts, hasPaths: c.hasPaths(), paths: c.paths}
		c.http.routes.add(named)
		c.https.routes.add(named)
	}

	matches := slices.Clone(c.https.routes.list)
	for _, match := range c.http.routes.list {
		if !c.https.routes.has[match] {
			matches = append(matches, match)
		}
	}
	for _, match := range matches {
		if !c.addSharedRule(match) {
			break
		}
	}

	c.addRedirects()
	c.addPasswords()
}

// addSharedRule adds the rule for a match. It returns false if the app has too many rules.
func (c *portConfig) addSharedRule(match Match) bool {
	r := rule{Match: match, stripPrefix: c.backend.StripPrefix, weight: c.weight, label: c.label("VHOST")}
	if r.weight == 0 && match.Path != "" {
		r.weight = 1
	}

	if !c.https.routes.has[match] {
		r.scheme = SchemeHTTP
	} else if !c.http.routes.has[match] && !c.redirected.covers(match) {
		r.scheme = SchemeHTTPS
	}
	if match.Host == "" {
		r.isForAllHosts = true
		r.label = c.label("PATH")
	}
	if match.Host == "" && c.password != nil {
		c.report(c.label("AUTH"), "The route %s is ignored, because a password cannot protect a path on all hosts.", match)
		return true
	}

	r.isImplicit = match.Host == c.defaultHost() && !hasVHostLabel(c.state)
	if match.Host != "" && match.Host == c.aliasHost {
		r.weight = aliasHostWeight
	}
	return c.addRule(c.service, r)
}

// addRedirects adds the redirects of the HTTP frontend. In HAProxy, one app's redirect can also cover the routes of other
// apps. The gateway limits such a redirect to the port's own routes.
func (c *portConfig) addRedirects() {
	own := matchSet{has: make(map[Match]bool)}
	for _, r := range c.rules {
		own.has[r.Match] = !r.isForAllHosts
	}

	isForeign := func(match Match) bool { return !c.http.routes.covers(match) && !c.https.routes.covers(match) }
	redirects := c.redirected.list
	if c.redirected.isFull() || slices.ContainsFunc(redirects, isForeign) {
		c.report(c.redirectLabel, "The redirect to HTTPS applies to all routes of this port and to no others, because its "+
			"condition differs from those routes.")
		redirects = nil
		for _, r := range c.rules {
			redirects = append(redirects, r.Match)
		}
	}

	for _, match := range redirects {
		if own.covers(match) {
			c.redirects = append(c.redirects, match)
		} else if match.Host == "" {
			c.closef(c.redirectLabel, "a path on all hosts cannot be redirected to HTTPS")
		}
	}
}

// addPasswords applies the AUTH label to every route of the port, and to the other requests that the templates select.
func (c *portConfig) addPasswords() {
	if c.password == nil {
		return
	}

	isStricter := false
	for _, r := range c.rules {
		password := *c.password
		password.Match = r.Match
		c.passwords = append(c.passwords, password)
		isOpenOnHTTP := r.scheme != SchemeHTTPS && !c.http.passwords.covers(r.Match) && !c.redirected.covers(r.Match)
		isOpenOnHTTPS := r.scheme != SchemeHTTP && !c.https.passwords.covers(r.Match)
		isStricter = isStricter || isOpenOnHTTP || isOpenOnHTTPS
	}

	for _, f := range []*frontend{&c.http, &c.https} {
		for _, match := range f.passwords.list {
			if f.routes.covers(match) {
				continue
			}
			c.note(c.label("AUTH"), "The templates also require the password outside the routes of this port. The gateway "+
				"requires it there for both HTTP and HTTPS, except on hosts that --hosts reserves for other apps.")
			if match.Host == "" || c.options.mayClaim(c.state.ID, match.Host) {
				password := *c.password
				password.Match = match
				c.passwords = append(c.passwords, password)
			}
		}
	}

	if isStricter && !c.backend.DenyAll {
		c.report(c.label("AUTH"), "The password protects all routes of this port, although the templates require it only for "+
			"some requests.")
	}
}
