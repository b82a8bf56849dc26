package ordered

import "github.com/tidwall/btree"

// Tree is a set of items in a custom order. Two items are equal if neither is less than the other. A Tree is not safe for
// concurrent use.
//
// It is an interface so that the B-tree is compiled only in the package that calls NewTree, and not in that package's importers.
type Tree[T any] interface {
	// Set adds an item. It returns the equal item that it has replaced, and whether there was one.
	Set(item T) (T, bool)
	// Delete removes the equal item. It returns that item, and whether there was one.
	Delete(item T) (T, bool)
	// Min returns the lowest item, or false if the tree is empty.
	Min() (T, bool)
	// PopMin is like Min, but also removes the item.
	PopMin() (T, bool)
	// Scan calls visit for all items in ascending order, until visit returns false.
	Scan(visit func(T) bool)
}

// NewTree returns an empty tree that is sorted by less.
func NewTree[T any](less func(a, b T) bool) Tree[T] {
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
}
