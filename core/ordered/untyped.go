package ordered

import "github.com/tidwall/btree"

type stringTree = btree.Map[string, any]

// untypedMap holds the entries of a Map. Neither its fields nor its signatures name the B-tree, and its methods are not inlined,
// so the B-tree is compiled only in this package.
type untypedMap struct {
	tree any // a *stringTree, or nil before the first entry
}

// emptyTree is shared by the maps that have not had an entry since they were created or copied. It never gets an entry.
var emptyTree stringTree

func treeOf(m *untypedMap) *stringTree {
	if m.tree == nil {
		return &emptyTree
	}
	return m.tree.(*stringTree)
}

//go:noinline
func (m *untypedMap) count() int { return treeOf(m).Len() }

//go:noinline
func (m *untypedMap) get(key string) (value any, exists bool) { return treeOf(m).Get(key) }

//go:noinline
func (m *untypedMap) first() (key string, value any, exists bool) { return treeOf(m).Min() }

//go:noinline
func (m *untypedMap) last() (key string, value any, exists bool) { return treeOf(m).Max() }

//go:noinline
func (m *untypedMap) ascend(from string, visit func(string, any) bool) { treeOf(m).Ascend(from, visit) }

//go:noinline
func (m *untypedMap) descend(from string, visit func(string, any) bool) {
	treeOf(m).Descend(from, visit)
}

//go:noinline
func (m *untypedMap) put(key string, value any) (previous any, existed bool) {
	if treeOf(m) == &emptyTree {
		m.tree = &stringTree{}
	}
	return treeOf(m).Set(key, value)
}

//go:noinline
func (m *untypedMap) remove(key string) (previous any, existed bool) { return treeOf(m).Delete(key) }

//go:noinline
func (m *untypedMap) clone() untypedMap {
	// Most maps of a snapshot are empty, and need no allocation.
	if treeOf(m).Len() == 0 {
		return untypedMap{&emptyTree}
	}
	return untypedMap{treeOf(m).Copy()}
}

//go:noinline
func (m *untypedMap) newCursor(from string) func(key string) any {
	position := treeOf(m).Iter()
	hasEntry := position.Seek(from)

	return func(key string) any {
		for hasEntry && position.Key() < key {
			hasEntry = position.Next()
		}

		if hasEntry && position.Key() == key {
			return position.Value()
		}
		return nil
	}
}
