package core

import "strings"

// ControllerPrefix starts the user names of the server's own controllers, such as the autoscaler.
const ControllerPrefix = "stadion:"

// Owner identifies the user whose shares of the server's limits an app or pod uses. It is the last user with restricted
// permissions who changed the definition. Changes by operators and automatic changes keep the owner. The zero value
// means that there is no such user.
type Owner struct {
	User  string `json:"user,omitempty"`
	Scope Scope  `json:"scope,omitempty"` // the user's scope at the time of the change
}

// Team is a set of apps, pods and jobs that count as one party when a limit is shared or a majority is determined.
type Team struct {
	Scope Scope
	// IsRestricted is set if Scope is the scope of a user. Otherwise, Scope is a top-level group or the whole tree.
	IsRestricted bool
}

// TeamAt returns the team of the app, pod or job with the given path and owner's scope. Without such a scope, the team is
// the top-level group. The apps and pods in the root group form one team.
func TeamAt(path PathID, owner Scope) Team {
	switch {
	case owner != WholeTree:
		return Team{Scope: owner, IsRestricted: true}
	case path.Parent() == Root:
		return Team{Scope: WholeTree}
	}
	return Team{Scope: Scope(path.TopLevel())}
}

// TeamOf returns the team of an app or pod.
func TeamOf(spec RunSpec) Team { return TeamAt(spec.SpecID(), spec.SpecVersionInfo().Owner.Scope) }

// SecretsUser is the user name of the controller that restarts apps after their secrets have changed.
const SecretsUser = "stadion:secrets"

// IsAutomatic reports whether the author is the server or one of its controllers.
func (a Author) IsAutomatic() bool {
	return a.Client == ClientServer || strings.HasPrefix(a.User, ControllerPrefix)
}
