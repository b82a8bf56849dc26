package store

import (
	"context"
	"strings"
	"sync"

	"stadion/core/ordered"
)

// Fault is a failure that is injected into one transaction of the in-memory store.
type Fault int8

// The faults that can be injected.
const (
	NoFault      Fault = iota
	LoseRequest        // returns ErrUnavailable without applying the transaction
	LoseResponse       // returns ErrUnavailable after applying the transaction
	OutOfSpace         // returns ErrNoSpace
)

// Memory holds the data of an in-memory store. Like the data in etcd, it persists from one term to the next.
type Memory struct {
	// Faults, if set, is called before each transaction to choose a fault. Set it before the first transaction.
	Faults func() Fault
	// Watch, if set, is called with the number of operations and bytes of each transaction.
	Watch func(ops, bytes int)

	mu   sync.Mutex
	data ordered.Map[string, []byte]
	rev  int64
	term int64
}

// NewMemory returns an empty Memory.
func NewMemory() *Memory { return &Memory{} }

// Open starts a new term and returns its store. The store's fence is valid until the next call of Open or Fence.
func (m *Memory) Open(o Options) *Store {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rev++
	m.term = m.rev
	return newStore(m, Fence{Key: "leader", Rev: m.term}, o)
}

// Join returns a second store for the current term. A test can use it to see the state that a new leader would load,
// without ending the term. The returned store must not be used to commit.
func (m *Memory) Join(o Options) *Store {
	m.mu.Lock()
	defer m.mu.Unlock()
	return newStore(m, Fence{Key: "leader", Rev: m.term}, o)
}

// Fence ends the current term, as if another process had taken over.
func (m *Memory) Fence() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rev++
	m.term = m.rev
}

// Keys returns the stored keys and the sizes of their values in bytes.
func (m *Memory) Keys() map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make(map[string]int, ordered.Len(&m.data))
	for k, v := range ordered.All(&m.data) {
		out[k] = len(v)
	}
	return out
}

// Set stores a raw value directly, as another program with access to etcd could. A nil value deletes the key.
func (m *Memory) Set(key string, value []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if value == nil {
		ordered.Delete(&m.data, key)
		return
	}
	ordered.Put(&m.data, key, value)
}

func (m *Memory) apply(_ context.Context, g guard, ops []op) (txnResult, error) {
	if m.Watch != nil {
		size := 0
		for _, o := range ops {
			size += o.size()
		}
		m.Watch(len(ops), size)
	}

	fault := NoFault
	if m.Faults != nil {
		fault = m.Faults()
	}
	switch fault {
	case LoseRequest:
		return txnResult{}, ErrUnavailable
	case OutOfSpace:
		return txnResult{}, ErrNoSpace
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	res := m.applyLocked(g, ops)
	if fault == LoseResponse {
		return txnResult{}, ErrUnavailable
	}
	return res, nil
}

func (m *Memory) applyLocked(g guard, ops []op) txnResult {
	res := txnResult{fenced: g.fence.Rev != m.term, rev: m.rev}
	if g.key != "" {
		found, _ := ordered.Get(&m.data, g.key)
		res.found = string(found)
	}
	hasOtherValue := g.key != "" && res.found != g.want
	if res.fenced || hasOtherValue {
		return res
	}

	m.rev++
	for _, o := range ops {
		switch o.kind {
		case opPut:
			ordered.Put(&m.data, o.key, o.value)
		case opDelete:
			ordered.Delete(&m.data, o.key)
		case opDeletePrefix:
			m.deletePrefix(o.key)
		}
	}
	return txnResult{ok: true, rev: m.rev}
}

// deletePrefix deletes all keys with a prefix. The caller must hold m.mu.
func (m *Memory) deletePrefix(prefix string) {
	var keys []string
	ordered.Ascend(&m.data, prefix, func(k string, _ []byte) bool {
		if !strings.HasPrefix(k, prefix) {
			return false
		}
		keys = append(keys, k)
		return true
	})

	for _, k := range keys {
		ordered.Delete(&m.data, k)
	}
}

// scan always reads the current data. There is only one writer at a time, so a load does not need old revisions.
func (m *Memory) scan(_ context.Context, from, end string, _ int64, limit int) (page, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	p := page{rev: m.rev}
	ordered.Ascend(&m.data, from, func(k string, v []byte) bool {
		if k >= end {
			return false
		}
		if len(p.pairs) == limit {
			p.more = true
			return false
		}
		p.pairs = append(p.pairs, keyValue{k, v})
		return true
	})
	return p, nil
}

func (m *Memory) compact(context.Context, int64) error { return nil }
