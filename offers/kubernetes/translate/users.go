package translate

import (
	"fmt"
	"os/user"
	"strconv"
	"strings"
)

const nobodyID = 65534

// standardUsers maps well-known user names to their user ID and primary group ID. System accounts have the IDs of Debian
// and Ubuntu. The other names are the default accounts of cloud machines and of common base images.
var standardUsers = map[string]struct{ user, group int64 }{
	"root": {0, 0}, "nobody": {nobodyID, nobodyID}, "nfsnobody": {nobodyID, nobodyID},
	"daemon": {1, 1}, "bin": {2, 2}, "sys": {3, 3}, "sync": {4, nobodyID}, "games": {5, 60}, "man": {6, 12}, "lp": {7, 7},
	"mail": {8, 8}, "news": {9, 9}, "uucp": {10, 10}, "proxy": {13, 13}, "www-data": {33, 33}, "backup": {34, 34},
	"list": {38, 38}, "irc": {39, 39}, "apache": {48, 48}, "core": {500, 500}, "centos": {1000, 1000},
	"ec2-user": {1000, 1000}, "ubuntu": {1000, 1000}, "node": {1000, 1000}, "nonroot": {65532, 65532},
}

// standardGroups maps well-known group names to their IDs in Debian and Ubuntu. It omits the groups that share their
// name with a user in standardUsers.
var standardGroups = map[string]int64{"nogroup": nobodyID, "adm": 4, "tty": 5, "disk": 6, "dialout": 20, "audio": 29,
	"video": 44, "plugdev": 46, "staff": 50, "users": 100}

// account holds the numeric IDs for a user name, because Kubernetes accepts only numbers.
type account struct {
	user      int64
	group     *int64 // nil if the container runtime looks up the group in the image
	isAssumed bool   // an ID was taken from a standard name, and may differ between distributions
}

// assumption returns the warning for an account whose IDs are assumed.
func (a account) assumption(name string) string {
	return fmt.Sprintf("%s is assumed to have the IDs %d:%d; set other IDs in --kubernetes_users", name, a.user, *a.group)
}

// hasUniversalID reports whether a standard name has the same ID in all current distributions.
func hasUniversalID(name string) bool { return name == "root" || name == "nobody" || name == "nogroup" }

// parseID parses a numeric user or group ID.
func parseID(s string) (int64, bool) {
	id, err := strconv.ParseUint(s, 10, 31)
	return int64(id), err == nil
}

// lookupAccount resolves a value of the form USER[:GROUP]. Each part is a number, a name from --kubernetes_users, or a
// name from standardUsers or standardGroups.
func (c *Options) lookupAccount(value string) (a account, err error) {
	name, group, _ := strings.Cut(value, ":")
	if id, ok := c.Users[name]; ok {
		a.user = id
		if id, ok := c.Groups[name]; ok {
			a.group = &id
		}
	} else if ids, ok := standardUsers[name]; ok {
		a = account{ids.user, &ids.group, !hasUniversalID(name)}
	} else if id, ok := parseID(name); ok {
		a.user = id
	} else {
		return a, rejectionf("%s has no known user ID", name).
			withRemedy("use a numeric ID or add the name to --kubernetes_users")
	}

	if group == "" {
		return a, nil
	}
	id, isAssumed, err := c.lookupGroup(group)
	a.group = &id
	a.isAssumed = a.isAssumed || isAssumed
	return a, err
}

// lookupGroup resolves the name or number of a group. A user's name refers to that user's primary group.
func (c *Options) lookupGroup(name string) (id int64, isAssumed bool, err error) {
	for _, configured := range []map[string]int64{c.Groups, c.Users} {
		if id, ok := configured[name]; ok {
			return id, false, nil
		}
	}

	if id, ok := standardGroups[name]; ok {
		return id, !hasUniversalID(name), nil
	}
	if ids, ok := standardUsers[name]; ok {
		return ids.group, !hasUniversalID(name), nil
	}
	if id, ok := parseID(name); ok {
		return id, false, nil
	}
	return 0, false, rejectionf("%s has no known group ID", name).
		withRemedy("use a numeric ID or add the name to --kubernetes_users")
}

// AddUser adds an entry of the form NAME=UID or NAME=UID:GID to the configured users.
func (c *Options) AddUser(entry string) error {
	name, ids, _ := strings.Cut(entry, "=")
	first, second, hasGroup := strings.Cut(ids, ":")
	uid, isUser := parseID(first)
	gid, isGroup := parseID(second)
	hasInvalidGroup := hasGroup && !isGroup
	if name == "" || !isUser || hasInvalidGroup {
		return fmt.Errorf("expected NAME=UID or NAME=UID:GID, got %q", entry)
	}

	if c.Users == nil {
		c.Users = make(map[string]int64)
	}
	if c.Groups == nil {
		c.Groups = make(map[string]int64)
	}
	c.Users[name] = uid
	if hasGroup {
		c.Groups[name] = gid
	}
	return nil
}

// SetDefaultUser sets the user for tasks whose definition does not name one. If the name is in neither Options.Users nor
// standardUsers, SetDefaultUser uses the IDs of the local account with that name, if such an account exists.
func (c *Options) SetDefaultUser(name string) error {
	c.DefaultUser = name
	if _, err := c.lookupAccount(name); err == nil {
		return nil
	}
	if u, err := user.Lookup(name); err == nil {
		return c.AddUser(name + "=" + u.Uid + ":" + u.Gid)
	}
	return nil
}
