package store

import (
	"slices"
	"strings"
)

// entryNamer turns keys into names that tar can unpack, where no name is both a file and a directory.
type entryNamer struct {
	prefixes []string // the keys so far with which the last key begins, shortest first
}

// next returns the name for a key. It must be called in the order of the keys.
func (n *entryNamer) next(key string) string {
	n.prefixes = slices.DeleteFunc(n.prefixes, func(earlier string) bool { return !strings.HasPrefix(key, earlier) })

	// A key can lie below another one, as the elements of a workflow lie below its run.
	name := key
	for _, file := range slices.Backward(n.prefixes) {
		if rest, isBelow := strings.CutPrefix(name, file+"/"); isBelow {
			name = file + "%2F" + rest
		}
	}
	n.prefixes = append(n.prefixes, key)

	if strings.HasSuffix(name, "/") { // For example, an alert about the whole cluster.
		name += "_"
	}
	return name
}
