package store

import (
	"context"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

var dirAgentGateways = string(state.TableAgentGateway) + "/"

// ReadAgentGateway returns the stored registration of an agent's gateway, or nil if there is none. It needs no leadership.
func (s *Store) ReadAgentGateway(ctx context.Context, id string) (*core.AgentGateway, error) {
	key := s.root + dirAgentGateways + id
	found, err := s.db.scan(ctx, key, key+"\x00", 0, 1)
	if err != nil || len(found.pairs) == 0 {
		return nil, err
	}

	gateway, _, err := decodeAs[core.AgentGateway](found.pairs[0].value)
	return gateway, err
}

// AgentGateways returns the sorted IDs of the agents' gateways in the backup.
func (a *Archive) AgentGateways() []string {
	var ids []string
	for key := range a.pairs {
		if id, isGateway := strings.CutPrefix(key, dirAgentGateways); isGateway {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}
