package discovery

import "slices"

// MatchPort returns the index of the port of one version that corresponds to port n of another version, or -1 if there
// is none. The lists hold the port names of the two versions, with "" for an unnamed port. Ports correspond if they have
// the same name, or else the same position.
func MatchPort(own, other []string, n int) int {
	if at := slices.Index(own, other[n]); at >= 0 && other[n] != "" {
		return at
	}
	if n >= len(own) {
		return -1
	}

	// The port at the same position may already correspond to another port by its name.
	if own[n] != "" && slices.Contains(other, own[n]) {
		return -1
	}
	return n
}
