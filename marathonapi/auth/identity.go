package auth

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

// allPasswordUsers is the subject in the permissions file that matches every user who has a password.
const allPasswordUsers = "*"

// Method is the way in which a request was authenticated. It is empty if authentication is disabled.
type Method string

// The authentication methods.
const (
	MethodPassword   Method = "password"
	MethodSession    Method = "session"
	MethodAPIToken   Method = "api-token"
	MethodController Method = "controller"
	MethodAgent      Method = "agent"   // the machine of a Mesos agent, which is not a user and has no permissions
	MethodGateway    Method = "gateway" // the gateway of a machine that "stadion setup" has added
)

// Identity describes the sender of a request.
type Identity struct {
	Name    string
	Method  Method
	Account state.Account
	Groups  []string     // the groups at the identity provider, without the prefix "@sso:"
	Token   *state.Token // the session or API token; nil for other methods
	// IsValid reports whether the credentials are still valid. The Guard closes the sender's open streams when it
	// returns false. IsValid is nil for credentials that can neither expire nor be revoked.
	IsValid func() bool
	// Addresses returns the IP addresses at which the cluster currently knows an agent. It is nil for other methods.
	Addresses func() []string
}

// ActorOf returns the Actor for an identity. For an API token, the actor has only the permissions that both the token
// and its owner have.
func (rs *Rules) ActorOf(id Identity) *Actor {
	a := &Actor{Name: id.Name, Identity: id, allRules: rs}
	switch {
	case id.Method == MethodAgent:
		a.allRules = &Rules{}
	case id.Method == MethodGateway && !rs.namesUser(id.Name):
		// The gateway does not depend on the permissions file, but an operator can restrict it there.
		a.allRules = &Rules{}
		a.rules = []rule{{perms: View | Gateway, subtree: core.Root}}
	case rs != nil:
		for _, r := range rs.rules {
			if rs.appliesTo(r.subject, id) {
				a.rules = append(a.rules, r)
			}
		}
	case id.Account != state.AccountLocal:
		// Without a permissions file, password users have all permissions and other accounts have none.
		a.allRules = &Rules{}
	}

	// A joining machine chooses its host name. As the host "deploy", it must not get the permissions of a user gateway-deploy.
	if id.Method == MethodGateway {
		for n := range a.rules {
			a.rules[n].perms &= View | Gateway
		}
	}

	if id.Method == MethodAPIToken {
		a.restrictTo(id.Token.Permissions)
	}
	return a
}

// namesUser reports whether the permissions file has a line for exactly this user. rs may be nil.
func (rs *Rules) namesUser(name string) bool {
	return rs != nil && slices.ContainsFunc(rs.rules, func(r rule) bool { return r.subject == name })
}

// appliesTo reports whether the subject of a line in the permissions file matches an identity.
func (rs *Rules) appliesTo(subject string, id Identity) bool {
	group, isProviderGroup := strings.CutPrefix(subject, providerGroupPrefix)
	switch {
	case subject == allPasswordUsers:
		return id.Account == state.AccountLocal
	case isProviderGroup:
		return slices.Contains(id.Groups, group)
	case strings.HasPrefix(subject, "@"):
		return id.Account != state.AccountService && slices.Contains(rs.groups[subject], id.Name)
	}
	return subject == id.Name
}

// restrictTo limits the actor to the permissions of an API token. It replaces the actor's rules with the intersection
// of those rules and the token's permissions, so that every later check enforces both. An entry that cannot be parsed
// grants nothing. For example, a later release may have stored the entry.
func (a *Actor) restrictTo(permissions []string) {
	a.ownerScope = a.Scope()
	owned := a.rules
	if !a.IsRestricted() {
		a.allRules = &Rules{}
		owned = []rule{{perms: All, subtree: core.Root}}
	}

	a.rules = nil
	for _, entry := range permissions {
		granted, err := parseTokenPermission(entry)
		if err != nil {
			continue
		}
		for _, r := range owned {
			if common := intersect(r, granted); common.perms != 0 {
				a.rules = append(a.rules, common)
			}
		}
	}
}

// intersect returns a rule that grants only the permissions that both a and b grant. Server permissions appear only in
// rules that apply to the root or have no ID, so intersecting them does not require comparing subtrees.
func intersect(a, b rule) rule {
	perms := a.perms & b.perms
	switch {
	case a.subtree == "" || b.subtree == "":
		return rule{perms: perms &^ TreePermissions}
	case a.subtree.IsWithin(b.subtree):
		return rule{perms: perms, subtree: a.subtree}
	case b.subtree.IsWithin(a.subtree):
		return rule{perms: perms, subtree: b.subtree}
	}
	return rule{}
}

// parseTokenPermission parses one entry of a token's permissions. An entry has the same format as a line of the
// permissions file, but omits the user.
func parseTokenPermission(entry string) (rule, error) {
	fields := strings.Fields(entry)
	if len(fields) < 1 || len(fields) > 2 || strings.Contains(entry, "#") {
		return rule{}, fmt.Errorf("expected PERMISSION[,PERMISSION] [/ID], such as %q", "view,update /shop")
	}

	var parsed Rules
	if err := parsed.parseLine("token " + entry); err != nil {
		return rule{}, err
	}
	return parsed.rules[0], nil
}

// Grants returns the actor's permissions, with entries of the form "PERMISSION[,PERMISSION…] [/ID]".
func (a *Actor) Grants() []string {
	if !a.IsRestricted() {
		return []string{"* /"}
	}

	var subtrees []core.PathID
	held := map[core.PathID]Permission{}
	for _, r := range a.rules {
		if held[r.subtree] == 0 {
			subtrees = append(subtrees, r.subtree)
		}
		held[r.subtree] |= r.perms
	}

	grants := make([]string, len(subtrees))
	for n, subtree := range subtrees {
		names := strings.Join(held[subtree].Names(), ",")
		if held[subtree] == All {
			names = "*"
		}
		grants[n] = strings.TrimSpace(names + " " + string(subtree))
	}
	return grants
}
