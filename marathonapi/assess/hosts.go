package assess

import (
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// word is a sequence of the characters of host names within a text. All its strings are in lower case.
type word struct {
	name          string
	before, after string // the rest of the text
	variable      string // the name of the variable that holds the text, or empty
}

// words yields the words of a text. A name has no trailing dots or hyphens.
func (t setting) words() iter.Seq[word] {
	return func(yield func(word) bool) {
		text, variable := strings.ToLower(t.value), strings.ToLower(t.variable)
		for _, at := range hostPattern.FindAllStringIndex(text, -1) {
			w := word{strings.TrimRight(text[at[0]:at[1]], ".-"), text[:at[0]], text[at[1]:], variable}
			if w.name != "" && !yield(w) {
				return
			}
		}
	}
}

var (
	// nonHostSuffix matches the text after an assigned key, the scheme of a URL, or the user name in a URL.
	nonHostSuffix   = regexp.MustCompile(`^(=|://|(:[^\s/@,]{0,256})?@)`)
	portSuffix      = regexp.MustCompile(`^:(\d{1,5}\b|\$)`)
	portAndPath     = regexp.MustCompile(`^:\d{2,5}/`)
	portAndProtocol = regexp.MustCompile(`^:\d+/(tcp|udp)\b`)
	addressStart    = regexp.MustCompile(`(^|[\s=,;"'@(])$`)
	hostVariable    = regexp.MustCompile(
		`(host|hostname|addr|address|server|endpoint|url|uri|node|broker|peer|seed|upstream)(s|es)?$`)
	// nonHostVariable matches variables whose value is often the name of a service without being its host name.
	nonHostVariable = regexp.MustCompile(
		`(^|[_.-])(user|username|password|pass|name|type|driver|engine|dialect|scheme|env|role|mode|profile|tags?)$`)
)

// mayBeHost reports whether the text around the word allows it to be a host name. That excludes options, shell
// variables, parts of file paths and the other parts of a URL.
func (w word) mayBeHost() bool {
	isOptionOrSuffix := strings.ContainsAny(w.name[:1], ".-")
	if isOptionOrSuffix || nonHostSuffix.MatchString(w.after) {
		return false
	}

	isShellVariable := strings.HasSuffix(w.before, "$") || strings.HasSuffix(w.before, "${")
	if isShellVariable {
		return false
	}

	startsPath := strings.HasPrefix(w.after, "/") && !strings.HasSuffix(w.before, "@")
	isInPath := startsPath || strings.HasSuffix(w.before, "/")
	return !isInPath || strings.HasSuffix(w.before, "://")
}

// isHost reports whether the word is clearly used as a host name, which means in a URL, before a port, or in a variable
// such as DB_HOST.
func (w word) isHost() bool {
	if !w.mayBeHost() {
		return false
	}
	isInURL := strings.HasSuffix(w.before, "://") || strings.HasSuffix(w.before, "@")
	return isInURL || portSuffix.MatchString(w.after) || hostVariable.MatchString(w.variable)
}

// portOf returns the port that the subject uses with a host name, or 0 if it is unknown. The port can follow the name, be
// implied by http://, or be in a second variable, as with DB_HOST and DB_PORT.
func (s *subject) portOf(host word) int {
	number := portSuffix.FindString(host.after)
	end := strings.LastIndexAny(host.variable, "_.")
	switch {
	case number != "":
		// The port follows the name.
	case strings.HasSuffix(host.before, "http://"):
		number = "80"
	case end > 0 && host.before+host.after == "":
		at := slices.IndexFunc(s.texts, func(t setting) bool { return strings.EqualFold(t.variable, host.variable[:end+1]+"port") })
		if at >= 0 {
			number = s.texts[at].value
		}
	}
	port, _ := strconv.Atoi(strings.TrimPrefix(number, ":"))
	return port
}

var (
	// urlStart matches the text before the host of a URL. Schemes such as s3 and hdfs are followed by other names.
	urlStart = regexp.MustCompile(`\b(https?|wss?|tcp|udp|amqps?|redis|mongodb|postgres(ql)?|mysql|nats|ldaps?|smtps?)://([^\s/]*@)?$`)
	// singleLabel matches a host name without a domain. A single letter is a placeholder.
	singleLabel = regexp.MustCompile(`^[a-z][a-z0-9-]+$`)
	// nonHostWords are common values of variables such as DB_HOST that need no name server.
	nonHostWords = strings.Fields("localhost any auto default false none null true")
)

// isShortHost reports whether the word is a host name without a domain, in a URL, in an address such as
// host:8080/path, or as the value of a variable such as DB_HOST.
func (w word) isShortHost() bool {
	isContinued := strings.IndexAny(w.after, "${%`") == 0
	if isContinued || !singleLabel.MatchString(w.name) {
		return false
	}
	if slices.Contains(nonHostWords, w.name) || !w.mayBeHost() {
		return false
	}

	return urlStart.MatchString(w.before) || w.startsAddress() || w.isValueOfHostVariable()
}

// startsAddress reports whether the word starts an address such as host:8080/path. Image names and port mappings such as
// name:80/tcp look similar, but do not count.
func (w word) startsAddress() bool {
	hasPortAndPath := portAndPath.MatchString(w.after) && !portAndProtocol.MatchString(w.after)
	return hasPortAndPath && !strings.Contains(w.variable, "image") && addressStart.MatchString(w.before)
}

// isValueOfHostVariable reports whether the word, with an optional port, is the whole value of a variable that names a
// host to connect to.
func (w word) isValueOfHostVariable() bool {
	isWholeValue := w.before == "" && w.after == portSuffix.FindString(w.after)
	if !isWholeValue || strings.HasSuffix(w.variable, "virtual_host") {
		return false
	}
	if strings.HasSuffix(w.variable, "_host") {
		return true
	}

	hasPort := w.after != ""
	return hasPort && hostVariable.MatchString(w.variable)
}

// dcosMachine matches the usual names of the masters, the agents and the bootstrap machine of DC/OS, and the name with
// which programs test the name server on their agent.
var dcosMachine = regexp.MustCompile(`^(([map]\d+|(master|leader|agent|slave|boot|bootstrap)-?\d*)\.dcos|ready\.spartan)$`)

// isDCOSHost reports whether the word names a machine of DC/OS. Java packages and file names also end in ".dcos", so an
// unusual name counts only if it is clearly used as a host name.
func (w word) isDCOSHost() bool {
	if dcosMachine.MatchString(w.name) && w.mayBeHost() {
		return true
	}
	return strings.HasSuffix(w.name, "."+zoneDCOSHosts) && w.isHost()
}

const searchDomainField = parametersField + ".dns-search"

// findSearchReferences returns a reference for each search domain of the subject that Mesos-DNS, DC/OS, Consul or Weave
// serves. It adds a reference for each short name that the resolver completes with one of these domains.
func (g *graph) findSearchReferences(caller *entry, s *subject, framework string) (references []reference) {
	var domains []string
	for _, t := range s.texts {
		if t.field != searchDomainField {
			continue
		}
		domain := strings.TrimRight(strings.ToLower(t.value), ".")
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
		mayHoldNames := t.variable != "" || slices.Contains([]string{"cmd", "args", "healthChecks"}, t.field)
		if !mayHoldNames {
			continue
		}
		for w := range t.words() {
			if r, isName := g.completeName(caller, w, domains, framework); isName && !s.hasHostAlias(w.name) {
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
		return reference{kind: dcosHost, zone: zoneDCOSHosts, host: domain, word: word{name: domain}}, true
	}

	r, isServed = parseName(framework+"."+domain, framework)
	if own, isName := parseName(domain, framework); isName && r.kind == foreignName {
		r = own
	}
	r.host = domain
	r.word = word{name: domain}
	r.target = address{}
	return r, isServed
}

// otherFramework matches a short name that ends in the name of a common framework.
var otherFramework = regexp.MustCompile(`\.[\w-]*(cassandra|chronos|elastic|hdfs|kafka|marathon|metronome|spark)[\w-]*$`)

// completeName returns the first name that a word forms with a search domain and that is known to exist. Any word can
// be a short name, so the result must be the name of another definition. A word that is clearly used as a host name may
// also name a Mesos master or a task of a common framework.
func (g *graph) completeName(caller *entry, w word, domains []string, framework string) (reference, bool) {
	isHost := w.isHost()
	if !isHost {
		isProgram := w.variable == "" && w.before == ""
		if isProgram || !w.mayBeHost() || nonHostVariable.MatchString(w.variable) {
			return reference{}, false
		}
	}

	for _, domain := range domains {
		r, isName := parseName(w.name+"."+domain, framework)
		hasCallee := slices.ContainsFunc(g.byAddress[r.target], func(e *entry) bool { return e != caller })
		isMaster := r.kind == masterName && !strings.Contains(w.name, ".")
		isForeign := r.kind == foreignName && otherFramework.MatchString(w.name)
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
