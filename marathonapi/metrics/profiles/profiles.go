// Package profiles serves Go's runtime profiles of a server or gateway. The caller checks the permission.
package profiles

import (
	"net/http"
	"net/http/pprof"
	"strings"
)

// Path is the prefix of the profiles' URLs. It is followed by the name of a profile.
const Path = "/debug/pprof/"

// Serve responds with the profile that the URL names, such as heap, goroutine, or profile for the CPU. It responds with 404
// to other names, including cmdline, because the command line may contain passwords.
func Serve(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, Path)
	if name == "profile" {
		pprof.Profile(w, r)
		return
	}
	pprof.Handler(name).ServeHTTP(w, r)
}
