package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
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
		state.TableReleaseRecord, state.TableRun, state.TableStep)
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

// NewImported returns an in-memory store that holds the rows of an imported state and a takeover record.
func NewImported(ctx context.Context, rows []state.Write, record []byte) (*Store, error) {
	m := NewMemory()
	s := m.Open(Options{})
	if _, err := s.Load(ctx); err != nil {
		return nil, err
	}
	if err := s.Commit(ctx, 1, rows); err != nil {
		return nil, err
	}

	m.Set(s.root+keyTakeover, record)
	return s, nil
}

// maxImportedBytes limits the size of an imported state. The rest of a batch is reserved for the changes that Restore adds.
const maxImportedBytes = maxDecompressedBytes - 16<<20

// CheckImported returns an error if Restore could not write the rows of an imported state.
func CheckImported(rows []state.Write) error {
	s := NewMemory().Open(Options{})
	size := 0
	for n := range rows {
		batch, err := s.encode(rows[n : n+1])
		if err != nil {
			return err
		}
		size += batch.size
	}

	if size > maxImportedBytes {
		return fmt.Errorf("it needs %d MiB, and the limit is %d MiB", size>>20, maxImportedBytes>>20)
	}
	return nil
}

// UpdateImported commits the differences between the stored rows of an imported state and its current rows. The current rows
// may omit the history, because no version is deleted and no version of the root group is replaced. Call Load first.
func (s *Store) UpdateImported(ctx context.Context, stored, current []state.Write) error {
	type rowKey struct {
		table state.Table
		key   string
	}
	remaining := make(map[rowKey]any, len(stored))
	for _, w := range stored {
		remaining[rowKey{w.Table, w.Key}] = w.Value
	}

	var writes []state.Write
	instances := state.New()
	for _, w := range current {
		old, exists := remaining[rowKey{w.Table, w.Key}]
		delete(remaining, rowKey{w.Table, w.Key})
		if exists && (w.Table == state.TableRoot || reflect.DeepEqual(old, w.Value)) {
			continue
		}

		if i, isInstance := w.Value.(*core.Instance); isInstance {
			instances.PutInstance(i)
		} else {
			writes = append(writes, w)
		}
	}

	// The new instances skip task numbers like those that Restore has written.
	instances.ContinueAfterRestore(&state.New().View, s.now())
	writes = append(writes, instances.Flush()...)

	for k := range remaining {
		if k.table != state.TableVersion && k.table != state.TableRoot {
			writes = append(writes, state.Write{Table: k.table, Key: k.key})
		}
	}
	return s.Commit(ctx, s.Seq()+1, writes)
}

// SetTakeoverBaseline replaces the baseline, which may have any size. The write is not atomic, so it must have succeeded
// before the takeover becomes active.
func (s *Store) SetTakeoverBaseline(ctx context.Context, baseline []byte) error {
	packed, err := compress(baseline)
	if err != nil {
		return fmt.Errorf("compress the takeover baseline: %w", err)
	}

	ops := []op{{opDeletePrefix, s.root + dirBaseline, nil}}
	for n, part := range splitValue(packed) {
		ops = append(ops, op{opPut, s.root + baselineKey(n), part})
	}
	for _, o := range ops {
		if err := s.applyOne(ctx, o); err != nil {
			return fmt.Errorf("write the takeover baseline: %w", err)
		}
	}
	return nil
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

// TakeoverBaseline returns the baseline that was passed to SetTakeoverBaseline, or nil if the store has none.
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
