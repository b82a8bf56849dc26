package contexts

import (
	"net/url"
	"slices"
	"strings"
)

// Endpoint holds a cluster's address and credentials. A context is a named endpoint.
type Endpoint struct {
	Server   string `yaml:"server"` // comma-separated URLs without credentials
	User     string `yaml:"user,omitempty"`
	Password string `yaml:"password,omitempty"`
	Token    string `yaml:"token,omitempty"` // API token or session; takes precedence over the password
	CAFile   string `yaml:"caFile,omitempty"`
}

// ParseEndpoint parses comma-separated URLs. It moves the user name and password into their own fields, so that the
// URLs are safe to print. It returns a *UsageError for an invalid URL.
func ParseEndpoint(urls string) (e Endpoint, err error) {
	list := strings.Split(urls, ",")
	for n, rawURL := range list {
		u, err := url.Parse(strings.TrimSuffix(rawURL, "/"))
		if err != nil || u.Host == "" {
			return e, usageErrorf("Invalid server URL. Use the form http(s)://host:port.")
		}

		if u.User != nil && e.User == "" {
			e.User = u.User.Username()
			e.Password, _ = u.User.Password()
		}
		u.User = nil
		list[n] = u.String()
	}

	e.Server = strings.Join(list, ",")
	return e, nil
}

// SharesServerWith reports whether two endpoints have a server in common, as they do before and after the replacement of another one.
func (e Endpoint) SharesServerWith(other Endpoint) bool {
	servers := strings.Split(other.Server, ",")
	return slices.ContainsFunc(strings.Split(e.Server, ","), func(server string) bool { return slices.Contains(servers, server) })
}
