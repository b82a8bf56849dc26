package routing

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"stadion/core"
	"stadion/core/lazyregexp"
)

const (
	traefikPrefix      = "traefik."
	labelTraefikEnable = traefikPrefix + "enable"
	labelTraefikTags   = traefikPrefix + "tags"
	ruleProperty       = "frontend.rule"
	domainProperty     = "domain"
	stickyProperty     = "backend.loadbalancer.stickiness"
	// maxInheritedTraefikLabels limits the product of the named segments and the labels that they inherit.
	maxInheritedTraefikLabels = 10000
	maxTraefikWeight          = 10000
)

// segment collects the Traefik labels of one segment. In Traefik 1, a segment is a named set of labels of the form
// traefik.SEGMENT.PROPERTY that defines one frontend. Labels without a segment name form the default segment. Named
// segments inherit the labels of the default segment and replace it.
type segment struct {
	*parser
	*service
	ruleText            string
	priority            int
	sharedName          string
	scheme              string
	isRedirected        bool
	isRedirectPermanent bool
	hasSSLRedirect      bool
}

// traefikProperties maps each supported property to the function that applies its value. If the function returns an error
// other than a harmlessError, the segment is closed.
var traefikProperties = map[string]func(s *segment, value string) error{
	ruleProperty:   func(*segment, string) error { return nil }, // The rule and the domain are handled by findTraefikRule.
	domainProperty: func(*segment, string) error { return nil },

	"portIndex": func(s *segment, v string) error { return assign(&s.portIndex, s.parsePortIndex, v) },
	"port":      func(s *segment, v string) error { return assign(&s.targetPort, parsePort, v) },
	"protocol":  func(s *segment, v string) error { return harmless(assign(&s.backend.Scheme, parseScheme, v)) },
	"weight":    func(s *segment, v string) error { return harmless(assign(&s.targetWeight, parseTargetWeight, v)) },
	"backend":   (*segment).setSharedName,
	stickyProperty: func(s *segment, v string) error {
		return harmless(assign(&s.backend.Sticky, parseTraefikBool, v))
	},

	"frontend.priority":            func(s *segment, v string) error { return harmless(assign(&s.priority, parseInt, v)) },
	"frontend.entryPoints":         (*segment).setEntryPoints,
	"frontend.passHostHeader":      checkPassHostHeader,
	"frontend.redirect.entryPoint": (*segment).setRedirect,
	"frontend.redirect.permanent": func(s *segment, v string) error {
		return harmless(assign(&s.isRedirectPermanent, parseTraefikBool, v))
	},
	"frontend.headers.SSLRedirect": func(s *segment, v string) error { return assign(&s.hasSSLRedirect, parseTraefikBool, v) },
}

var (
	// segmentLabelPattern splits the name of a label, without its prefix, into a segment name and a property.
	segmentLabelPattern = lazyregexp.New(`^(.+?)\.(port|portIndex|portName|weight|protocol|backend(\..+)?|frontend\..+)$`)
	// traefikRulePattern matches the rules that have only matchers and modifiers that Traefik 1 knows.
	traefikRulePattern = lazyregexp.New(`^([;\s]*((Host|Headers)(Regexp)?|Path(Prefix)?(Strip(Regex)?)?|Method|Query|AddPrefix|` +
		`ReplacePath(Regex)?)\s*:[^;]+)+[;\s]*$`)
	// harmlessPropertyPattern matches the unsupported properties that cannot restrict access. Every other unsupported
	// property closes its segment.
	harmlessPropertyPattern = lazyregexp.New(`(?i)^(docker\.network|backend\..+|frontend\.errors\..+|frontend\.headers\.(` +
		`customResponseHeaders|STS.+|forceSTSHeader|frameDeny|customFrameOptionsValue|contentTypeNosniff|browserXSSFilter|` +
		`customBrowserXSSValue|contentSecurityPolicy|publicKey|referrerPolicy|SSLProxyHeaders|hostsProxyHeaders|isDevelopment))$`)
)

// harmless marks the error of a property whose value cannot restrict access.
func harmless(err error) error {
	if err == nil {
		return nil
	}
	return harmlessError("is ignored: " + err.Error())
}

func (s *segment) setSharedName(value string) error {
	s.sharedName = value
	return nil
}

// setEntryPoints applies frontend.entryPoints. The gateway's shared ports correspond to Traefik's default entry points,
// http and https. Any other entry point may be private or may require authentication.
func (s *segment) setEntryPoints(value string) error {
	names := splitList(value)
	hasHTTP := slices.Contains(names, SchemeHTTP)
	hasHTTPS := slices.Contains(names, SchemeHTTPS)

	err := errors.New("only the entry points http and https are supported")
	switch {
	case !hasHTTP && !hasHTTPS:
		return err
	case !hasHTTPS:
		s.scheme = SchemeHTTP
	case !hasHTTP:
		s.scheme = SchemeHTTPS
	}

	if slices.ContainsFunc(names, func(name string) bool { return name != SchemeHTTP && name != SchemeHTTPS }) {
		return harmlessError("is applied in part: " + err.Error())
	}
	return nil
}

func (s *segment) setRedirect(value string) error {
	if value != SchemeHTTPS {
		return errors.New("only a redirect to the entry point https is supported")
	}
	s.isRedirected = true
	return nil
}

func checkPassHostHeader(_ *segment, value string) error {
	isPassed, err := parseTraefikBool(value)
	if err != nil || !isPassed {
		return harmlessError("is ignored: the gateway always passes the Host header")
	}
	return nil
}

// HasTraefikLabels reports whether any of an app's labels is meant for Traefik.
func HasTraefikLabels(labels map[string]string) bool {
	for key := range labels {
		if strings.HasPrefix(key, traefikPrefix) {
			return true
		}
	}
	return false
}

// parseTraefik parses the app's Traefik 1 labels. It adds a service for each segment that has a rule or a default host.
// It returns those segments, including the ones whose rule only Traefik supports.
func (p *parser) parseTraefik() []*segment {
	labels := p.state.Labels
	if !HasTraefikLabels(labels) {
		return nil
	}

	tags, hasTags := labels[labelTraefikTags]
	enable, hasEnable := labels[labelTraefikEnable]
	if hasTags && !p.options.servesGroup(tags) {
		return nil
	}
	if hasEnable {
		isEnabled, err := parseTraefikBool(enable)
		if err != nil {
			p.reportMistake(labelTraefikEnable, "The value %s disables the app's Traefik labels: %v.", quote(enable), err)
		}
		if !isEnabled {
			return nil
		}
	}

	// A default host would bypass the restrictions of the app's marathon-lb routes, or publish an app of another group.
	group, hasGroup := labels[LabelGroup]
	isSelectedForTraefik := hasTags || hasEnable
	isForOtherGateway := !isSelectedForTraefik && hasGroup && !p.options.servesGroup(group)
	mayUseDefaultHost := !hasVHostLabel(p.state) && !isForOtherGateway

	first := len(p.services)
	segments := p.groupLabelsBySegment()
	var parsed []*segment
	for _, name := range slices.Sorted(maps.Keys(segments)) {
		keys := segments[name]
		ruleText, aliasHost := p.findTraefikRule(name, keys, mayUseDefaultHost)
		if ruleText != "" {
			parsed = append(parsed, p.parseSegment(name, keys, ruleText, aliasHost))
		} else if len(keys) > 0 {
			p.report(slices.Min(slices.Collect(maps.Values(keys))), "This label has no effect without a rule. Add %s.",
				traefikPrefix+strings.TrimPrefix(name+"."+ruleProperty, "."))
		}
	}

	denyClosedSegments(parsed)
	// Several segments can inherit the same rule. The first one gets the route, so a closed segment must come first.
	slices.SortStableFunc(p.services[first:], func(a, b *service) int { return cmp.Compare(b.restrictedBy, a.restrictedBy) })
	return parsed
}

// groupLabelsBySegment returns the names of the app's Traefik labels, indexed by segment and then by property. Each named
// segment includes the labels that it inherits. Like Traefik, the function skips empty labels.
func (p *parser) groupLabelsBySegment() map[string]map[string]string {
	defaults := map[string]string{}
	segments := map[string]map[string]string{}
	for key, value := range p.state.Labels {
		property, isTraefik := strings.CutPrefix(key, traefikPrefix)
		isAppLabel := key == labelTraefikEnable || key == labelTraefikTags
		if !isTraefik || isAppLabel || strings.TrimSpace(value) == "" {
			continue
		}

		m := segmentLabelPattern.FindStringSubmatch(property)
		switch {
		case m == nil || strings.HasPrefix(property, "frontend.") || strings.HasPrefix(property, "backend."):
			defaults[property] = key
		case segments[m[1]] == nil:
			segments[m[1]] = map[string]string{m[2]: key}
		default:
			segments[m[1]][m[2]] = key
		}
	}

	if len(segments) == 0 {
		return map[string]map[string]string{"": defaults}
	}
	if len(segments)*len(defaults) > maxInheritedTraefikLabels {
		p.report(slices.Min(slices.Collect(maps.Values(defaults))), "The app has no Traefik routes, because it has too many "+
			"segments and labels.")
		return nil
	}

	isRuleInherited := false
	for name, own := range segments {
		isRuleInherited = isRuleInherited || own[ruleProperty] == ""
		segments[name] = maps.Clone(defaults)
		maps.Copy(segments[name], own)
	}
	if key := defaults[ruleProperty]; key != "" && !isRuleInherited {
		p.reportMistake(key, "This label has no effect, because the app has named segments and each of them has its own rule.")
	}
	return segments
}

// findTraefikRule returns the rule of a segment, or "" if it has neither a rule nor a default host. If the rule is a
// default host below --domain, aliasHost is the name that the app has there without --traefik.
func (p *parser) findTraefikRule(name string, keys map[string]string, mayUseDefaultHost bool) (ruleText, aliasHost string) {
	if key := keys[ruleProperty]; key != "" {
		return p.state.Labels[key], ""
	}

	domain := p.options.Domain
	if key := keys[domainProperty]; key != "" {
		domain = strings.TrimSpace(p.state.Labels[key])
	}
	if domain == "" || !mayUseDefaultHost {
		return "", ""
	}

	host := traefikHost(p.state.ID, name, domain)
	// The server and the gateways must agree on whether the segment has a route, whatever the lengths of their domains are.
	if keys[domainProperty] == "" && len(host)-len(domain)+placeholderDomainLength > maxHostLength {
		return "", ""
	}
	if name == "" && domain == p.options.Domain && host != p.defaultHost() {
		return "Host:" + host + "," + p.defaultHost(), p.defaultHost()
	}
	return "Host:" + host, ""
}

// traefikHost returns Traefik 1's default host of a segment. For the app /shop/web, it is shop-web.DOMAIN for the default
// segment and admin.shop-web.DOMAIN for the segment "admin".
func traefikHost(id core.PathID, segmentName, domain string) string {
	host := strings.ReplaceAll(strings.TrimPrefix(string(id), "/"), "/", "-") + "." + domain
	parts := strings.FieldsFunc(segmentName, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsNumber(r) })
	if len(parts) > 0 {
		host = strings.Join(parts, "-") + "." + host
	}
	return strings.ToLower(host)
}

// applyProperty applies one label of the segment. Its messages quote only the values of supported properties, because the
// others can be credentials.
func (s *segment) applyProperty(property, key string) {
	value := strings.TrimSpace(s.state.Labels[key])
	apply := traefikProperties[property]
	switch {
	case apply == nil && harmlessPropertyPattern.MatchString(property):
		s.report(key, "This Traefik label is not supported and has no effect.")
	case apply == nil:
		s.closeService(s.service, key, "this label may restrict access and is not supported", "remove it, or define the route "+
			"with HAPROXY_n_VHOST and restrict it with HAPROXY_n_AUTH or HAPROXY_n_BACKEND_NETWORK_ALLOWED_ACL")
	default:
		first := len(s.problems)
		err := apply(s, value)
		if _, isHarmless := errors.AsType[harmlessError](err); isHarmless {
			s.report(key, "The value %s %v.", quote(value), err)
		} else if err != nil {
			s.closeService(s.service, key,
				fmt.Sprintf("the value %s may restrict access and cannot be applied: %v", quote(value), err), "")
		}
		if property == "port" || property == "portIndex" {
			s.markMistakes(first)
		}
	}
}

// parseSegment returns one segment, and adds its service if the rule is supported. The keys argument maps each property to
// the name of its label.
func (p *parser) parseSegment(name string, keys map[string]string, ruleText, aliasHost string) *segment {
	s := &segment{parser: p, service: p.newService(traefikService, 0), ruleText: ruleText}
	for _, property := range slices.Sorted(maps.Keys(keys)) {
		s.applyProperty(property, keys[property])
	}

	switch {
	case s.isRedirected && !s.isRedirectPermanent:
		s.backend.HTTPSRedirect = statusFound
		s.backend.MethodRedirect = statusTemporaryRedirect
	case s.isRedirected:
		s.backend.HTTPSRedirect = statusMovedPermanently
		s.backend.MethodRedirect = statusPermanentRedirect
	case s.hasSSLRedirect:
		s.backend.HTTPSRedirect = statusMovedPermanently
	}
	s.backend.HasTraefikHeaders = true
	s.backend.Reuse = ReuseAllowed

	label := cmp.Or(keys[ruleProperty], keys[domainProperty])
	hosts, paths, err := parseTraefikRule(ruleText)
	if err != nil {
		first := len(p.problems)
		p.reportInvalid(label, ruleText, err)
		if !traefikRulePattern.MatchString(ruleText) {
			p.markMistakes(first)
		}
		return s
	}
	if s.targetPort == 0 && len(p.state.Definition.Ports) == 0 {
		p.reportInvalid(label, ruleText, errors.New("the app has no port"))
		return s
	}

	if s.backend.Sticky {
		p.note(keys[stickyProperty], "The cookie has another name and value than in Traefik, so sessions move once when you switch.")
	}
	if paths[0].ExactPath {
		p.note(label, "Path matches only the given spelling. Traefik redirects a path that differs by a trailing slash.")
	}
	if slices.ContainsFunc(hosts, func(host string) bool { return strings.HasPrefix(host, "*") }) {
		p.note(label, "The gateway accepts wildcards. Traefik compares the Host header with the value literally.")
	}

	for n := range len(hosts) * len(paths) {
		r := paths[n%len(paths)]
		r.Host = hosts[n/len(paths)]
		r.scheme = s.scheme
		r.label = label
		r.weight = cmp.Or(max(s.priority, 0), min(len(r.Path), 1))
		r.traefikPriority = s.traefikPriority()
		if aliasHost != "" && r.Host == aliasHost {
			r.weight = aliasHostWeight
			r.traefikPriority = 0
		}
		if !p.addRule(s.service, r) {
			break
		}
	}

	s.backend.Name = strings.TrimSuffix("traefik_"+backendName(string(p.state.ID))+"_"+sanitizeName(name), "_")
	// A shared backend has the settings of its first app, so sharing would either lose the denial or extend it to other apps.
	if s.sharedName != "" && !s.backend.DenyAll {
		s.backend.Name = "traefik_" + backendName(s.sharedName)
		// If the backend name is inherited from the default segment, append this segment's name. Segments usually have
		// different ports, so they must not share one backend.
		if name != "" && keys["backend"] == traefikPrefix+"backend" {
			s.backend.Name += "_" + sanitizeName(name)
		}
		// The redirect is a setting of the backend, so only apps with the same redirect can share a backend.
		if s.backend.HTTPSRedirect != 0 {
			s.backend.Name += "_redirect_" + strconv.Itoa(s.backend.HTTPSRedirect)
		}
		s.sharingKey = p.options.sharingKey(p.state.ID, s.backend.Name)
	}
	p.services = append(p.services, s.service)
	return s
}

// parseTraefikRule returns the hosts and paths of a rule. If the rule has no hosts or no paths, the corresponding
// result holds a single entry that matches everything.
func parseTraefikRule(text string) (hosts []string, paths []rule, err error) {
	for part := range strings.SplitSeq(strings.Trim(text, "; "), ";") {
		matcher, list, _ := strings.Cut(part, ":")
		matcher = strings.TrimSpace(matcher)
		values := splitList(list)

		isHostList := matcher == "Host"
		isPath := matcher == "Path" || matcher == "PathPrefix" || matcher == "PathPrefixStrip"
		hasTooManyPaths := isPath && len(values) > maxPathsPerPort
		repeatsPaths := isPath && paths != nil
		repeatsHosts := isHostList && hosts != nil
		switch {
		case !isHostList && !isPath:
			return nil, nil, errors.New("only Host, Path, PathPrefix and PathPrefixStrip are supported")
		case len(values) == 0 || hasTooManyPaths:
			return nil, nil, fmt.Errorf("%s has no values or too many", matcher)
		case repeatsPaths || repeatsHosts:
			return nil, nil, errors.New("a rule can have only one list of hosts and one list of paths")
		}

		for _, value := range values {
			host, isHost := parseHost(value)
			switch {
			case !isPath && isHost:
				hosts = append(hosts, host)
			case !isPath || !pathPattern.MatchString(value):
				return nil, nil, fmt.Errorf("%s is not a valid value of %s", quote(value), matcher)
			case matcher == "PathPrefixStrip":
				paths = append(paths, rule{Match: Match{Path: value}, stripPrefix: strings.TrimRight(value, "/"), forwardedPrefix: value})
			default:
				paths = append(paths, rule{Match: Match{Path: value, ExactPath: matcher == "Path"}})
			}
		}
	}

	if hosts == nil {
		hosts = []string{""}
	}
	if paths == nil {
		paths = []rule{{}}
	}
	return hosts, paths, nil
}

func parseScheme(value string) (string, error) {
	if value != "http" && value != "https" && value != "h2c" {
		return "", errors.New("expected http, https or h2c")
	}
	return value, nil
}

func parseTargetWeight(value string) (int, error) {
	weight, err := strconv.Atoi(value)
	if err != nil || weight < 0 || weight > maxTraefikWeight {
		return 0, fmt.Errorf("expected an integer between 0 and %d", maxTraefikWeight)
	}
	return weight, nil
}

func parseTraefikBool(value string) (bool, error) {
	result, err := strconv.ParseBool(strings.TrimSpace(value))
	if err != nil {
		return false, errors.New("expected true or false")
	}
	return result, nil
}
