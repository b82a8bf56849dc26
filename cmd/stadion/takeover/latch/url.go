package latch

import (
	"errors"
	"path"
	"slices"
	"strings"
)

// redactedCredentials is what Marathon's /v2/info shows in place of the user and password of a zk:// URL.
const redactedCredentials = "xxxxxxxx:xxxxxxxx"

// URL is the value of Marathon's --zk flag.
type URL struct {
	Servers []string // host[:port]
	Path    string   // absolute, without a trailing slash
	// Redacted is true if the URL had credentials that Marathon replaced with a placeholder.
	Redacted bool

	credentials string // user:password for digest authentication
}

// ParseURL parses zk://[user:password@]host:port[,host:port]/path. Errors do not contain the credentials.
func ParseURL(s string) (URL, error) {
	var u URL
	rest, hasScheme := strings.CutPrefix(s, "zk://")
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		u.credentials = rest[:at]
		rest = rest[at+1:]
	}
	hosts, dir, _ := strings.Cut(rest, "/")
	u.Servers = strings.Split(hosts, ",")
	u.Path = path.Clean("/" + dir)

	isIncomplete := !hasScheme || slices.Contains(u.Servers, "") || u.Path == "/"
	lacksPassword := u.credentials != "" && !strings.Contains(u.credentials, ":")
	if isIncomplete || lacksPassword {
		return URL{}, errors.New("invalid ZooKeeper URL: expected zk://[user:password@]host:port[,host:port]/path")
	}

	if u.credentials == redactedCredentials {
		u.credentials = ""
		u.Redacted = true
	}
	return u, nil
}

// String returns the URL without its credentials.
func (u URL) String() string { return "zk://" + strings.Join(u.Servers, ",") + u.Path }
