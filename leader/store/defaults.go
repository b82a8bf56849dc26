package store

import (
	"context"
	"encoding/json"
	"fmt"

	"stadion/core"
)

// Defaults records what the last leader chose for definitions that name no engine or no provider of secrets. A restore
// writes the defaults of the backup, because its definitions depend on them.
type Defaults struct {
	Engine          core.Engine `json:"engine,omitempty"`
	SecretsProvider string      `json:"secretsProvider,omitempty"` // empty if no provider has been in use
}

// Defaults returns the recorded defaults, or the zero value if there are none. It needs no fence.
func (s *Store) Defaults(ctx context.Context) (Defaults, error) {
	var d Defaults
	p, err := s.db.scan(ctx, s.root+keyDefaults, s.root+keyDefaults+"\x00", 0, 1)
	if err != nil {
		return d, fmt.Errorf("read the defaults: %w", err)
	}
	if len(p.pairs) == 0 {
		return d, nil
	}

	if err := json.Unmarshal(p.pairs[0].value, &d); err != nil {
		return d, fmt.Errorf("decode the key %s: %w", s.root+keyDefaults, err)
	}
	return d, nil
}

// PutDefaults records the defaults if they differ from the recorded ones. It returns ErrFenced if the term has ended.
func (s *Store) PutDefaults(ctx context.Context, d Defaults) error {
	recorded, err := s.Defaults(ctx)
	if err != nil || recorded == d {
		return err
	}

	raw, err := json.Marshal(d)
	if err != nil {
		return fmt.Errorf("encode the defaults: %w", err)
	}
	if err := s.applyOne(ctx, op{opPut, s.root + keyDefaults, raw}); err != nil {
		return fmt.Errorf("record the defaults: %w", err)
	}
	return nil
}
