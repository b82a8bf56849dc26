package routing

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/lazyregexp"
)

// PortableRoute is a route that needs only a host and a path, so that any HTTP proxy can serve it.
type PortableRoute struct {
	Host       string // a name, a wildcard such as "*.shop.example", or "" for any host
	Path       string // a path prefix, or "" for any path
	ExactPath  bool
	PortIndex  int      // index of the app's port, unless TargetPort is set
	TargetPort uint16   // a fixed port of all tasks
	Groups     []string // the load balancer groups that serve the route; empty if the labels name none
	NeedsTLS   bool     // the labels request a certificate or HSTS
}

// Portable describes which routes in an app's marathon-lb and Traefik labels another proxy can take over.
type Portable struct {
	Routes []PortableRoute
	// Dropped describes each label and route that Routes does not represent. It quotes no label values, because they
	// can be credentials.
	Dropped []string
	// IsRestricted is set if a route was omitted because it has, or may have, an access restriction.
	IsRestricted bool
}

var (
	// portableLabelPattern matches the labels that a PortableRoute represents.
	portableLabelPattern = lazyregexp.New(`^HAPROXY_(GROUP|\d+_(GROUP|ENABLED|VHOST|PATH|MODE))$|` +
		`^traefik\.(enable|tags|([^.]+\.)?(frontend\.rule|portIndex|port))$`)
	// switchLabelPattern matches the labels that have no effect if they are false.
	switchLabelPattern = lazyregexp.New(`^HAPROXY_\d+_(REDIRECT_TO_HTTPS|STICKY|USE_HSTS)$`)
)

// portableApp holds the parsed labels of one app or pod.
type portableApp struct {
	state    *AppState
	services []*service
	problems []Problem
}

// restriction is a host and path to which access is restricted.
type restriction struct {
	Match
	app   core.PathID
	label string
	// protectsAllApps is set for a password or a redirect, which protects its host and path regardless of which app serves them.
	protectsAllApps bool
}

// FindPortableRoutes returns the portable routes of each spec. It omits every route through which a client could bypass
// an access restriction. A route can also bypass the restriction of another app, so specs must hold all apps and
// pods that KeysOfApplicableRestrictions selects.
// A marathon-lb route without a group is omitted too, unless servesAll says that a load balancer serves such routes.
func FindPortableRoutes(specs []core.RunSpec, servesAll bool) map[core.PathID]Portable {
	var apps []*portableApp
	var restrictions []restriction
	for _, spec := range specs {
		a := parsePortable(spec)
		apps = append(apps, a)
		restrictions = append(restrictions, a.restrictions()...)
	}

	out := make(map[core.PathID]Portable, len(apps))
	for _, a := range apps {
		out[a.state.ID] = a.portable(restrictions, servesAll)
	}
	return out
}

// The keys of restrictions. A restriction of a single host has that host after the first key.
const (
	keyAnyRestriction      = "restriction "
	keyWildcardRestriction = keyAnyRestriction + "*"
)

// RestrictionKeys returns keys for the access restrictions of an app or pod.
func RestrictionKeys(spec core.RunSpec) (keys []string) {
	for _, r := range parsePortable(spec).restrictions() {
		if isSingleHost(r.Host) {
			keys = append(keys, keyAnyRestriction, keyAnyRestriction+r.Host)
		} else {
			keys = append(keys, keyAnyRestriction, keyWildcardRestriction)
		}
	}
	return keys
}

// KeysOfApplicableRestrictions returns keys for the routes of an app or pod. If a route could bypass a restriction of another app,
// that app has one of these keys among its RestrictionKeys.
func KeysOfApplicableRestrictions(spec core.RunSpec) (keys []string) {
	for _, s := range parsePortable(spec).services {
		for _, r := range s.rules {
			if !isSingleHost(r.Host) {
				return []string{keyAnyRestriction}
			}
			keys = append(keys, keyWildcardRestriction, keyAnyRestriction+r.Host)
		}
	}
	return keys
}

func isSingleHost(pattern string) bool { return pattern != "" && !strings.HasPrefix(pattern, "*") }

func parsePortable(spec core.RunSpec) *portableApp {
	a := &portableApp{state: StateWithoutTasks(spec)}
	a.services, a.problems = parseLabels(a.state, &Options{Groups: []string{AllGroups}, Traefik: true, CertDir: "/"})
	return a
}

func (a *portableApp) restrictions() (out []restriction) {
	for _, s := range a.services {
		for _, p := range s.passwords {
			out = append(out, restriction{Match: p.Match, app: a.state.ID, label: s.label("AUTH"), protectsAllApps: true})
		}
		for _, match := range s.redirects {
			out = append(out, restriction{Match: match, app: a.state.ID, label: s.label("REDIRECT_TO_HTTPS"), protectsAllApps: true})
		}
		for _, denial := range s.denials {
			out = append(out, restriction{Match: denial.Match, app: a.state.ID, label: denial.label})
		}
		if s.restrictedBy != "" {
			for _, r := range s.rules {
				out = append(out, restriction{Match: r.Match, app: a.state.ID, label: s.restrictedBy})
			}
		}
	}
	return out
}

// appliesTo reports whether a route of an app could bypass the restriction.
func (r *restriction) appliesTo(app core.PathID, route Match) bool {
	if r.app != app && !r.protectsAllApps {
		return r.Covers(route) // For example, the two apps of a blue/green deployment have the same routes.
	}
	return r.overlaps(route)
}

func (a *portableApp) portable(restrictions []restriction, servesAll bool) (p Portable) {
	used := make(map[string]bool) // prefixes of the labels that have produced a route
	for _, s := range a.services {
		for _, r := range s.rules {
			n := slices.IndexFunc(restrictions, func(x restriction) bool { return x.appliesTo(a.state.ID, r.Match) })
			switch {
			case s.isPassthrough:
				p.addDroppedf("route %s: an Ingress cannot pass TLS through", r.Match)
			case len(s.servers) > 0:
				p.addDroppedf("route %s: it leads to servers outside the cluster", r.Match)
			case n >= 0:
				p.IsRestricted = true
				p.addDroppedf("route %s: the label %s of %s may restrict access, which an Ingress cannot do; "+
					"write an Ingress that has the restriction", r.Match, restrictions[n].label, restrictions[n].app)
			case s.backend.HTTPSRedirect != 0 || r.scheme == SchemeHTTPS:
				p.IsRestricted = true
				p.addDroppedf("route %s: it requires HTTPS, which an Ingress cannot enforce; write an Ingress that does", r.Match)
			case s.kind != traefikService && len(a.groupsOf(s)) == 0 && !servesAll:
				p.addDroppedf("route %s: it has no load balancer group, so it is not published; set %s", r.Match, LabelGroup)
			default:
				p.addRoute(a, s, r)
				if s.kind == traefikService {
					used[traefikPrefix] = true
				} else {
					used[s.label("")], used[LabelGroup] = true, true
				}
			}
		}

		if len(s.listeners) > 0 && len(a.groupsOf(s)) > 0 {
			p.addDroppedf("service port %d of the load balancer: use the Service, or give it the type LoadBalancer", s.port)
		}
	}

	p.reportDroppedLabels(a, used)
	return p
}

// addRoute adds the route for a rule. The features of the rule that a portable route cannot express are listed in
// p.Dropped.
func (p *Portable) addRoute(a *portableApp, s *service, r rule) {
	p.Routes = append(p.Routes, PortableRoute{
		Host:       r.Host,
		Path:       r.Path,
		ExactPath:  r.ExactPath,
		PortIndex:  s.portIndex,
		TargetPort: s.targetPort,
		Groups:     a.groupsOf(s),
		NeedsTLS:   s.backend.hasTLSSettings(),
	})

	if r.stripPrefix != "" {
		p.addDroppedf("removal of the prefix %s on the route %s: configure it in your ingress controller", r.stripPrefix, r.Match)
	}
	if r.IgnoreCase {
		p.addDroppedf("case-insensitive matching of the route %s", r.Match)
	}
}

// hasTLSSettings reports whether the backend has a certificate or sends its clients to HTTPS.
func (b *Backend) hasTLSSettings() bool {
	return b.CertFile != "" || b.HSTS || b.HTTPSRedirect != 0
}

// groupsOf returns the load balancer groups that serve a service.
func (a *portableApp) groupsOf(s *service) []string {
	labels := a.state.Labels
	if s.kind == traefikService {
		return splitList(labels[labelTraefikTags])
	}
	return splitList(cmp.Or(strings.TrimSpace(labels[s.label("GROUP")]), labels[LabelGroup]))
}

// reportDroppedLabels adds a message to p.Dropped for every marathon-lb and Traefik label that no route represents. The used
// argument holds the prefixes of the labels that have produced a route.
func (p *Portable) reportDroppedLabels(a *portableApp, used map[string]bool) {
	for _, key := range slices.Sorted(maps.Keys(a.state.Labels)) {
		prefix := key
		if m := portLabelPattern.FindStringSubmatch(key); m != nil {
			prefix = strings.TrimSuffix(key, m[2])
		} else if strings.HasPrefix(key, traefikPrefix) {
			prefix = traefikPrefix
		} else if !strings.HasPrefix(key, labelPrefix) {
			continue
		}

		hasProblem := slices.ContainsFunc(a.problems, func(p Problem) bool { return p.Label == key })
		isRepresented := used[prefix] && portableLabelPattern.MatchString(key) && !hasProblem

		isOn, err := parseBool(strings.TrimSpace(a.state.Labels[key]))
		isSwitchedOff := switchLabelPattern.MatchString(key) && !isOn && err == nil

		if !isRepresented && !isSwitchedOff {
			p.addDroppedf("labels.%s: the Ingress does not apply this label", key)
		}
	}
}

func (p *Portable) addDroppedf(format string, args ...any) {
	p.Dropped = append(p.Dropped, fmt.Sprintf(format, args...))
}
