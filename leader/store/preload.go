package store

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/core/state"
)

const (
	preloadRetryInterval = 5 * time.Second // pause before the history is read again after an error
	// catchUpTimeout is how long a new leader waits for its watch before it reads the history from etcd instead.
	catchUpTimeout = 2 * time.Second
)

// historyDirs lists the directories of state.HistoryTables in key order.
var historyDirs = func() (dirs []string) {
	for _, t := range tables {
		if slices.Contains(state.HistoryTables(), t.name) {
			dirs = append(dirs, t.dir)
		}
	}
	slices.Sort(dirs)
	return dirs
}()

// Preloader keeps the decoded history (see state.HistoryTables) in the memory of a standby, so that the duration of a
// failover does not depend on the size of that history. It reads the history once and then follows a watch.
//
// A term still starts with the complete state of one revision. The new leader makes a fenced write, and uses the copy
// only after the watch has delivered that write and etcd has confirmed the number of rows. Otherwise, it loads all rows.
type Preloader struct {
	client   *clientv3.Client
	store    *Store        // unfenced, and only used for reading
	ready    chan struct{} // see Ready
	requests chan int64    // receives the revision of the new leader's write
	done     chan struct{} // closed when Run returns
	result   *historyCopy  // may be read after done is closed; nil if there is no usable copy
}

// historyCopy holds all rows in historyDirs at one revision. Its maps use relative keys, and each row is in one of them.
type historyCopy struct {
	state  *state.State
	loaded map[string]state.Write // the rows in state
	// irregular holds the rows that need the bookkeeping of a term, because they are split, are unreadable or have
	// unknown fields.
	irregular map[string][]byte
	rev       int64
}

// NewPreloader returns a Preloader. The caller must call Run.
func NewPreloader(c *clientv3.Client, o Options) *Preloader {
	return &Preloader{
		client:   c,
		store:    New(c, Fence{}, o),
		ready:    make(chan struct{}),
		requests: make(chan int64),
		done:     make(chan struct{}),
	}
}

// Ready returns a channel that is closed when the first attempt to read the history has succeeded or failed.
func (p *Preloader) Ready() <-chan struct{} { return p.ready }

// Run maintains the copy until ctx is canceled or Store.LoadWith has requested it. It passes errors to report. They only
// make a failover slower.
func (p *Preloader) Run(ctx context.Context, report func(error)) {
	defer close(p.done)
	markReady := sync.OnceFunc(func() { close(p.ready) })
	for {
		isRequested, err := p.maintainCopy(ctx, markReady)
		if err != nil && ctx.Err() == nil {
			report(err)
		}
		if isRequested {
			return
		}

		select {
		case <-time.After(preloadRetryInterval):
		case <-p.requests:
			return
		case <-ctx.Done():
			return
		}
	}
}

// maintainCopy reads the history and follows its changes. It sets p.result if the copy has reached the revision that a
// new leader has requested.
func (p *Preloader) maintainCopy(ctx context.Context, markReady func()) (isRequested bool, err error) {
	history, err := p.read(ctx)
	markReady()
	if err != nil {
		return false, err
	}

	isRequested, err = p.follow(ctx, history)
	if err != nil {
		return isRequested, err
	}
	p.result = history
	return isRequested, nil
}

// read returns the history at the current revision.
func (p *Preloader) read(ctx context.Context) (*historyCopy, error) {
	s := p.store
	current, err := s.db.scan(ctx, s.root+keySchema, prefixEnd(s.root+keySchema), 0, 1)
	if err != nil {
		return nil, fmt.Errorf("read the current revision: %w", err)
	}

	h := &historyCopy{state: state.New(), loaded: map[string]state.Write{}, irregular: map[string][]byte{}, rev: current.rev}
	l := &loader{s: s, rev: h.rev}
	for _, dir := range historyDirs {
		l.ranges = append(l.ranges, keyRange{s.root + dir, prefixEnd(s.root + dir)})
	}
	return h, l.read(ctx, h.add)
}

// follow applies the changes in etcd to h. It returns no error only if h has reached the requested revision.
func (p *Preloader) follow(ctx context.Context, h *historyCopy) (isRequested bool, err error) {
	watcher := clientv3.NewWatcher(p.client) // A separate stream cannot delay the events of the election.
	defer watcher.Close()
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()

	// Watch blocks until etcd responds, and a new leader must not wait for that without a limit.
	watchTimer := time.AfterFunc(p.store.opts.Timeout, cancel)
	changes := watcher.Watch(ctx, p.store.root, clientv3.WithPrefix(), clientv3.WithRev(h.rev+1))
	watchTimer.Stop()

	var timeout <-chan time.Time
	var wanted int64
	for !isRequested || h.rev < wanted {
		select {
		case wanted = <-p.requests:
			isRequested = true
			timeout = time.After(catchUpTimeout)
		case <-timeout:
			return true, fmt.Errorf("the watch has reached revision %d instead of %d", h.rev, wanted)
		case response, isOpen := <-changes:
			if !isOpen || response.Err() != nil {
				return isRequested, errors.Join(errors.New("the watch was closed"), response.Err())
			}
			for _, event := range response.Events {
				h.apply(strings.TrimPrefix(string(event.Kv.Key), p.store.root), event)
			}
		}
	}
	return true, p.checkRowCount(ctx, h)
}

// checkRowCount returns an error unless etcd has as many history rows as h. This guards against a watch that lost events.
func (p *Preloader) checkRowCount(ctx context.Context, h *historyCopy) error {
	ctx, cancel := context.WithTimeout(ctx, p.store.opts.Timeout)
	defer cancel()

	stored := 0
	for _, dir := range historyDirs {
		response, err := p.client.Get(ctx, p.store.root+dir, clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithRev(h.rev))
		if err != nil {
			return fmt.Errorf("count the rows in %s: %w", dir, err)
		}
		stored += int(response.Count)
	}

	if copied := len(h.loaded) + len(h.irregular); copied != stored {
		return fmt.Errorf("the copy has %d rows, but etcd has %d", copied, stored)
	}
	return nil
}

func (h *historyCopy) apply(key string, event *clientv3.Event) {
	h.rev = event.Kv.ModRevision
	if !slices.ContainsFunc(historyDirs, func(dir string) bool { return strings.HasPrefix(key, dir) }) {
		return
	}

	if old, isLoaded := h.loaded[key]; isLoaded {
		h.state.Unload(old)
	}
	delete(h.loaded, key)
	delete(h.irregular, key)

	if event.Type == clientv3.EventTypePut {
		row := loadedRow{key: key, raw: event.Kv.Value}
		row.decode()
		h.add(&row)
	}
}

func (h *historyCopy) add(r *loadedRow) {
	if r.err == nil && r.unknown == nil {
		r.err = h.state.Load(r.write)
	}
	if r.err != nil || r.unknown != nil {
		h.irregular[r.key] = r.raw
		return
	}
	h.loaded[r.key] = r.write
}

// take stops the Preloader and returns its copy, which includes all writes before the term of s. It returns nil if that
// cannot be established, and on every later call.
func (p *Preloader) take(ctx context.Context, s *Store) *historyCopy {
	// Rewriting the schema key changes nothing, but sends an event through the watch.
	schema := currentSchema().String()
	res, err := s.db.apply(ctx, guard{s.fence, s.root + keySchema, schema}, []op{{opPut, s.root + keySchema, []byte(schema)}})
	isWritten := err == nil && res.ok
	if !isWritten {
		res.rev = 0 // The request only stops the Preloader.
	}

	select {
	case p.requests <- res.rev:
	case <-p.done:
	case <-ctx.Done():
		return nil
	}

	<-p.done
	history := p.result
	p.result = nil
	if !isWritten {
		return nil
	}
	return history
}

// startFrom makes the loader continue with a copy of the history, and read only the keys outside historyDirs.
func (l *loader) startFrom(h *historyCopy) {
	l.state = h.state
	l.rev = h.rev
	l.ranges = nil

	from := l.s.root
	for _, dir := range historyDirs {
		l.ranges = append(l.ranges, keyRange{from, l.s.root + dir})
		from = prefixEnd(l.s.root + dir)
	}
	l.ranges = append(l.ranges, keyRange{from, prefixEnd(l.s.root)})

	var rows []loadedRow
	for _, key := range slices.Sorted(maps.Keys(h.irregular)) {
		rows = append(rows, loadedRow{key: key, raw: h.irregular[key]})
	}
	decodeAll(rows)
	for n := range rows {
		l.addRow(&rows[n])
	}
}
