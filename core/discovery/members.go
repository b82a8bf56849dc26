package discovery

import (
	"strconv"
	"strings"

	"stadion/core"
)

// MemberName returns the name of one member within the name of its app or VIP, such as "2.etcd".
func MemberName(member int, name string) string { return strconv.Itoa(member) + "." + name }

// CutMember is the inverse of MemberName. It returns 0 and the whole name if the name does not begin with a member's number.
func CutMember(name string) (member int, rest string) {
	first, rest, hasDot := strings.Cut(name, ".")
	member, err := strconv.Atoi(first)
	if !hasDot || err != nil || member < 1 || strconv.Itoa(member) != first {
		return 0, name
	}
	return member, rest
}

// MemberCount returns the number of members that have names. It is 0 for a spec without members.
func MemberCount(spec core.RunSpec) int {
	if !core.HasMembers(spec) {
		return 0
	}
	return min(spec.InstanceCount(), core.MaxMembers)
}

// WithMemberNames returns a name of a spec, followed by that name for each of its members.
func WithMemberNames(spec core.RunSpec, name string) []string {
	names := []string{name}
	for n := range MemberCount(spec) {
		names = append(names, MemberName(n+1, name))
	}
	return names
}
