package specdiff

import (
	"cmp"
	"slices"

	"github.com/tidwall/gjson"
)

// removed is the new index of an element that is no longer in its list.
const removed = -1

// pairElements returns the new index of each element of an old list. An element that is not recognized counts as edited if an
// unrecognized element has taken its place, and otherwise as removed.
func pairElements(from, to []gjson.Result) []int {
	pairs := recognizeElements(from, to)
	isTaken := make([]bool, len(to))
	for _, k := range pairs {
		if k != removed {
			isTaken[k] = true
		}
	}

	place := 0
	for n := range pairs {
		if pairs[n] == removed && place < len(to) && !isTaken[place] {
			pairs[n] = place
		}
		place = max(place, pairs[n]+1)
	}
	return pairs
}

// recognizeElements returns the new index of each old element whose identity is in both lists, and removed for the others. It
// recognizes no element of a reordered list, because the order is a part of the definition and must show as a difference.
func recognizeElements(from, to []gjson.Result) []int {
	none := slices.Repeat([]int{removed}, len(from))
	if len(to) == 0 {
		return none
	}

	indexes := map[string][]int{}
	for k, element := range to {
		id := identityOf(element)
		indexes[id] = append(indexes[id], k)
	}

	pairs := slices.Clone(none)
	last := removed
	for n, element := range from {
		id := identityOf(element)
		if len(indexes[id]) == 0 {
			continue
		}
		if indexes[id][0] < last {
			return none
		}

		last, indexes[id] = indexes[id][0], indexes[id][1:]
		pairs[n] = last
	}
	return pairs
}

// identityOf returns the path of a volume or mount, the name of a port, container or step, or else the whole element.
func identityOf(element gjson.Result) string {
	return cmp.Or(element.Get("containerPath").Str, element.Get("mountPath").Str, element.Get("name").Str, element.Get("@ugly").Raw)
}
