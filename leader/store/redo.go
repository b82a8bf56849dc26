package store

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
)

// redoLog is a large batch that has been committed and whose rows are still being written.
type redoLog struct {
	seq    uint64
	marker string // value of the redo key
	ops    []op
}

// redoMarker is the value of the redo key. Writing it is the commit point of a large batch. Chunks is the number of
// parts of the log.
type redoMarker struct {
	Seq    uint64 `json:"seq"`
	Chunks int    `json:"chunks"`
}

func redoChunkKey(seq uint64, n int) string { return fmt.Sprintf("%s%020d/%06d", dirRedo, seq, n) }

// writeLarge commits a batch that does not fit into one transaction. It writes the log, then the marker that commits
// the log, and then the rows. If the server crashes before the marker is written, the state is unchanged. If it crashes
// afterwards, the next leader's Load writes the missing rows.
func (s *Store) writeLarge(ctx context.Context, seq uint64, b *encodedBatch) error {
	log, err := compress(encodeOps(b.ops, len(s.root)))
	if err != nil {
		return fmt.Errorf("compress redo log: %w", err)
	}
	chunks := splitValue(log)
	marker, err := json.Marshal(redoMarker{seq, len(chunks)})
	if err != nil {
		return fmt.Errorf("encode redo marker: %w", err)
	}

	var ops []op
	for n, p := range chunks {
		ops = append(ops, op{opPut, s.root + redoChunkKey(seq, n), p})
	}
	ops = append(ops, op{opPut, s.root + keyRedo, marker})
	ops = append(ops, op{opPut, s.root + keySeq, []byte(formatSeq(seq, s.fence.Rev))})

	for _, part := range s.splitLogWrites(ops) {
		done, err := s.applyFenced(ctx, seq, part)
		if err != nil {
			return fmt.Errorf("write redo log: %w", err)
		}
		if done {
			break
		}
	}

	s.pendingLog = &redoLog{seq, string(marker), b.ops}
	return s.applyLog(ctx, s.pendingLog)
}

// splitLogWrites splits the operations that write a log into transactions. The last two operations write the marker and
// the seq key. They form the commit point, so they always stay in the same transaction.
func (s *Store) splitLogWrites(ops []op) [][]op {
	parts := s.splitIntoTxns(ops)
	if n := len(parts); n > 1 && len(parts[n-1]) == 1 {
		// Move the marker from the previous transaction to the last one.
		parts[n-2] = parts[n-2][:len(parts[n-2])-1]
		parts[n-1] = ops[len(ops)-2:]
	}
	return parts
}

// applyLog writes the rows of a committed log and then deletes the log. It is idempotent.
func (s *Store) applyLog(ctx context.Context, l *redoLog) error {
	g := guard{s.fence, s.root + keyRedo, l.marker}
	cleanup := []op{{opDelete, s.root + keyRedo, nil}, {opDeletePrefix, s.root + dirRedo, nil}}
	for _, part := range append(s.splitIntoTxns(l.ops), cleanup) {
		res, err := s.db.apply(ctx, g, part)
		switch {
		case err != nil:
			return fmt.Errorf("apply redo log: %w", err)
		case res.ok:
			s.rev = res.rev
		case res.fenced:
			return ErrFenced
		case res.found == "":
			return nil // an earlier attempt has already finished
		default:
			return fmt.Errorf("%w: key %s refers to a different redo log", ErrFenced, keyRedo)
		}
	}
	return nil
}

// splitIntoTxns splits operations into groups that each fit into one transaction.
func (s *Store) splitIntoTxns(ops []op) [][]op {
	var out [][]op
	start, size := 0, 0
	for i, o := range ops {
		isFull := i-start >= s.opts.MaxTxnOps || size+o.size() > s.opts.MaxTxnBytes
		if i > start && isFull {
			out = append(out, ops[start:i])
			start, size = i, 0
		}
		size += o.size()
	}
	if start < len(ops) {
		out = append(out, ops[start:])
	}
	return out
}

// recoverLog completes a large batch that an earlier term left unfinished. If the batch did not reach its commit point,
// recoverLog drops it instead. An unreadable log is quarantined like any other row.
func (s *Store) recoverLog(ctx context.Context) error {
	var marker string
	chunks := map[string][]byte{} // by relative key
	err := s.scanAll(ctx, s.root+keyRedo, prefixEnd(s.root+dirRedo), func(p keyValue) error {
		if p.key == s.root+keyRedo {
			marker = string(p.value)
		} else {
			chunks[p.key[len(s.root):]] = p.value
		}
		return nil
	})
	if err != nil {
		return err
	}

	isCommitted := marker != ""
	if !isCommitted {
		if len(chunks) == 0 {
			return nil
		}
		return s.dropUncommittedLog(ctx)
	}

	redo, err := s.readLog(marker, chunks)
	if err != nil {
		s.quarantine(keyRedo, err)
		return nil
	}
	err = s.applyLog(ctx, redo)
	for errors.Is(err, errRequestTooLarge) && s.shrinkTxnLimits() {
		err = s.applyLog(ctx, redo)
	}
	return err
}

func (s *Store) dropUncommittedLog(ctx context.Context) error {
	res, err := s.db.apply(ctx, guard{s.fence, s.root + keyRedo, ""}, []op{{opDeletePrefix, s.root + dirRedo, nil}})
	if err != nil {
		return err
	}
	if res.fenced {
		return ErrFenced
	}
	return nil
}

// readLog joins and decodes the parts of a committed log.
func (s *Store) readLog(marker string, chunks map[string][]byte) (*redoLog, error) {
	var m redoMarker
	if err := json.Unmarshal([]byte(marker), &m); err != nil {
		return nil, fmt.Errorf("decode redo marker: %w", err)
	}

	var log []byte
	for n := range m.Chunks {
		c, ok := chunks[redoChunkKey(m.Seq, n)]
		if !ok {
			return nil, fmt.Errorf("redo log of batch %d: chunk %d of %d is missing", m.Seq, n, m.Chunks)
		}
		log = append(log, c...)
	}

	raw, err := decompress(log)
	if err != nil {
		return nil, fmt.Errorf("redo log of batch %d: %w", m.Seq, err)
	}
	ops, err := decodeOps(raw, s.root)
	if err != nil {
		return nil, fmt.Errorf("redo log of batch %d: %w", m.Seq, err)
	}
	return &redoLog{m.Seq, marker, ops}, nil
}

// opMark is set in the first byte of each operation, so that a log never starts with one of the encoding markers in
// compress.go.
const opMark byte = 0x10

// encodeOps serializes operations. The prefixLen argument is the number of leading bytes to omit from each key.
func encodeOps(ops []op, prefixLen int) []byte {
	var b []byte
	for _, o := range ops {
		b = append(b, opMark|byte(o.kind))
		b = binary.AppendUvarint(b, uint64(len(o.key)-prefixLen))
		b = append(b, o.key[prefixLen:]...)
		b = binary.AppendUvarint(b, uint64(len(o.value)))
		b = append(b, o.value...)
	}
	return b
}

func decodeOps(b []byte, root string) ([]op, error) {
	var ops []op
	field := func() ([]byte, error) {
		n, used := binary.Uvarint(b)
		if used <= 0 || n > uint64(len(b)-used) {
			return nil, errors.New("truncated operation")
		}
		f := b[used : used+int(n)]
		b = b[used+int(n):]
		return f, nil
	}

	for len(b) > 0 {
		o := op{kind: opKind(b[0] &^ opMark)}
		b = b[1:]
		key, err := field()
		if err != nil {
			return nil, err
		}
		o.key = root + string(key)
		if o.value, err = field(); err != nil {
			return nil, err
		}
		ops = append(ops, o)
	}
	return ops, nil
}
