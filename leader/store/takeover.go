package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

// These keys describe a takeover from Marathon. Backups include them, but the state does not, because a server must
// read them before it is elected and loads the state. Their values are opaque to this package.
const (
	dirTakeover = "takeover/"
	keyTakeover = dirTakeover + "record"
	dirBaseline = dirTakeover + "baseline/"
)

// TakeoverConfirmationKey returns the etcd key that exists while an operator confirms a takeover. Backups omit it.
func (s *Store) TakeoverConfirmationKey() string {
	return s.root + dirInstallation + "takeover-confirmed"
}

// IsTakeoverConfirmed reports whether TakeoverConfirmationKey exists. It needs no fence.
func (s *Store) IsTakeoverConfirmed(ctx context.Context) (bool, error) {
	key := s.TakeoverConfirmationKey()
	p, err := s.db.scan(ctx, key, key+"\x00", 0, 1)
	if err != nil {
		return false, fmt.Errorf("read the confirmation of the takeover: %w", err)
	}
	return len(p.pairs) > 0, nil
}

// withJobs returns the keys of the archive, and the current keys that Marathon has no equivalent for.
func (a *Archive) withJobs(current map[string][]byte) map[string][]byte {
	pairs := a.pairsToRestore(current)
	for key, value := range current {
		if _, isReplaced := pairs[key]; !isReplaced && survivesTakeover(key, value) {
			pairs[key] = value
		}
	}
	return pairs
}

// survivesTakeover reports whether a key holds a job's data, a secret or a framework's record.
func survivesTakeover(key string, value []byte) bool {
	row := strings.TrimPrefix(key, dirParts)
	isInJobTable := isInTable(row, state.TableJob, state.TableJobVersion, state.TableJobState, state.TableJobRelease,
		state.TableRun, state.TableStep)
	belongsToJob := isInJobTable || isInstanceOfRun(key, value)
	return belongsToJob || isInTable(row, state.TableSecret) || strings.HasPrefix(key, keyFramework)
}

func isInstanceOfRun(key string, value []byte) bool {
	if !strings.HasPrefix(key, dirInstances) {
		return false
	}
	w, _, _ := decodeRow(key, value) // An unreadable row has no value.
	i, ok := w.Value.(*core.Instance)
	return ok && i.Spec.IsRun()
}

// ErrTakeoverChanged is returned by SwapTakeover when another process has changed the takeover record.
var ErrTakeoverChanged = errors.New("another process has changed the takeover record")

// Takeover returns the takeover record, or nil if there is none. It needs no fence.
func (s *Store) Takeover(ctx context.Context) ([]byte, error) {
	p, err := s.db.scan(ctx, s.root+keyTakeover, s.root+keyTakeover+"\x00", 0, 1)
	if err != nil {
		return nil, fmt.Errorf("read the takeover record: %w", err)
	}
	if len(p.pairs) == 0 {
		return nil, nil
	}
	return p.pairs[0].value, nil
}

// SwapTakeover replaces the takeover record if the stored record still equals old. Pass nil for old if no record is
// expected. If the store has a fence, the fence must still be valid. A store without a fence may write the record too,
// because the command line uses the record to ask the leader to stop.
func (s *Store) SwapTakeover(ctx context.Context, old, record []byte) error {
	fence := s.fence
	if fence.Key == "" {
		fence.Key = s.root + dirTakeover // This key never exists, so it matches create revision 0.
	}

	res, err := s.db.apply(ctx, guard{fence, s.root + keyTakeover, string(old)},
		[]op{{opPut, s.root + keyTakeover, record}})
	switch {
	case err != nil:
		return fmt.Errorf("write the takeover record: %w", err)
	case res.fenced:
		return fmt.Errorf("write the takeover record: %w", ErrFenced)
	// If the record already has the new value, the swap has no more to do.
	case !res.ok && res.found != string(record):
		return ErrTakeoverChanged
	}
	return nil
}

// NewImported returns an in-memory store that holds the unflushed rows of st, a takeover record and a baseline. The
// baseline may have any size, because it is split across several keys.
func NewImported(ctx context.Context, st *state.State, record, baseline []byte) (*Store, error) {
	m := NewMemory()
	s := m.Open(Options{})
	if _, err := s.Load(ctx); err != nil {
		return nil, err
	}
	if err := s.Commit(ctx, 1, st.Flush()); err != nil {
		return nil, err
	}

	packed, err := compress(baseline)
	if err != nil {
		return nil, fmt.Errorf("compress the takeover baseline: %w", err)
	}

	m.Set(s.root+keyTakeover, record)
	for n, part := range splitValue(packed) {
		m.Set(s.root+baselineKey(n), part)
	}
	return s, nil
}

func baselineKey(part int) string { return fmt.Sprintf("%s%06d", dirBaseline, part) }

// Archive returns a copy of everything in the store at one revision. It needs no fence and writes nothing.
func (s *Store) Archive(ctx context.Context) (*Archive, error) {
	var backup bytes.Buffer
	if _, _, _, err := s.Backup(ctx, &backup); err != nil {
		return nil, err
	}
	return ReadBackup(&backup)
}

// Open returns an in-memory store that holds a copy of the archive.
func (a *Archive) Open() *Store {
	m := NewMemory()
	s := m.Open(Options{Prefix: a.Prefix})
	for key, value := range a.pairs {
		m.Set(s.root+key, value)
	}
	return s
}

// Load returns the state that a leader would load from the archive, and the rows that it could not read.
func (a *Archive) Load(ctx context.Context) (*state.State, []Quarantined, error) {
	s := a.Open()
	st, err := s.Load(ctx)
	return st, s.Quarantined(), err
}

// TakeoverBaseline returns the baseline that was passed to NewImported, or nil if the store has none.
func (s *Store) TakeoverBaseline(ctx context.Context) ([]byte, error) {
	var packed []byte
	for n := 0; ; n++ {
		key := s.root + baselineKey(n)
		p, err := s.db.scan(ctx, key, key+"\x00", 0, 1)
		if err != nil {
			return nil, fmt.Errorf("read the takeover baseline: %w", err)
		}
		if len(p.pairs) == 0 {
			return decompress(packed)
		}
		packed = append(packed, p.pairs[0].value...)
	}
}
