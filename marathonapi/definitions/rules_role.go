package definitions

import (
	"fmt"
	"slices"
	"strings"
)

func ruleRole(c *Config, a appUnderCheck, v *violations) {
	checkRole(a.Role, c.rolesOf(a.App, a.roles), v)
	c.checkRolesMatch(a.AcceptedResourceRoles, a.Role, v)
}

func ruleResidentRole(_ *Config, a appUnderCheck, v *violations) {
	if a.IsResident() && a.Role == "*" {
		v.Add("/role", "Resident apps cannot have the role *")
	}
}

// checkRole checks that an app or pod may have its role.
func checkRole(role string, r roleSet, v *violations) {
	if slices.Contains(r.allowed, role) {
		return
	}

	listed := r.allowed
	if r.listed != nil && !slices.Contains(r.listed, role) {
		listed = r.listed
	}
	v.Add("/role", fmt.Sprintf("got %s, expected one of: [%s]", role, strings.Join(listed, ", ")))
}

const pathAcceptedRoles = "/acceptedResourceRoles"

func ruleAcceptedRoles(_ *Config, a appUnderCheck, v *violations) {
	if a.AcceptedResourceRoles == nil {
		return
	}

	if len(a.AcceptedResourceRoles) == 0 {
		v.Add(pathAcceptedRoles, msgMustNotBeEmpty)
	}
	checkAcceptedRoles(a.AcceptedResourceRoles, a.isResident(), "app", pathAcceptedRoles, v)
}

// checkAcceptedRoles checks the role names in acceptedResourceRoles. The kind argument is "app" or "pod".
func checkAcceptedRoles(accepted []string, resident bool, kind, at string, v *violations) {
	for _, name := range accepted {
		checkRoleName(name, at, v)
	}
	if resident && !slices.Equal(accepted, []string{"*"}) {
		v.Add(at, "A resident "+kind+" must have `acceptedResourceRoles = [\"*\"]`.")
	}
}

// checkRolesMatch checks that acceptedResourceRoles contains only the given role and "*", which selects unreserved
// resources.
func (c *Config) checkRolesMatch(accepted []string, role string, v *violations) {
	if c.acceptsAnyResourceRole() {
		return
	}
	if slices.ContainsFunc(accepted, func(n string) bool { return n != "*" && n != role }) {
		names := unique(slices.Sorted(slices.Values([]string{"*", role})))
		v.Add(pathAcceptedRoles, "acceptedResourceRoles can only contain "+strings.Join(names, " and "))
	}
}

// forbiddenInRole maps the characters that a role must not contain to their names in Mesos's error messages.
var forbiddenInRole = map[rune]string{
	'\t': `horizontal tab (\x09)`,
	'\n': `line feed (\x0a)`,
	'\v': `vertical tab (\x0b)`,
	'\f': `form feed (\x0c)`,
	'\r': `carriage return (\x0d)`,
	' ':  `space (\x20)`,
	'/':  `slash (\x2f)`,
	0x7f: `backspace (\x7f)`,
}

// checkRoleName validates the name of a role. A forbidden character is reported with its position.
func checkRoleName(name, at string, v *violations) {
	if name == "" || name == "." || name == ".." {
		v.Add(at, `A role name must not be "`+name+`".`)
	}
	if strings.HasPrefix(name, "-") {
		v.Add(at, "A role name must not start with a '-'.")
	}

	n := 0
	for _, char := range name {
		if charName, forbidden := forbiddenInRole[char]; forbidden {
			v.Add(fmt.Sprintf("%s(%d)", at, n), "A role name must not include a "+charName+" character.")
		}
		n++
	}
}
