package ui

import "strings"

// manualLink is a link to a page of the manual.
type manualLink struct{ Title, Path string }

var fieldReference = []manualLink{{"Fields", "/docs/reference-fields"}, {"Examples", "/docs/examples"}}

// manualLinks maps the first segment of a page's path to the pages of the manual that explain it.
var manualLinks = map[string][]manualLink{
	"apps":        {{"Tutorial", "/docs/tutorial"}, {"Concepts", "/docs/concepts"}},
	"instances":   {{"Health and readiness checks", "/docs/health-checks"}},
	"new":         fieldReference,
	"edit":        fieldReference,
	"deployments": {{"Releases and rollbacks", "/docs/deployments"}},
	"jobs":        {{"Jobs", "/docs/jobs"}, {"Workflows", "/docs/jobs#workflows"}},
	"alerts":      {{"Alerts", "/docs/alerts#alerts"}},
	"history":     {{"History", "/docs/troubleshooting#find-out-what-changed"}},
	"tokens":      {{"API tokens", "/docs/security#api-tokens"}},
	"secrets":     {{"Secrets", "/docs/secrets"}},
	"agents":      {{"Placement", "/docs/placement"}},
	"cluster":     {{"Troubleshooting", "/docs/troubleshooting"}, {"Monitoring", "/docs/monitoring"}},
}

// ManualLinks returns the pages of the manual that explain this page.
func (p *page) ManualLinks() []manualLink {
	// Section does not suffice, because an editor belongs to the section of its list.
	segment, _, _ := strings.Cut(strings.TrimPrefix(p.r.URL.Path, "/ui/"), "/")
	if links, exists := manualLinks[segment]; exists {
		return links
	}
	return manualLinks[p.Section]
}
