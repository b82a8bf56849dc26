package routing

import (
	"strings"

	"stadion/core"
)

// traefik2Options lists the options of Traefik 2 and 3 by their parent, in lower case. The lists serve to recognize misspellings.
// A name that resembles none of them is accepted, because another version of Traefik may know it.
var traefik2Options = map[string]string{
	"routers": "rule rulesyntax entrypoints middlewares service priority tls observability",
	"tls":     "certresolver domains options passthrough ca caoptional cert key insecureskipverify",

	"services": "loadbalancer weighted mirroring failover middlewares",
	"loadbalancer": "server servers serverstransport sticky strategy healthcheck passhostheader responseforwarding proxyprotocol " +
		"terminationdelay",
	"server": "port scheme url weight tls preservepath",

	"middlewares": "addprefix basicauth buffering chain circuitbreaker compress contenttype digestauth errors forwardauth grpcweb " +
		"headers inflightconn inflightreq ipallowlist ipwhitelist passtlsclientcert plugin ratelimit redirectregex redirectscheme " +
		"replacepath replacepathregex retry stripprefix stripprefixregex",
	"basicauth":      "users usersfile realm removeheader headerfield",
	"digestauth":     "users usersfile realm removeheader headerfield",
	"forwardauth":    "address tls trustforwardheader authrequestheaders authresponseheaders authresponseheadersregex headerfield",
	"ipallowlist":    "sourcerange ipstrategy rejectstatuscode",
	"ipwhitelist":    "sourcerange ipstrategy",
	"ipstrategy":     "depth excludedips ipv6subnet",
	"chain":          "middlewares",
	"ratelimit":      "average burst period sourcecriterion redis",
	"redirectscheme": "scheme port permanent",
	"redirectregex":  "regex replacement permanent",
	"stripprefix":    "prefixes forceslash",
}

// suggestTraefik2Label returns the corrected form of a label of Traefik 2 with a misspelled option, and "" for any other label.
func suggestTraefik2Label(label string) (intended string) {
	if !traefik2LabelPattern.MatchString(label) {
		return ""
	}

	const section, firstOption = 2, 4 // in traefik.PROTOCOL.SECTION.NAME.OPTION
	parts := strings.Split(label, ".")
	parent := strings.ToLower(parts[section])
	for n := firstOption; n < len(parts) && traefik2Options[parent] != ""; n++ {
		written, _, _ := strings.Cut(parts[n], "[") // An element of a list has an index.
		name, edits := core.NearestName(strings.ToLower(written), strings.Fields(traefik2Options[parent]))
		if edits > maxNameEdits {
			break
		}

		if edits > 0 {
			parts[n] = name + parts[n][len(written):]
			intended = strings.Join(parts, ".")
		}
		parent = name
	}
	return intended
}
