package store

import (
	"context"
	"crypto/rand"
	"fmt"

	"stadion/core/state"
)

const keyLineage = dirInstallation + "lineage"

// Summary holds the facts that decide whether a store or a backup can take the place of another one.
type Summary struct {
	// Lineage is a random ID that a state gets in its first term and keeps through every recovery. A store that has lost its data
	// gets a new one. It is empty if only older releases have led.
	Lineage string `json:"lineage,omitempty"`
	IsBlank bool   `json:"blank,omitempty"` // no app, pod or job is defined
}

// Continues reports whether a state descends from an older one. That is assumed if the older lineage is unknown.
func (s Summary) Continues(older Summary) bool {
	return older.Lineage == "" || older.Lineage == s.Lineage
}

// Supersedes reports whether a backup makes an older one dispensable. Definitions are superseded only by later definitions of the
// same lineage.
func (s Summary) Supersedes(older Summary) bool {
	return older.IsBlank || (!s.IsBlank && s.Continues(older))
}

// Summary returns the summary of the stored state. It needs no fence.
func (s *Store) Summary(ctx context.Context) (Summary, error) { return s.summaryAt(ctx, 0) }

// summaryAt returns the summary at a revision. Revision 0 means the current one.
func (s *Store) summaryAt(ctx context.Context, rev int64) (Summary, error) {
	lineage, err := s.lineageAt(ctx, rev)
	if err != nil {
		return Summary{}, err
	}

	for _, dir := range []string{dirSpecs, string(state.TableJob) + "/"} {
		p, err := s.db.scan(ctx, s.root+dir, prefixEnd(s.root+dir), rev, 1)
		if err != nil {
			return Summary{}, fmt.Errorf("check for stored definitions: %w", err)
		}
		if len(p.pairs) > 0 {
			return Summary{Lineage: lineage}, nil
		}
	}
	return Summary{Lineage: lineage, IsBlank: true}, nil
}

func (s *Store) lineageAt(ctx context.Context, rev int64) (string, error) {
	p, err := s.db.scan(ctx, s.root+keyLineage, s.root+keyLineage+"\x00", rev, 1)
	if err != nil {
		return "", fmt.Errorf("read the lineage: %w", err)
	}
	if len(p.pairs) == 0 {
		return "", nil
	}
	return string(p.pairs[0].value), nil
}

// BeginLineage gives the state a lineage unless it has one. It returns ErrFenced if the term has ended.
func (s *Store) BeginLineage(ctx context.Context) error {
	lineage, err := s.lineageAt(ctx, 0)
	if err != nil || lineage != "" {
		return err
	}

	if err := s.applyOne(ctx, op{opPut, s.root + keyLineage, []byte(rand.Text())}); err != nil {
		return fmt.Errorf("write the lineage: %w", err)
	}
	return nil
}
