package store

import (
	"context"
	"fmt"
)

// These keys identify the installation that uses the store. They are not part of a backup, so a restored copy cannot
// pass for the original. The record is opaque to this package.
const (
	dirInstallation = "installation/"
	keyInstallation = dirInstallation + "record"
	keyRestored     = dirInstallation + "restored" // exists if a restore has begun since the record was written
)

// Name returns a string that identifies the store below a prefix of an etcd cluster.
func Name(clusterID uint64, prefix string) string { return fmt.Sprintf("%x%s", clusterID, prefix) }

// Installation returns the installation's record, or nil if there is none. It also reports whether the state may have
// been replaced since the record was written. It needs no fence.
func (s *Store) Installation(ctx context.Context) (record []byte, isRestored bool, err error) {
	p, err := s.db.scan(ctx, s.root+dirInstallation, prefixEnd(s.root+dirInstallation), 0, s.opts.PageSize)
	if err != nil {
		return nil, false, fmt.Errorf("read the installation's record: %w", err)
	}
	for _, pair := range p.pairs {
		switch pair.key {
		case s.root + keyInstallation:
			record = pair.value
		case s.root + keyRestored:
			isRestored = true
		}
	}
	return record, isRestored, nil
}

// PutInstallation replaces the installation's record. It returns ErrFenced if the term has ended.
func (s *Store) PutInstallation(ctx context.Context, record []byte) error {
	return s.writeInstallation(ctx, op{opPut, s.root + keyInstallation, record}, op{opDelete, s.root + keyRestored, nil})
}

// markRestored invalidates the installation's record, if there is one.
func (s *Store) markRestored(ctx context.Context) error {
	record, _, err := s.Installation(ctx)
	if record == nil {
		return err
	}
	return s.writeInstallation(ctx, op{opPut, s.root + keyRestored, []byte("true")})
}

func (s *Store) writeInstallation(ctx context.Context, ops ...op) error {
	res, err := s.db.apply(ctx, guard{fence: s.fence}, ops)
	if err == nil && res.fenced {
		err = ErrFenced
	}
	if err != nil {
		return fmt.Errorf("write the installation's record: %w", err)
	}
	return nil
}
