package store

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"sync"

	"stadion/core"
	"stadion/core/state"
)

// maxQuarantined limits the number of unreadable rows that one load reports. The limit does not apply to instances and
// definitions. An unreadable row is left out of the state whether or not it is reported.
const maxQuarantined = 1000

// Load completes any interrupted large batch and then reads the whole state at one revision. It skips unreadable rows
// and reports them through Quarantined. If the current version of a definition is missing, Load uses the newest stored
// version and also reports the definition through Quarantined.
//
// Load returns ErrFenced if another leader has taken over, ErrNewerSchema if a later release wrote the data, and
// ErrUnavailable if etcd does not respond. It never returns a partial state.
func (s *Store) Load(ctx context.Context) (*state.State, error) { return s.LoadWith(ctx, nil) }

// LoadWith is like Load, but takes the history from a running Preloader if its copy is current. The Preloader may be nil,
// and stops after its first use.
func (s *Store) LoadWith(ctx context.Context, p *Preloader) (*state.State, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.parts = map[string]int{}
	s.unknown = map[string]unknownFields{}
	s.quarantined = nil
	if err := s.checkSchema(ctx); err != nil {
		return nil, fmt.Errorf("load: %w", err)
	}
	if err := s.recoverLog(ctx); err != nil {
		return nil, fmt.Errorf("load: %w", err)
	}

	l := &loader{s: s, state: state.New(), parts: map[string][]byte{}, agents: map[string]*core.AgentInfo{}}
	l.ranges = []keyRange{{s.root, prefixEnd(s.root)}}
	if p != nil {
		history := p.take(ctx, s)
		if history != nil {
			l.startFrom(history)
		}
	}
	if err := l.read(ctx, l.addRow); err != nil {
		return nil, fmt.Errorf("load: %w", err)
	}

	seq, err := parseSeq(l.seq)
	if err != nil {
		s.quarantine(keySeq, err)
		// The stored batch number is unreadable, but batch numbers must never decrease. The etcd revision is a safe
		// substitute, because it grows with every batch.
		seq = uint64(s.fence.Rev)
	}

	l.joinParts()
	for _, id := range l.state.FinishLoad() {
		s.quarantine(dirSpecs+toKeyName(id), errors.New("the current version is missing"))
	}

	s.seq = seq
	s.seqValue = l.seq
	s.pendingLog = nil
	s.loaded = true
	s.storedSeq.Store(seq)
	return l.state, nil
}

// checkSchema writes this release's layout version to the schema key if the stored version is missing or older. It
// rejects a newer layout that this release cannot read. Its transaction is also the first in a term that checks the
// fence.
func (s *Store) checkSchema(ctx context.Context) error {
	found := ""
	for {
		res, err := s.db.apply(ctx, guard{s.fence, s.root + keySchema, found},
			[]op{{opPut, s.root + keySchema, []byte(currentSchema().String())}})
		switch {
		case err != nil:
			return fmt.Errorf("check schema version: %w", err)
		case res.fenced:
			return ErrFenced
		case res.ok:
			s.rev = res.rev
			return nil
		}

		stored, err := parseSchema([]byte(res.found))
		if err != nil {
			s.quarantine(keySchema, err)
			return nil
		}
		if err := stored.checkReadable(); err != nil {
			return err
		}
		if stored.Version >= currentSchema().Version || res.found == found {
			return nil
		}
		found = res.found
	}
}

// loader holds the state of a load in progress.
type loader struct {
	s         *Store
	state     *state.State
	ranges    []keyRange // the keys to read
	rev       int64      // revision to read at; 0 means the current one, and requires a single range
	seq       string
	parts     map[string][]byte          // parts of split values, by relative key
	splitRows []keyValue                 // rows whose value is split
	agents    map[string]*core.AgentInfo // the most recently loaded description of each agent, by ID
}

// keyRange holds the full keys in [from, end).
type keyRange struct{ from, end string }

// loadedRow is a key that has been read but not yet added to the state.
type loadedRow struct {
	key     string // relative to the root
	raw     []byte
	write   state.Write
	unknown unknownFields
	err     error
}

// read passes the rows in l.ranges to add. It fetches the next page while it decodes the current one.
func (l *loader) read(ctx context.Context, add func(*loadedRow)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	pages := make(chan []loadedRow, 1)
	failed := make(chan error, 1)
	go func() {
		defer close(pages)
		for _, keys := range l.ranges {
			if err := l.fetch(ctx, keys, pages); err != nil {
				failed <- err
				return
			}
		}
		failed <- nil
	}()

	for rows := range pages {
		decodeAll(rows)
		for i := range rows {
			add(&rows[i])
		}
	}
	return <-failed
}

func (l *loader) fetch(ctx context.Context, keys keyRange, pages chan<- []loadedRow) error {
	return l.s.scanPages(ctx, keys.from, keys.end, l.rev, func(pairs []keyValue) error {
		rows := make([]loadedRow, len(pairs))
		for i, kv := range pairs {
			rows[i] = loadedRow{key: strings.TrimPrefix(kv.key, l.s.root), raw: kv.value}
		}

		select {
		case pages <- rows:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// scanAll calls f for all keys of a range in order, at one revision.
func (s *Store) scanAll(ctx context.Context, from, end string, f func(keyValue) error) error {
	return s.scanAt(ctx, from, end, 0, f)
}

// scanAt is like scanAll, but reads at the given revision. Revision 0 means the current one.
func (s *Store) scanAt(ctx context.Context, from, end string, rev int64, f func(keyValue) error) error {
	return s.scanPages(ctx, from, end, rev, func(pairs []keyValue) error {
		for _, kv := range pairs {
			if err := f(kv); err != nil {
				return err
			}
		}
		return nil
	})
}

// scanPages is like scanAt, but calls f once per page.
func (s *Store) scanPages(ctx context.Context, from, end string, rev int64, f func([]keyValue) error) error {
	w := newScanWindow(from, end)
	for {
		p, err := s.db.scan(ctx, w.from, w.to, rev, s.opts.PageSize)
		if err != nil {
			return fmt.Errorf("read rows from %q: %w", w.from, err)
		}
		if err := f(p.pairs); err != nil {
			return err
		}

		rev = p.rev // Later pages must show the same revision as the first.
		if !w.next(p, s.opts.PageSize) {
			return nil
		}
	}
}

// decodeAll decodes rows in parallel, because decoding takes most of the time of a load.
func decodeAll(rows []loadedRow) {
	var wg sync.WaitGroup
	workers := runtime.GOMAXPROCS(0)
	for worker := range workers {
		wg.Go(func() {
			from, end := len(rows)*worker/workers, len(rows)*(worker+1)/workers
			for i := from; i < end; i++ {
				rows[i].decode()
			}
		})
	}
	wg.Wait()
}

// errSplit marks a row whose parts must be joined before it can be decoded.
var errSplit = errors.New("value is split into parts")

func (r *loadedRow) decode() {
	if isReserved(r.key) {
		return
	}
	if n, err := partCount(r.raw); n > 0 || err != nil {
		r.err = errSplit
		return
	}

	raw, err := decompress(r.raw)
	if err != nil {
		r.err = err
		return
	}
	r.write, r.unknown, r.err = decodeRow(r.key, raw)
}

// addRow adds a decoded row to the state, or quarantines it if it is unreadable.
func (l *loader) addRow(r *loadedRow) {
	switch {
	case r.key == keySeq:
		l.seq = string(r.raw)
	case strings.HasPrefix(r.key, dirParts):
		l.parts[r.key] = r.raw
	case isReserved(r.key):
		return
	case errors.Is(r.err, errSplit):
		l.splitRows = append(l.splitRows, keyValue{r.key, r.raw})
	case r.err != nil:
		l.s.quarantine(r.key, r.err)
	default:
		if i, ok := r.write.Value.(*core.Instance); ok {
			l.shareAgent(i)
		}
		if err := l.state.Load(r.write); err != nil {
			l.s.quarantine(r.key, err)
			return
		}
		if r.unknown != nil {
			l.s.unknown[r.key] = r.unknown
		}
	}
}

// shareAgent replaces the agent of an instance with an equal one that was loaded earlier, which saves memory.
func (l *loader) shareAgent(i *core.Instance) {
	if i.Agent == nil {
		return
	}

	if earlier := l.agents[i.Agent.ID]; reflect.DeepEqual(earlier, i.Agent) {
		i.Agent = earlier
		return
	}
	l.agents[i.Agent.ID] = i.Agent
}

// joinParts decodes the rows whose values are split into parts.
func (l *loader) joinParts() {
	for _, h := range l.splitRows {
		n, err := partCount(h.value)
		if err != nil {
			l.s.quarantine(h.key, err)
			continue
		}
		l.s.parts[h.key] = n

		r := loadedRow{key: h.key}
		for i := range n {
			p, ok := l.parts[partKey(h.key, i)]
			if !ok {
				r.err = fmt.Errorf("part %d of %d is missing", i, n)
				break
			}
			r.raw = append(r.raw, p...)
		}

		if r.err == nil {
			r.decode()
		}
		l.addRow(&r)
	}
}

func (s *Store) quarantine(key string, err error) {
	q := Quarantined{Key: s.root + key, Err: err, Spec: pathOfRun(key)}
	if name, ok := strings.CutPrefix(key, dirInstances); ok {
		q.Instance = core.InstanceID(instanceID(name))
	} else if name, ok := strings.CutPrefix(key, dirSpecs); ok {
		q.Spec = fromKeyName(name)
	} else {
		for _, dir := range []string{dirApps, dirPods} {
			if name, ok := strings.CutPrefix(key, dir); ok {
				name, _, _ = strings.Cut(name, "/")
				q.Spec = fromKeyName(name)
			}
		}
	}

	// Report instances and definitions even beyond the limit. The scheduler needs these entries to protect their tasks
	// and volumes from cleanup.
	isProtective := q.Instance != "" || q.Spec != ""
	if len(s.quarantined) < maxQuarantined || isProtective {
		s.quarantined = append(s.quarantined, q)
	}
}
