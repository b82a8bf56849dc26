package offers

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode/utf16"
)

// A label becomes an environment variable only if its key and value are shorter than these limits. Lengths are measured
// in UTF-16 code units, as in Java.
const (
	maxLabelKey   = 493
	maxLabelValue = 512
)

// MaxOrderedLabels is the maximum number of labels for which Marathon preserves the order of the request.
const MaxOrderedLabels = 4

// addLabelEnv adds MARATHON_APP_LABELS and one MARATHON_APP_LABEL_ variable for each label that is short enough. If
// several sets contain the same key, the value from the last set is used.
//
// Keys such as "a.b" and "a-b" map to the same variable, and the last key wins, so the order of the keys matters. For
// more than four labels, Marathon uses the order of a Scala hash map. We use the same order, so that a task sees the
// same values after a takeover. For four labels or fewer, Marathon uses the order of the request. We do not store that
// order, so we sort the keys instead.
func addLabelEnv(env map[string]string, sets ...map[string]string) {
	labels := make(map[string]string)
	var keys []string
	for _, set := range sets {
		for _, key := range slices.SortedFunc(maps.Keys(set), compareLabelKeys) {
			if _, seen := labels[key]; !seen {
				keys = append(keys, key)
			}
			labels[key] = set[key]
		}
	}

	hashed := len(keys) > MaxOrderedLabels
	if hashed {
		keys = scalaMapOrder(keys, 0)
	}

	var names []string
	seen := make(map[string]bool, len(keys))
	for _, key := range keys {
		if utf16Length(key) >= maxLabelKey || utf16Length(labels[key]) >= maxLabelValue {
			continue
		}

		name := EscapeLabel(key)
		env["MARATHON_APP_LABEL_"+name] = labels[key]
		if !seen[name] {
			names = append(names, name)
			seen[name] = true
		}
	}

	if hashed {
		names = scalaMapOrder(names, 0)
	}
	env["MARATHON_APP_LABELS"] = strings.Join(names, " ")
}

// compareLabelKeys orders keys by the name of their variable. Keys that map to the same variable are sorted in reverse
// order. The last key wins, so "A_B" overrides "a.b".
func compareLabelKeys(a, b string) int {
	return cmp.Or(strings.Compare(EscapeLabel(a), EscapeLabel(b)), strings.Compare(b, a))
}

// EscapeLabel converts a key to uppercase and replaces each sequence of characters outside [a-zA-Z0-9_] with one "_".
func EscapeLabel(key string) string {
	var b strings.Builder
	inRun := false
	for _, r := range key {
		isDigit := r >= '0' && r <= '9'
		isLower := r >= 'a' && r <= 'z'
		isUpper := r >= 'A' && r <= 'Z'
		isLetter := isLower || isUpper
		allowed := isLetter || isDigit || r == '_'

		switch {
		case allowed:
			b.WriteRune(r)
		case !inRun:
			b.WriteByte('_')
		}
		inRun = !allowed
	}
	return strings.ToUpper(b.String())
}

func utf16Length(s string) (n int) {
	for _, r := range s {
		n += utf16.RuneLen(r)
	}
	return n
}

// scalaMapOrder returns the keys in the iteration order of an immutable HashMap of Scala 2.13. That map is a trie with
// five bits of the hash per level, and a node yields its own keys before those of its children. The shift argument is
// the number of hash bits that higher levels have consumed.
func scalaMapOrder(keys []string, shift int) []string {
	const bitsPerLevel, hashBits = 5, 32
	if shift >= hashBits {
		return keys
	}

	var slots [1 << bitsPerLevel][]string
	for _, key := range keys {
		slot := scalaHash(key) >> shift % uint32(len(slots))
		slots[slot] = append(slots[slot], key)
	}

	var own, children []string
	for _, slot := range slots {
		if len(slot) == 1 {
			own = append(own, slot[0])
		} else if len(slot) > 1 {
			children = append(children, scalaMapOrder(slot, shift+bitsPerLevel)...)
		}
	}
	return append(own, children...)
}

// scalaHash returns Java's String.hashCode, followed by the bit mixing that Scala's hash maps apply.
func scalaHash(s string) (h uint32) {
	for _, unit := range utf16.Encode([]rune(s)) {
		h = 31*h + uint32(unit)
	}

	h += ^(h << 9)
	h ^= h >> 14
	h += h << 4
	return h ^ h>>10
}
