package routing

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/lazyregexp"
)

// LabelProblem is a marathon-lb or Traefik label that does not work as written.
type LabelProblem struct {
	Label           string
	Message, Remedy string // clauses without a final period
	// AffectsAccess is set if the label closes a route, or if it is meant to restrict access and has no effect.
	AffectsAccess bool
	// IsUnserved is set if no client can use the route that the label belongs to.
	IsUnserved bool
}

// CheckLabels returns the problems in the marathon-lb and Traefik labels of an app or pod, whatever the other apps are. It always
// reports the mistakes that no load balancer accepts. It reports a limit of the gateway only if one of the given gateways reads
// the label, because marathon-lb or Traefik may serve the app instead.
func CheckLabels(state *AppState, gateways []Options) (problems []LabelProblem) {
	isReported := map[string]bool{}
	for _, label := range slices.Sorted(maps.Keys(state.Labels)) {
		p := cmp.Or(checkLabelName(state, label), checkRestriction(label, state.Labels[label]))
		if p.Message != "" && len(problems) < maxProblemsPerApp {
			isReported[label] = true
			problems = append(problems, p)
		}
	}
	if !discovery.HasRoutingLabel(state.Labels) {
		return problems
	}

	found, isTraefik2Read := parseForProblems(state, gateways)
	for _, p := range found {
		if !isReported[p.Label] {
			problems = append(problems, p.forDefinition())
		} else if p.closesRoute {
			n := slices.IndexFunc(problems, func(other LabelProblem) bool { return other.Label == p.Label })
			problems[n].AffectsAccess, problems[n].IsUnserved = true, true
		}
	}

	if isTraefik2Read {
		problems = append(problems, LabelProblem{Label: FindTraefik2Label(state.Labels), IsUnserved: true,
			Message: "labels of Traefik 2 and 3 are not supported",
			Remedy:  "use HAPROXY_GROUP and HAPROXY_0_VHOST, or labels of Traefik 1 such as traefik.frontend.rule"})
	}
	return problems
}

// parseForProblems returns the parser's problems that CheckLabels reports. It also reports whether the app relies on one of the
// gateways for labels of Traefik 2.
func parseForProblems(state *AppState, gateways []Options) (problems []Problem, isTraefik2Read bool) {
	anyGateway := Options{Groups: []string{AllGroups}, Traefik: true}
	if HasTraefikLabels(state.Labels) {
		anyGateway.Domain = "example" // Traefik may have a domain, so its labels need no rule.
	}
	_, problems = parseLabels(state, &anyGateway)
	problems = slices.DeleteFunc(problems, func(p Problem) bool { return !p.isMistake })

	// The parser takes the labels of Traefik 2 for unsupported properties, and its advice about each of them would mislead. It is
	// right only if such a label closes a route of Traefik 1.
	hasOtherRoutes := hasVHostLabel(state) || hasTraefikRule(state)
	hasOnlyTraefik2 := FindTraefik2Label(state.Labels) != "" && !hasOtherRoutes
	for _, options := range gateways {
		options.CertDir = "/" // A gateway does not report its directory.
		services, own := parseLabels(state, &options)
		problems = append(problems, own...)

		isServed := slices.ContainsFunc(services, func(s *service) bool { return s.kind != vipService })
		isRead := slices.ContainsFunc(own, func(p Problem) bool { return strings.HasPrefix(p.Label, traefikPrefix) })
		isTraefik2Read = isTraefik2Read || (hasOnlyTraefik2 && (isServed || isRead))
	}

	return SortProblems(slices.DeleteFunc(problems, func(p Problem) bool {
		if traefik2LabelPattern.MatchString(p.Label) {
			return hasOnlyTraefik2 || !p.closesRoute
		}
		isRoutingLabel := strings.HasPrefix(p.Label, labelPrefix) || strings.HasPrefix(p.Label, traefikPrefix)
		return p.IsNote || p.isAboutGroup || (!isRoutingLabel && !p.closesRoute)
	})), isTraefik2Read
}

func hasTraefikRule(state *AppState) bool {
	for label := range state.Labels {
		if strings.HasPrefix(label, traefikPrefix) && strings.HasSuffix(label, ruleProperty) && !traefik2LabelPattern.MatchString(label) {
			return true
		}
	}
	return false
}

func (p Problem) forDefinition() LabelProblem {
	remedy := cmp.Or(p.remedy, "change the label, or serve the app with another load balancer")
	suggestsOtherBalancer := p.remedy == "" || p.remedy == templateRemedy
	if p.isMistake && suggestsOtherBalancer {
		remedy = "correct or remove the label"
	}

	message := cmp.Or(p.cause, strings.TrimSuffix(p.Message, "."))
	return LabelProblem{Label: p.Label, Message: fmt.Sprintf("label %s: %s", quote(p.Label), message), Remedy: remedy,
		AffectsAccess: p.closesRoute, IsUnserved: p.closesRoute}
}

const maxNameEdits = 2

var (
	// looseLabelPattern splits an upper-case label into the parts of HAPROXY_0_NAME, even if they are misspelled.
	looseLabelPattern = lazyregexp.New(`^(HA_PROXY|[A-Z]{5,9})[_.-]*(?:(\d{1,5}|O|N|\{N\})[_.-]+)?(.+)$`)
	// accessNamePattern matches the names of labels that are meant to restrict access.
	accessNamePattern = lazyregexp.New(`(?i)auth([^o]|$)|all?ow|deny|(white|black)_?list|passw|network.*acl|\.middlewares$`)
	// restrictionPattern matches the labels whose values say who has access.
	restrictionPattern = lazyregexp.New(`^HAPROXY_\d+_(AUTH|BACKEND_NETWORK_ALLOWED_ACL)$|^traefik\.(?i:.*\.(` +
		`(ip)?(white|allow)list\.?sourcerange|auth\.basic|(basic|digest)(auth)?\.users|forward(auth)?\.address|middlewares))$`)

	portLabelNames = slices.Concat(slices.Sorted(maps.Keys(portLabels)), slices.Sorted(maps.Keys(templates)))
	// traefikNames lists the properties whose misspellings are recognized. The gateway does not support all of them.
	traefikNames = append(slices.Sorted(maps.Keys(traefikProperties)), "enable", "frontend.auth.basic", "frontend.auth.basic.users",
		"frontend.auth.basic.usersFile", "frontend.auth.digest.users", "frontend.auth.digest.usersFile",
		"frontend.auth.forward.address", "frontend.whiteList.sourceRange", "frontend.whitelistSourceRange")
	traefik2Sections = []string{"http.routers", "http.services", "http.middlewares", "tcp.routers", "tcp.services", "tcp.middlewares",
		"udp.routers", "udp.services"}
)

// checkLabelName returns a problem if a label is meant for a load balancer that does not know its name. Otherwise, it returns the
// zero value.
func checkLabelName(state *AppState, label string) LabelProblem {
	if label == LabelGroup || strings.HasPrefix(label, deploymentPrefix) {
		return LabelProblem{}
	}

	message := fmt.Sprintf("the label %s is unknown and has no effect", quote(label))
	remedy, intended := "correct or remove it", ""
	if m := portLabelPattern.FindStringSubmatch(label); m != nil && slices.Contains(portLabelNames, m[2]) {
		if n, _ := strconv.Atoi(m[1]); n < len(state.Definition.Ports) {
			return LabelProblem{}
		}
		message = fmt.Sprintf("the label %s has no effect, because the app has no port with the index %s", quote(label), m[1])
		remedy = "count the ports from 0"
	} else if intended = suggestLabel(label); intended != "" {
		remedy = fmt.Sprintf("did you mean %s?", intended)
	} else if !strings.HasPrefix(label, labelPrefix) {
		return LabelProblem{}
	}

	return LabelProblem{Label: label, Message: message, Remedy: remedy,
		AffectsAccess: accessNamePattern.MatchString(cmp.Or(intended, label))}
}

// checkRestriction returns a problem if a label that restricts access is empty, or if an allow list of Traefik has an invalid
// network. The parser skips both. Otherwise, it returns the zero value.
func checkRestriction(label, value string) LabelProblem {
	if !restrictionPattern.MatchString(label) {
		return LabelProblem{}
	}
	if strings.TrimSpace(value) == "" {
		return LabelProblem{Label: label, Message: fmt.Sprintf("the label %s is empty", quote(label)),
			Remedy: "give it a value, or remove it to lift the restriction", AffectsAccess: true}
	}
	if !strings.HasSuffix(strings.ToLower(label), "sourcerange") {
		return LabelProblem{}
	}

	for entry := range strings.SplitSeq(value, ",") {
		entry = strings.TrimSpace(entry)
		if _, err := ParseNetwork(entry); err != nil && entry != "" {
			return LabelProblem{Label: label, Message: fmt.Sprintf("label %s: %v", quote(label), err),
				Remedy: "list addresses or networks, separated by commas", AffectsAccess: true}
		}
	}
	return LabelProblem{}
}

// suggestLabel returns the label of marathon-lb or Traefik that an unknown label resembles, or "" if there is none.
func suggestLabel(label string) string {
	return cmp.Or(suggestPortLabel(label), suggestTraefikLabel(label), suggestTraefik2Label(label))
}

// resemblesPrefix reports whether a prefix is the known one, apart from one edit or a swap of two letters. A more generous rule
// would match words such as "proxy" and "traffic".
func resemblesPrefix(written, known string) bool {
	sorted := func(word string) string { return string(slices.Sorted(slices.Values([]byte(word)))) }
	_, edits := core.NearestName(written, []string{known})
	return edits <= 1 || (edits == maxNameEdits && sorted(written) == sorted(known))
}

// suggestPortLabel returns the marathon-lb label that an unknown label resembles, or "" if there is none.
func suggestPortLabel(label string) string {
	m := looseLabelPattern.FindStringSubmatch(strings.ToUpper(strings.TrimSpace(label)))
	if m == nil || !resemblesPrefix(m[1]+"_", labelPrefix) {
		return ""
	}

	name, edits := core.NearestName(m[3], portLabelNames)
	if edits > max(maxNameEdits, 1+len(name)/8) {
		return ""
	}
	if name == "GROUP" && m[2] == "" {
		return LabelGroup
	}

	index, _ := strconv.Atoi(m[2]) // A missing index becomes 0.
	return fmt.Sprintf("%s%d_%s", labelPrefix, index, name)
}

// suggestTraefikLabel returns the Traefik label of which a label is a misspelling, or "" if there is none.
func suggestTraefikLabel(label string) string {
	prefix, rest, _ := strings.Cut(label, ".")
	if !resemblesPrefix(prefix+".", traefikPrefix) || traefik2LabelPattern.MatchString(label) {
		return ""
	}

	if parts := strings.SplitN(rest, ".", 3); len(parts) == 3 {
		if section, edits := core.NearestName(parts[0]+"."+parts[1], traefik2Sections); edits <= maxNameEdits {
			return traefikPrefix + section + "." + parts[2]
		}
	}

	property := rest
	if m := segmentLabelPattern.FindStringSubmatch(rest); m != nil {
		property = m[2]
	}

	name, edits := core.NearestName(property, traefikNames)
	intended := traefikPrefix + strings.TrimSuffix(rest, property) + name
	if edits > maxNameEdits || intended == label {
		return ""
	}
	return intended
}

var (
	// haproxySourcePattern matches the sources that only HAProxy accepts: a flag, a host name and a network with a dotted mask.
	haproxySourcePattern = lazyregexp.New(`^([\w.-]*[A-Za-z][\w.-]*|[\d.]+/\d+(\.\d+){3})$`)
	// haproxyBalancePattern matches the algorithms of HAProxy with any arguments.
	haproxyBalancePattern = lazyregexp.New(`^(roundrobin|static-rr|leastconn|first|source|uri|url_param|hdr|random|rdp-cookie)\b`)
)

// mayWorkInHAProxy reports whether marathon-lb may accept the value of a plain label that the gateway cannot apply.
func mayWorkInHAProxy(name, value string) bool {
	switch name {
	case "BALANCE":
		return haproxyBalancePattern.MatchString(value)
	case "BACKEND_NETWORK_ALLOWED_ACL":
		for word := range strings.FieldsSeq(value) {
			if _, err := ParseNetwork(word); err != nil {
				return haproxySourcePattern.MatchString(word)
			}
		}
	case "MODE", "PORT", "BACKEND_WEIGHT", "STICKY", "USE_HSTS", "REDIRECT_TO_HTTPS", "BACKEND_HEALTHCHECK_PORT_INDEX":
		return false
	}
	return true
}
