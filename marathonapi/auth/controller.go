package auth

import (
	"net/http"

	"stadion/core"
)

// Controller is the Authenticator for the requests that the server's own controllers send to the API. Its value is the
// user name, such as stadion:secrets. No password user can have such a name, because the name contains a colon.
type Controller string

// Authenticate returns the controller's identity.
func (c Controller) Authenticate(*http.Request) (Identity, error) {
	return Identity{Name: string(c), Method: MethodController}, nil
}

// Challenges returns nothing, because authentication cannot fail.
func (Controller) Challenges() []string { return nil }

// Rules returns the rules that apply to the controller. By default, they grant the needed permissions on all IDs. If
// lines in the permissions file name the controller, only those lines apply. They can restrict the controller, but they
// cannot grant permissions beyond needed.
func (c Controller) Rules(file *Rules, needed Permission) *Rules {
	out := &Rules{}
	if file != nil {
		for _, r := range file.rules {
			if r.subject == string(c) {
				r.perms &= needed
				out.rules = append(out.rules, r)
			}
		}
	}

	if len(out.rules) == 0 {
		out.rules = []rule{{subject: string(c), perms: needed, subtree: core.Root}}
	}
	return out
}
