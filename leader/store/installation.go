package store

import (
	"context"
	"encoding/json"
	"fmt"

	"stadion/offers/fence"
)

// These keys describe the installation that uses the store. They are not part of a backup.
const (
	dirInstallation = "installation/"
	keyGeneration   = dirInstallation + "generation"
)

// Generation returns the installation's record, which is zero if it is missing or unreadable. It needs no fence.
func (s *Store) Generation(ctx context.Context) (fence.Record, error) {
	p, err := s.db.scan(ctx, s.root+keyGeneration, s.root+keyGeneration+"\x00", 0, 1)
	if err != nil {
		return fence.Record{}, fmt.Errorf("read the generation: %w", err)
	}

	var record fence.Record
	if len(p.pairs) > 0 {
		_ = json.Unmarshal(p.pairs[0].value, &record) // A recovery must be able to replace a damaged record.
	}
	return record, nil
}

// PutGeneration replaces the installation's record. It returns ErrFenced if the term has ended.
func (s *Store) PutGeneration(ctx context.Context, record fence.Record) error {
	encoded, _ := json.Marshal(record) // Plain values cannot fail.
	if err := s.applyOne(ctx, op{opPut, s.root + keyGeneration, encoded}); err != nil {
		return fmt.Errorf("write the generation: %w", err)
	}
	return nil
}
