package offers

import "slices"

// AddResource adds r to a list of resources and returns the list. Like Mesos, it merges r into an entry of the same
// kind, unless r is a disk that can only be used as a whole. AddResource may modify the list, but it never modifies the
// Ranges or Items slices of an entry in place.
func AddResource(list []Resource, r Resource) []Resource {
	n := slices.IndexFunc(list, func(other Resource) bool { return sameKind(&other, &r) })
	if n < 0 || r.isExclusiveDisk() {
		return append(list, r)
	}

	sum := &list[n]
	sum.Value = fromMilli(saturatingAdd(toMilli(sum.Value), toMilli(r.Value)))
	sum.Ranges = slices.Concat(sum.Ranges, r.Ranges)
	sum.Items = slices.Concat(sum.Items, r.Items)
	return list
}
