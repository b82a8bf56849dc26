package routing

// This file interprets the template lines that decide whether connections to the app are reused.

import (
	"slices"
	"strings"
)

const (
	keepAliveLine = "option http-keep-alive"
	// connectionModePattern matches the lines of which each replaces the earlier ones in its section.
	connectionModePattern = `(no )?` + keepAliveLine + `|option (http-server-close|httpclose|forceclose)`
)

func (c *portConfig) collectReuseLine(l line) error {
	c.reuseLines = append(c.reuseLines, l)
	if l.text == "option httpclose" || l.text == "option forceclose" {
		return harmlessError("is applied only to the connections to the app")
	}
	return nil
}

// applyReuseLines sets the backend's Reuse, and reports each line that asks for reuse in vain. As in HAProxy, a line that closes
// connections wins over the lines of the other section and over "http-reuse".
func (c *portConfig) applyReuseLines() {
	effective := lastReuseLines(c.reuseLines)
	closing := slices.IndexFunc(effective, func(l line) bool { return !asksForReuse(l) })
	opening := slices.IndexFunc(effective, func(l line) bool { return asksForReuse(l) && templates[l.template].section == inBackend })

	var obstacle string
	switch {
	case !c.servesHTTP():
		obstacle = "connections cannot be reused in tcp mode"
	case closing >= 0:
		c.backend.Reuse = ReuseForbidden
		obstacle = "each request gets its own connection because of " + quote(effective[closing].text)
	case c.backend.SendProxy:
		obstacle = "a connection with send-proxy serves only one client"
	case opening < 0:
		obstacle = "only a backend template can allow the reuse of connections"
	default:
		// The defaults of marathon-lb put "option http-server-close" into its frontends, where it overrides every backend.
		c.backend.Reuse = ReuseSafe
		if slices.ContainsFunc(effective, acceptsLostRequests) {
			c.backend.Reuse = ReuseAllowed
		}
		c.note(c.label(effective[opening].template), "The gateway shares idle connections to the app among all clients. "+
			"With its default options, marathon-lb opens a connection for each request despite this label.")
		return
	}

	for _, l := range c.reuseLines {
		if asksForReuse(l) {
			c.reportLine(l, ignoreLine(obstacle))
		}
	}
}

// lastReuseLines returns the lines that no later line of the same kind and section replaces.
func lastReuseLines(lines []line) []line {
	var last []line
	for _, l := range lines {
		last = slices.DeleteFunc(last, func(earlier line) bool {
			return isStrategyLine(earlier) == isStrategyLine(l) && templates[earlier.template].section == templates[l.template].section
		})
		last = append(last, l)
	}
	return last
}

func isStrategyLine(l line) bool { return strings.HasPrefix(l.text, "http-reuse ") }

func asksForReuse(l line) bool {
	return l.text == keepAliveLine || (isStrategyLine(l) && l.text != "http-reuse never")
}

// acceptsLostRequests reports whether a line lets HAProxy reuse a connection even for a request that cannot be repeated.
func acceptsLostRequests(l line) bool {
	return l.text == "http-reuse aggressive" || l.text == "http-reuse always"
}
