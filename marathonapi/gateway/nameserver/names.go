package nameserver

import (
	"crypto/sha1"
	"encoding/base32"
	"strings"

	"stadion/core/discovery"
)

const (
	maxLabelLength = 63
	// maxAgentLength limits the length of the agent suffix in a task's DNS name. Only Kubernetes node names are long
	// enough to be truncated.
	maxAgentLength = 24
)

var zBase32 = base32.NewEncoding("ybndrfg8ejkmcpqxot1uwisza345h769")

func truncate(s string, length int) string { return s[:min(len(s), length)] }

// addUnderscore prefixes a name with an underscore for use in SRV names. It shortens the first label if that label
// would become too long.
func addUnderscore(name string) string {
	end := strings.IndexByte(name+".", '.')
	return "_" + truncate(name[:end], maxLabelLength-1) + name[end:]
}

// taskSuffix returns the part of a task's name that follows the app's name, such as "-tcg8b-s7".
func taskSuffix(taskID, agentID string) string {
	sum := sha1.Sum([]byte(taskID))
	agent := discovery.ToDNSLabel(agentID[strings.LastIndexByte(agentID, '-')+1:])
	return strings.TrimRight("-"+zBase32.EncodeToString(sum[:5])[:5]+"-"+truncate(agent, maxAgentLength), "-")
}

// addSuffix appends a suffix to the last label of a name. It shortens that label if necessary, so that the tasks of an
// app with a long ID still have valid and distinct names.
func addSuffix(name, suffix string) string {
	start := strings.LastIndexByte(name, '.') + 1
	return truncate(name, start+maxLabelLength-len(suffix)) + suffix
}

// cutDomain removes the domain suffix from name and returns the remaining prefix. The prefix is empty if name equals
// domain. If name is outside the domain, ok is false.
func cutDomain(name, domain string) (prefix string, ok bool) {
	prefix, ok = strings.CutSuffix(name, domain)
	if !ok || prefix == "" {
		return "", ok
	}
	return strings.CutSuffix(prefix, ".")
}

// isWithin reports whether name equals domain or is a name below it.
func isWithin(name, domain string) bool {
	_, ok := cutDomain(name, domain)
	return ok
}

// serviceName is a parsed SRV name of the form [_PORT.]_APP._PROTOCOL.
type serviceName struct {
	app  string // including the underscore
	port string // including the underscore; empty for all ports
	udp  bool
}

// parseServiceName parses a name from which the framework's domain has been removed.
func parseServiceName(name string) (serviceName, bool) {
	var service serviceName
	rest, ok := strings.CutSuffix(name, "._tcp")
	if !ok {
		rest, service.udp = strings.CutSuffix(name, "._udp")
	}
	hasProtocol := ok || service.udp
	if !hasProtocol || !strings.HasPrefix(rest, "_") {
		return serviceName{}, false
	}

	service.app = rest
	if i := strings.Index(rest, "._"); i >= 0 {
		service.port, service.app = rest[:i], rest[i+1:]
	}
	return service, true
}
