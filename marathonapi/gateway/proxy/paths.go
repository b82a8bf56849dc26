package proxy

import (
	"net/http"
	"net/url"
	"strings"

	"stadion/marathonapi/routing"
)

// isAmbiguous reports whether an app could read a different host or path from the request than the proxy does. This is
// possible in three cases:
//
//   - The path contains a space. HTTP/2 allows this, and the space would split the request line that is sent to the
//     app.
//   - The path contains "#". Some apps ignore the rest of the path.
//   - The host contains a colon in addition to the colon before the port. Some apps cut the host at its first colon.
func (x *exchange) isAmbiguous() bool {
	hasExtraColon := strings.IndexByte(x.host, ':') >= 0 && !strings.HasSuffix(x.host, "]")
	return strings.IndexByte(x.request.RequestURI, ' ') >= 0 || strings.IndexByte(x.path, '#') >= 0 || hasExtraColon
}

// checkPasswords checks the request's credentials against the passwords of its app, which may be nil. Apps decode and
// normalize paths in different ways, so it checks every path that the app may derive from the request. On failure, it
// sends an error response and returns false. The cleaned argument is the decoded and normalized path.
func (x *exchange) checkPasswords(passwords *appPasswords, cleaned string) bool {
	if passwords == nil {
		return true
	}

	// A stripped prefix need not end at a slash. With the prefix "/wiki", a request for "/wikiadmin" reaches the app as
	// "/admin", so it must be checked like "/wiki/admin".
	decoded := x.request.URL.Path
	if forwarded := x.forwardedPath(); forwarded != x.path {
		decoded = decodePath(x.route.StripPrefix + forwarded)
	}

	for _, i := range [...]int{passwords.raw.find(x.host, x.path), passwords.decoded.find(x.host, cleaned),
		passwords.decoded.find(x.host, cleanPath(decoded))} {
		if i >= 0 && !x.authorize(passwords.required[i]) {
			return false
		}
	}

	// Apps disagree on whether and when they resolve "..", so the proxy cannot know which password such a path needs.
	if hasParentSegment(decoded) && passwords.raw.hasPathsOn(x.host) {
		x.fail(http.StatusBadRequest, `the path must not contain ".." on this host`)
		return false
	}
	return true
}

// decodePath decodes the percent escapes of a path. If the path has an invalid escape, it is returned unchanged.
func decodePath(path string) string {
	if decoded, err := url.PathUnescape(path); err == nil {
		return decoded
	}
	return path
}

// hasParentSegment reports whether a decoded path has a segment that cleanPath treats as "..".
func hasParentSegment(decoded string) bool {
	for segment := range strings.FieldsFuncSeq(decoded, func(r rune) bool { return r == '/' || r == '\\' }) {
		if segment == ".." || strings.HasPrefix(segment, "..;") {
			return true
		}
	}
	return false
}

// hasPathsOn reports whether any match for the host is restricted to a path other than "/".
func (x *matchIndex) hasPathsOn(host string) bool {
	for _, positions := range [...][]int{x.byHost[host], x.others} {
		for _, position := range positions {
			if m := x.matches[position]; len(m.Path) > len("/") && (routing.Match{Host: m.Host}).Matches(host, "") {
				return true
			}
		}
	}
	return false
}
