package ordered

// Queue is a FIFO queue that holds each key at most once. The zero value is an empty queue.
type Queue[K comparable] struct {
	items  []K
	queued map[K]bool
}

// Add appends a key unless it is already queued.
func (q *Queue[K]) Add(key K) {
	if q.queued[key] {
		return
	}

	if q.queued == nil {
		q.queued = map[K]bool{}
	}
	q.queued[key] = true
	q.items = append(q.items, key)
}

// Pop removes and returns the key that has been queued longest. The queue must not be empty.
func (q *Queue[K]) Pop() K {
	key := q.items[0]
	delete(q.queued, key)
	q.items = q.items[1:]
	if len(q.items) == 0 {
		*q = Queue[K]{} // releases the memory
	}
	return key
}

// Contains reports whether a key is queued.
func (q *Queue[K]) Contains(key K) bool { return q.queued[key] }

// Len returns the number of queued keys.
func (q *Queue[K]) Len() int { return len(q.items) }
