package auth

import (
	"path"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/lazyregexp"
)

// VolumeOwner returns the app or pod whose persistent volume has this name, or "" if there is none.
type VolumeOwner func(name string) (core.PathID, error)

// kubernetesName matches the names of volumes and Secrets in which dots are treated as directory separators. For
// example, shop.db is in the directory /shop. In other names, dots have no meaning, because such names are often volume
// IDs that a storage system generated and that users cannot choose.
var kubernetesName = lazyregexp.New(`^[a-z0-9.-]+$`)

// isInScope reports whether the definition with this ID may use a secret or volume, judging only by the name of that
// secret or volume. A name is allowed if it has no directory, or if its directory is the definition's ID or one of the
// definition's parent groups.
func (rs *Rules) isInScope(id core.PathID, ref reference) bool {
	if ref.isVolume {
		return rs.isNameInScope(id, ref.name)
	}

	name, isKubernetes := parseSecretSource(ref.name)
	if !isKubernetes && !id.IsWithin(core.PathID(path.Dir(name))) {
		return false
	}

	// The rule for names applies to the path of every provider, so that neither /bank nor vault:bank bypasses it.
	secret, _ := core.KubernetesSecret(ref.name)
	if secret == "" {
		secret, _ = core.KubernetesSecret(name)
	}
	return rs.isNameInScope(id, secret)
}

// isNameInScope is like isInScope for the name of a volume or of a Kubernetes Secret.
func (rs *Rules) isNameInScope(id core.PathID, name string) bool {
	if dot := strings.LastIndexByte(name, '.'); dot >= 0 && kubernetesName.MatchString(name) {
		return hasAncestor(id, ".", name[:dot]) && rs.isWithinOwner(id, ".", name[:dot])
	}
	return rs.isWithinOwner(id, "-", name)
}

// isWithinOwner reports whether id is within the ID of the permissions file that owns a name, or the name has no such owner.
// It compares IDs and not their flattened forms, because a user of /shop can create /shop/eu, which looks like /shop-eu.
func (rs *Rules) isWithinOwner(id core.PathID, separator, name string) bool {
	owner := rs.longestOwnerPrefix(separator, name)
	return owner == "" || slices.ContainsFunc(rs.rules, func(r rule) bool {
		return id.IsWithin(r.subtree) && flattenID(r.subtree, separator) == owner
	})
}

// mayBelongTo reports whether a volume belongs to a top-level group, or any provider could take a secret for one of that group.
func (rs *Rules) mayBelongTo(group core.PathID, ref reference) bool {
	if ref.isVolume {
		return rs.isNameOfGroup(group, ref.name)
	}

	source := ref.name
	if provider, rest, ok := strings.Cut(source, ":"); ok && !strings.ContainsAny(provider, "/@") {
		source = rest
	}
	name, _ := core.KubernetesSecret("kubernetes:" + source)
	sourcePath := strings.ReplaceAll(strings.TrimLeft(source, "/"), "@", "/")

	return strings.HasPrefix(sourcePath, group.Name()+"/") || rs.isNameOfGroup(group, name)
}

// isNameOfGroup is like mayBelongTo for the name of a volume or of a Kubernetes Secret.
func (rs *Rules) isNameOfGroup(group core.PathID, name string) bool {
	return strings.HasPrefix(name, group.Name()+".") || strings.HasPrefix(rs.longestOwnerPrefix("-", name)+"-", group.Name()+"-")
}

// parseSecretSource parses the source of a secret. If the source has the form NAME/KEY, it returns NAME, which is the
// name of a Kubernetes Secret, and true. Every other source has the form [PROVIDER:]PATH[@KEY]. For such a source, it
// returns PATH as a clean absolute path, and false.
func parseSecretSource(source string) (name string, isKubernetes bool) {
	provider, rest, hasProvider := strings.Cut(source, ":")
	hasProvider = hasProvider && !strings.ContainsAny(provider, "/@")
	if hasProvider {
		source = rest
	}

	name, key, _ := strings.Cut(source, "/")
	mayBeKubernetes := !hasProvider || provider == "kubernetes"
	isNameAndKey := name != "" && key != "" && !strings.ContainsAny(key, "/@")
	if mayBeKubernetes && isNameAndKey {
		return name, true
	}

	source, _, _ = strings.Cut(source, "@")
	return path.Clean("/" + source), false
}

// longestOwnerPrefix flattens each ID in the permissions file (with "-", /shop/web becomes shop-web) and returns
// the longest result that is a prefix of name. Teams commonly give their objects names like "shop-db", and such a name
// must count as owned by /shop, not as shared.
func (rs *Rules) longestOwnerPrefix(separator, name string) (longest string) {
	for _, r := range rs.rules {
		if prefix := flattenID(r.subtree, separator); len(prefix) > len(longest) && strings.HasPrefix(name+separator, prefix+separator) {
			longest = prefix
		}
	}
	return longest
}

// hasAncestor reports whether flat is the flattened form of id or of one of its parent groups. See flattenID.
func hasAncestor(id core.PathID, separator, flat string) bool {
	for ; id != core.Root; id = id.Parent() {
		if flattenID(id, separator) == flat {
			return true
		}
	}
	return false
}

// flattenID joins the segments of an ID with separator. For example, with "." the ID /shop/web becomes shop.web.
func flattenID(id core.PathID, separator string) string {
	return strings.ReplaceAll(strings.TrimPrefix(string(id), "/"), "/", separator)
}

// mayUse reports whether the definition with this ID may use a secret or volume. An app's persistent volume may be used
// by all apps and pods in the app's group. If the app is directly below the root, only the app itself may use the volume.
// See checkRequirements for inGroup.
func (rs *Rules) mayUse(id, inGroup core.PathID, ref reference, ownerOf VolumeOwner) (bool, error) {
	isInScope := rs.isInScope(id, ref) || rs.isInScope(inGroup, ref)
	if !ref.isVolume {
		return isInScope, nil
	}

	owner, err := ownerOf(ref.name)
	switch {
	case err != nil:
		return false, core.Errorf(core.Unavailable, "Cannot determine the owner of volume %s: %v. Try again later.",
			ref.name, err)
	case owner == "":
		return isInScope, nil
	case owner.Parent() == core.Root:
		return id == owner, nil
	}
	return id.IsWithin(owner.Parent()), nil
}

// TeamOf returns a function that reports whether an app or pod belongs to the same team as id. That is the case if one
// user or group may update both through lines for IDs below the root, or if neither has such a line.
func (rs *Rules) TeamOf(id core.PathID) func(other core.PathID) bool {
	var subtrees []core.PathID
	members := map[string]bool{}
	isTeamRule := func(r rule) bool { return r.perms&Update != 0 && r.subtree != core.Root }
	for _, r := range rs.rules {
		if isTeamRule(r) && id.IsWithin(r.subtree) {
			members[r.subject] = true
		}
	}

	hasTeam := len(members) > 0
	for _, r := range rs.rules {
		if isTeamRule(r) && (members[r.subject] || !hasTeam) {
			subtrees = append(subtrees, r.subtree)
		}
	}
	return func(other core.PathID) bool { return slices.ContainsFunc(subtrees, other.IsWithin) == hasTeam }
}

// AllRules returns the whole permissions file, or nil if the actor is unrestricted.
func (a *Actor) AllRules() *Rules {
	if a == nil {
		return nil
	}
	return a.allRules
}
