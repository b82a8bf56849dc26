package assess

import (
	"slices"
	"strconv"
	"strings"

	"stadion/core/discovery"
	"stadion/core/lazyregexp"
)

var (
	portAndPath     = lazyregexp.New(`^:\d{2,5}/`)
	portAndProtocol = lazyregexp.New(`^:\d+/(tcp|udp)\b`)
	addressStart    = lazyregexp.New(`(^|[\s=,;"'@(])$`)
	// nonHostVariable matches variables whose value is often the name of a service without being its host name.
	nonHostVariable = lazyregexp.New(
		`(^|[_.-])(user|username|password|pass|name|type|driver|engine|dialect|scheme|env|role|mode|profile|tags?)$`)
)

// portOf returns the port that the subject uses with a host name, or 0 if it is unknown. The port can follow the name, be
// implied by http://, or be in a second variable, as with DB_HOST and DB_PORT.
func (s *subject) portOf(host discovery.Word) int {
	number := host.PortSuffix()
	end := strings.LastIndexAny(host.Variable, "_.")
	switch {
	case number != "":
		// The port follows the name.
	case strings.HasSuffix(host.Before, "http://"):
		number = "80"
	case end > 0 && host.Before+host.After == "":
		at := slices.IndexFunc(s.texts, func(t setting) bool { return strings.EqualFold(t.Variable, host.Variable[:end+1]+"port") })
		if at >= 0 {
			number = s.texts[at].Value
		}
	}
	port, _ := strconv.Atoi(strings.TrimPrefix(number, ":"))
	return port
}

var (
	// urlStart matches the text before the host of a URL. Schemes such as s3 and hdfs are followed by other names.
	urlStart = lazyregexp.New(`\b(https?|wss?|tcp|udp|amqps?|redis|mongodb|postgres(ql)?|mysql|nats|ldaps?|smtps?)://([^\s/]*@)?$`)
	// singleLabel matches a host name without a domain. A single letter is a placeholder.
	singleLabel = lazyregexp.New(`^[a-z][a-z0-9-]+$`)
	// nonHostWords are common values of variables such as DB_HOST that need no name server.
	nonHostWords = strings.Fields("localhost any auto default false none null true")
)

// isShortHost reports whether the word is a host name without a domain, in a URL, in an address such as
// host:8080/path, or as the value of a variable such as DB_HOST.
func isShortHost(w discovery.Word) bool {
	isContinued := strings.IndexAny(w.After, "${%`") == 0
	if isContinued || !singleLabel.MatchString(w.Name) {
		return false
	}
	if slices.Contains(nonHostWords, w.Name) || !w.MayBeHost() {
		return false
	}

	return urlStart.MatchString(w.Before) || startsAddress(w) || isValueOfHostVariable(w)
}

// startsAddress reports whether the word starts an address such as host:8080/path. Image names and port mappings such as
// name:80/tcp look similar, but do not count.
func startsAddress(w discovery.Word) bool {
	hasPortAndPath := portAndPath.MatchString(w.After) && !portAndProtocol.MatchString(w.After)
	return hasPortAndPath && !strings.Contains(w.Variable, "image") && addressStart.MatchString(w.Before)
}

// isValueOfHostVariable reports whether the word, with an optional port, is the whole value of a variable that names a
// host to connect to.
func isValueOfHostVariable(w discovery.Word) bool {
	isWholeValue := w.Before == "" && w.After == w.PortSuffix()
	if !isWholeValue || strings.HasSuffix(w.Variable, "virtual_host") {
		return false
	}
	if strings.HasSuffix(w.Variable, "_host") {
		return true
	}

	hasPort := w.After != ""
	return hasPort && w.IsInHostVariable()
}

// dcosMachine matches the usual names of the masters, the agents and the bootstrap machine of DC/OS, and the name with
// which programs test the name server on their agent.
var dcosMachine = lazyregexp.New(`^(([map]\d+|(master|leader|agent|slave|boot|bootstrap)-?\d*)\.dcos|ready\.spartan)$`)

// isDCOSHost reports whether the word names a machine of DC/OS. Java packages and file names also end in ".dcos", so an
// unusual name counts only if it is clearly used as a host name.
func isDCOSHost(w discovery.Word) bool {
	if dcosMachine.MatchString(w.Name) && w.MayBeHost() {
		return true
	}
	return strings.HasSuffix(w.Name, "."+zoneDCOSHosts) && w.IsHost()
}

const searchDomainField = discovery.ParametersField + ".dns-search"

// findSearchReferences returns a reference for each search domain of the subject that Mesos-DNS, DC/OS, Consul or Weave
// serves. It adds a reference for each short name that the resolver completes with one of these domains.
func (g *graph) findSearchReferences(caller *entry, s *subject, framework string) (references []reference) {
	var domains []string
	for _, t := range s.texts {
		if t.Field != searchDomainField {
			continue
		}
		domain := strings.TrimRight(strings.ToLower(t.Value), ".")
		if r, isServed := parseSearchDomain(domain, framework); isServed {
			r.setting = t
			references = append(references, r)
			domains = append(domains, r.host)
		}
	}
	if len(domains) == 0 {
		return references
	}

	domains = domains[:min(len(domains), maxSearchDomains)]
	for _, t := range s.texts {
		mayHoldNames := t.Variable != "" || slices.Contains([]string{"cmd", "args", "healthChecks"}, t.Field)
		if !mayHoldNames {
			continue
		}
		for w := range t.Words() {
			if r, isName := g.completeName(caller, w, domains, framework); isName && !s.hasHostAlias(w.Name) {
				r.setting, r.word = t, w
				references = append(references, r)
			}
		}
	}
	return references
}

// maxSearchDomains is the largest number of search domains that a pod can have.
const maxSearchDomains = 32

// parseSearchDomain classifies a search domain by the names in it. A domain that contains the framework's own domain,
// such as "mesos", has the kind of the framework's names.
func parseSearchDomain(domain, framework string) (r reference, isServed bool) {
	if domain == zoneDCOSHosts || strings.HasSuffix(domain, "."+zoneDCOSHosts) {
		return reference{kind: dcosHost, zone: zoneDCOSHosts, host: domain, word: discovery.Word{Name: domain}}, true
	}

	r, isServed = newReference(framework+"."+domain, framework)
	if own, isName := newReference(domain, framework); isName && r.kind == foreignName {
		r = own
	}
	r.host = domain
	r.word = discovery.Word{Name: domain}
	r.target = address{}
	return r, isServed
}

// otherFramework matches a short name that ends in the name of a common framework.
var otherFramework = lazyregexp.New(`\.[\w-]*(cassandra|chronos|elastic|hdfs|kafka|marathon|metronome|spark)[\w-]*$`)

// completeName returns the first name that a word forms with a search domain and that is known to exist. Any word can
// be a short name, so the result must be the name of another definition. A word that is clearly used as a host name may
// also name a Mesos master or a task of a common framework.
func (g *graph) completeName(caller *entry, w discovery.Word, domains []string, framework string) (reference, bool) {
	isHost := w.IsHost()
	if !isHost {
		isProgram := w.Variable == "" && w.Before == ""
		if isProgram || !w.MayBeHost() || nonHostVariable.MatchString(w.Variable) {
			return reference{}, false
		}
	}

	for _, domain := range domains {
		r, isName := newReference(w.Name+"."+domain, framework)
		hasCallee := slices.ContainsFunc(g.byAddress[r.target], func(e *entry) bool { return e != caller })
		isMaster := r.kind == masterName && !strings.Contains(w.Name, ".")
		isForeign := r.kind == foreignName && otherFramework.MatchString(w.Name)
		isOtherKnownHost := isHost && (isMaster || isForeign)
		if isName && (hasCallee || isOtherKnownHost) {
			return r, true
		}
	}
	return reference{}, false
}

// hasHostAlias reports whether the Docker parameter add-host defines a name, so that DNS is not queried for it.
func (s *subject) hasHostAlias(name string) bool {
	for _, p := range s.parameters {
		end := strings.IndexAny(p.Value, ":=")
		if p.Key != "add-host" || end < 0 {
			continue
		}
		if slices.Contains(strings.Fields(strings.ToLower(p.Value[:end])), name) {
			return true
		}
	}
	return false
}
