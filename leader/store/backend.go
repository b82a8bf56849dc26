package store

import (
	"context"
	"errors"
)

type opKind int8

const (
	opPut opKind = iota
	opDelete
	opDeletePrefix // key is a prefix
)

// op is a change to one key or, for opDeletePrefix, to all keys with a prefix.
type op struct {
	kind  opKind
	key   string
	value []byte
}

// size returns the number of bytes that the operation adds to a request.
func (o op) size() int { return len(o.key) + len(o.value) + opOverhead }

// opOverhead is a generous upper limit for the framing of one operation in a request, in bytes.
const opOverhead = 64

// guard is the condition of a transaction. The fence must still be valid, and the value stored under guard.key must
// equal guard.want. If want is empty, the key must not exist. If key is empty, only the fence is checked.
type guard struct {
	fence Fence
	key   string
	want  string
}

// txnResult is the outcome of a transaction. If ok is false, found holds the current value of the guard's key.
type txnResult struct {
	ok     bool
	fenced bool
	found  string
	rev    int64
}

type keyValue struct {
	key   string
	value []byte
}

type page struct {
	pairs []keyValue
	more  bool
	rev   int64
}

// backend is the database behind a Store: etcd, or an in-memory map.
type backend interface {
	// apply runs the operations as one transaction. After any error other than errRequestTooLarge or ErrNoSpace, it is
	// unknown whether the transaction was applied.
	apply(ctx context.Context, g guard, ops []op) (txnResult, error)
	// scan reads up to limit pairs in the key range [from, end) at the given revision. Revision 0 means the current
	// one.
	scan(ctx context.Context, from, end string, rev int64, limit int) (page, error)
	// compact discards the history before the given revision.
	compact(ctx context.Context, rev int64) error
}

// Errors returned by the store. Any other error from a commit means that the batch cannot be encoded.
var (
	// ErrFenced means that another leader has taken over or that another writer has changed the store. The term is
	// over.
	ErrFenced = errors.New("leadership lost: etcd rejected the write")
	// ErrNoSpace means that the store is full and rejects writes until an operator frees space. Nothing was written.
	ErrNoSpace error = retryableError("the store is out of space")
	// ErrUnavailable means that the store did not respond and the outcome is unknown. The caller must retry the commit
	// with the same batch.
	ErrUnavailable error = retryableError("the store is not available")
	// ErrNewerSchema means that the data was written by a newer version of Stadion.
	ErrNewerSchema = errors.New("the store was written by a newer version")

	errRequestTooLarge = errors.New("the request exceeds the store's size limit")
)

// retryableError is an error after which the commit may be retried with the same batch.
type retryableError string

func (a retryableError) Error() string { return string(a) }

// Retry reports that the same commit may succeed later. Callers can check for this method without importing this
// package.
func (retryableError) Retry() bool { return true }

// prefixEnd returns the first key that sorts after all keys with the given prefix.
func prefixEnd(prefix string) string {
	b := []byte(prefix)
	for i := len(b) - 1; i >= 0; i-- {
		if b[i] < 0xff {
			b[i]++
			return string(b[:i+1])
		}
	}
	return "\x00"
}
