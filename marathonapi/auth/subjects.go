package auth

import (
	"errors"
	"fmt"
	"strings"
	"unicode"

	"stadion/core/lazyregexp"
)

// providerGroupPrefix precedes the name of a group of the identity provider in the permissions file.
const providerGroupPrefix = "@sso:"

// splitRule splits a line of the permissions file at white space. The name of a provider group may be quoted, as in
// @sso:"Platform Team", and is returned without the quotes.
func splitRule(line string) ([]string, error) {
	rest, isProviderGroup := strings.CutPrefix(line, providerGroupPrefix)
	if !isProviderGroup {
		return strings.Fields(line), nil
	}
	if rest == "" || strings.TrimLeftFunc(rest, unicode.IsSpace) != rest {
		return nil, errors.New("@sso is reserved for groups of the identity provider; " +
			"write @sso:NAME without a space, or rename your group")
	}
	if !strings.HasPrefix(rest, `"`) {
		return strings.Fields(line), nil
	}

	name, rest, isClosed := strings.Cut(rest[1:], `"`)
	if !isClosed || name == "" {
		return nil, errors.New(`expected a group name in quotes, such as @sso:"Platform Team"`)
	}
	return append([]string{providerGroupPrefix + name}, strings.Fields(rest)...), nil
}

// commentSign matches a word that was meant to begin a comment. A # inside a word is valid, as in the names of Entra's guests.
var commentSign = lazyregexp.New(`^(#|//|;)|#$`)

// defineGroup adds a local group whose members are separated by commas or white space.
func (rs *Rules) defineGroup(name, members string) error {
	if _, duplicate := rs.groups[name]; duplicate {
		return fmt.Errorf("group %s is defined twice", name)
	}

	users := strings.FieldsFunc(members, func(c rune) bool { return c == ',' || unicode.IsSpace(c) })
	for _, user := range users {
		// Every word of such a comment would become a member.
		if commentSign.MatchString(user) {
			return fmt.Errorf("%q in group %s is not a valid user name; a comment begins with white space and #", user, name)
		}
		if strings.HasPrefix(user, providerGroupPrefix) {
			return fmt.Errorf("group %s cannot contain the group %s; grant its permissions on a separate line", name, user)
		}
	}
	rs.groups[name] = users
	return nil
}
