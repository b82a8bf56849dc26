package mesos

import (
	"context"

	"stadion/core"
	"stadion/offers"
)

// Quotas returns the quota limits of the master's roles. It omits the roles without a limit. Masters before 1.9 have no
// limits.
func (d *Driver) Quotas(ctx context.Context) (offers.Quotas, error) {
	m, _, err := d.leadingMaster()
	if err != nil {
		return nil, err
	}

	// The values are not all numbers, because the consumed resources can include ranges of ports.
	var list struct {
		Roles []struct {
			Name  string
			Quota struct{ Limit, Consumed map[string]any }
		}
	}
	if err := m.get(ctx, "/roles", nil, &list); err != nil {
		return nil, err
	}

	quotas := offers.Quotas{}
	for _, role := range list.Roles {
		for _, resource := range []string{"cpus", "mem", "disk", "gpus"} {
			if limit, isLimited := role.Quota.Limit[resource].(float64); isLimited {
				consumed, _ := role.Quota.Consumed[resource].(float64)
				quotas[role.Name] = append(quotas[role.Name], core.QuotaLimit{Resource: resource, Limit: limit, Consumed: consumed})
			}
		}
	}
	return quotas, nil
}
