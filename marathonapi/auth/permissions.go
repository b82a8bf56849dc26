package auth

import (
	"fmt"
	"strings"

	"stadion/core"
)

// NamedPermission pairs a permission with its name in the permissions file and its description.
type NamedPermission struct {
	Name       string
	Permission Permission
	Allows     string // description for the manual, in Markdown
}

// NamedPermissions lists all permissions in the order of the manual. Run "make docs" after changing it.
var NamedPermissions = []NamedPermission{
	{"view", View, "Reading an app, pod or group, seeing it in lists, groups and events, and reading the logs of its tasks."},
	{"create", Create, "Creating apps, pods and groups."},
	{"update", Update, "Changing, scaling and restarting apps and pods, killing tasks, resetting launch delays, and " +
		"pausing, promoting and rolling back deployments."},
	{"delete", Delete, "Deleting apps, pods and groups, and releasing their orphaned volumes."},
	{"force", Force, "Overriding a running deployment."},
	{"exec", Exec, "Reading the files of tasks, and running commands in them. This also requires `view`, and commands require " +
		"the server flag `--task_exec`."},
	{"privileged", Privileged, "Creating and changing definitions that can access the host, and running commands " +
		"in their tasks (see [security](security.md))."},
	{"drain", Drain, "Starting and ending the drain of an agent."},
	{"system", System, "Reading `/config`, `/metrics` and `GET /logging`, and ending safe mode."},
	{"leader", Leader, "Calling `DELETE /v2/leader` without `backup` and `restore`, and changing the compatibility version."},
	{"logging", Logging, "Changing the log level with `POST /logging`."},
	{"tokens", Tokens, "Creating API tokens for service accounts, and listing and revoking the tokens of all users."},
	{"gateway", Gateway, "Registering as a [gateway](load-balancing.md#gateways-in-the-cluster) for which deployments wait, " +
		"and removing gateways. This also requires `view` on `/`."},
	{"*", All, "On `/`, everything, including [backup and restore](backup.md). On any other ID, all permissions " +
		"for apps, pods and groups except `privileged`."},
}

// ParsePermission returns the permission that has this name in the permissions file, or 0 if the name is unknown.
func ParsePermission(name string) Permission {
	for _, named := range NamedPermissions {
		if named.Name == name {
			return named.Permission
		}
	}
	return 0
}

// Names returns the names of the permissions in the set. It includes "*" if the set contains all permissions.
func (r Permission) Names() (names []string) {
	for _, named := range NamedPermissions {
		if r&named.Permission == named.Permission {
			names = append(names, named.Name)
		}
	}
	return names
}

// Denied returns the core.Forbidden error for a request that needs one of the permissions in perm. The target is an ID, or a
// phrase such as "the server". It must not reveal an ID that the user neither sent nor may view.
func Denied(perm Permission, target string) error {
	names := strings.Join(perm.Names(), `" or "`)
	if perm == All {
		names = "*"
	}

	detail := core.Detail{Errors: []string{fmt.Sprintf(`requires the permission "%s" on %s`, names, target)}}
	if strings.HasPrefix(target, "/") {
		detail.Path = target
	}
	return core.NewDenial(detail)
}
