package ui

import (
	"strings"

	"stadion/core"
)

// HasGatewayPage reports whether the server has an embedded gateway and the user may see its status page. That page
// shows all apps, so it requires permission to view the root group.
func (p *page) HasGatewayPage() bool { return p.RenderGateway != nil && p.May("view", "/") }

func (p *page) serveGateway(string) error {
	if !p.HasGatewayPage() {
		return &core.Error{Kind: core.NotFound, Message: "Page not found."}
	}

	status, err := p.RenderGateway(p.Query.Get("q"))
	if err != nil {
		return err
	}
	return p.render("gateway", "Gateway", status)
}

// isWebURL reports whether a browser can open a URL that a gateway has reported. The URL of a TCP port or of a wildcard
// host is shown as plain text.
func isWebURL(url string) bool {
	return (strings.HasPrefix(url, "http://") || strings.HasPrefix(url, "https://")) && !strings.Contains(url, "*")
}
