package installation

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/state"
	"stadion/leader/observed"
)

const (
	// maxDepartedAgents is the number of unused records that are kept, so that their agents can return without another join.
	maxDepartedAgents = 10_000
	// agentBatchKeys is below etcd's limit for the operations in a transaction.
	agentBatchKeys = 100
)

func (c *Cluster) readAgentEpoch(ctx context.Context) (agentEpoch, int64, error) {
	stored, revision, err := c.read(ctx, agentEpochKey)
	return decodeAgentEpoch(stored), revision, err
}

// updateAgentEpoch is like update for the epoch. It applies further operations in the same transaction.
func (c *Cluster) updateAgentEpoch(ctx context.Context, change func(*agentEpoch), ops ...clientv3.Op) error {
	for {
		epoch, revision, err := c.readAgentEpoch(ctx)
		if err != nil {
			return err
		}

		change(&epoch)
		value, err := json.Marshal(epoch)
		if err != nil {
			return err
		}

		put := clientv3.OpPut(agentEpochKey, string(value))
		response, err := c.Etcd.Txn(ctx).If(hasRevision(agentEpochKey, revision)).Then(append(ops, put)...).Commit()
		if err != nil {
			return fmt.Errorf("store the revocation: %w", err)
		}
		if response.Succeeded {
			return nil
		}
	}
}

// RevokeAgentToken replaces the token for agents, and requests that the leader revokes the credentials that no listed agent uses.
// It does nothing for the token that was revoked last. Repeating a revocation after a recovery yields the same successor, so launch
// templates need no second change.
func (c *Cluster) RevokeAgentToken(ctx context.Context, t Token) error {
	revoked := digest([]byte(t.Secret))
	last, _, err := c.read(ctx, agentTokenKey)
	if err != nil {
		return err
	}
	epoch, _, err := c.readAgentEpoch(ctx)
	if err != nil {
		return err
	}
	if string(last) == revoked && epoch.Revocations > 0 {
		return nil
	}

	if err := c.checkAgentToken(ctx, t.Secret); err != nil {
		return err
	}
	return c.updateAgentEpoch(ctx, func(e *agentEpoch) { e.Revocations++ }, clientv3.OpPut(agentTokenKey, revoked))
}

// AwaitRevocation waits until a leader has applied all revocations of the token for agents.
func (c *Cluster) AwaitRevocation(ctx context.Context) error {
	for {
		epoch, _, err := c.readAgentEpoch(ctx)
		if err != nil || epoch.Applied >= epoch.Revocations {
			return err
		}

		if !ctxtime.Sleep(ctx, syncInterval) {
			return ctx.Err()
		}
	}
}

// Revocations returns how often the token for agents has been revoked.
func (a *Agents) Revocations() int {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return a.epoch.Revocations
}

// Listing is an attempt to list the agents of Mesos.
type Listing struct {
	Survey core.MesosSurvey
	// Revocations is the result of Agents.Revocations before the attempt. A later revocation needs a newer list.
	Revocations int
}

// MarkUsed marks the credentials of the working gateways that serve a listed agent, which entitles them to Marathon's password after a
// revert. It is cheap, so that it can run often.
func (a *Agents) MarkUsed(ctx context.Context, etcd *clientv3.Client, cluster *state.View) error {
	c := &Cluster{Etcd: etcd}
	survey := cluster.Connection(core.Mesos).Survey
	isListed := func(id string) bool { return survey.Agent(id) != nil }
	listed := sync.OnceValue(func() *observed.ListedAgents { return observed.NewListedAgents(&survey) })

	for g := range cluster.AgentGateways() {
		record := a.record(g.ID)
		isUnused := !record.isMissing && record.UnusedSince != 0
		if !isUnused || g.IsOutdated || !slices.ContainsFunc(g.AgentIDs, isListed) {
			continue
		}

		// A machine that joins under the name of a silent gateway inherits its agent, wherever that machine is.
		if listed().IsOnAnotherAgent(g, g.AgentHost) {
			continue
		}
		if err := c.setUnusedSince(ctx, g.ID, record, 0); err != nil {
			return err
		}
	}
	return nil
}

// Reconcile marks the credentials that no listed agent uses. It revokes them after a revocation of the token, or if they are too
// many, and returns their names. It does nothing unless the list is complete. After an error, the next call continues.
func (a *Agents) Reconcile(ctx context.Context, etcd *clientv3.Client, cluster *state.View, l Listing) ([]string, error) {
	if !l.Survey.IsKnown || l.Survey.IsPartial {
		return nil, nil
	}

	a.mu.RLock()
	records := maps.Clone(a.byHost)
	isRevoking := l.Revocations > a.epoch.Applied
	a.mu.RUnlock()
	if len(records) == 0 && !isRevoking {
		return nil, nil
	}

	r := reconciliation{Cluster: &Cluster{Etcd: etcd}, view: cluster, listed: observed.NewListedAgents(&l.Survey)}
	inUse := r.namesInUse(records)
	departed := departedAgents(records, inUse)
	if !isRevoking && len(departed) <= maxDepartedAgents {
		return nil, r.markUnused(ctx, records, departed)
	}

	// The floor must not revoke an agent that is in use but has no record.
	for host := range inUse {
		if _, hasRecord := records[host]; hasRecord {
			continue
		}
		if _, err := r.updateAgent(ctx, host, func(r agentRecord, _ agentEpoch) (agentRecord, error) { return r, nil }); err != nil {
			return nil, err
		}
	}

	if isRevoking {
		return r.applyRevocation(ctx, l.Revocations)
	}
	return r.forget(ctx, func(_ agentRecord, rank int) bool { return rank >= maxDepartedAgents-agentBatchKeys })
}

// reconciliation holds the arguments of Agents.Reconcile.
type reconciliation struct {
	*Cluster
	view   *state.View
	listed *observed.ListedAgents
}

func (r reconciliation) namesInUse(records map[string]agentRecord) map[string]bool {
	var joins []observed.Join
	for host, record := range records {
		if !record.isRemoved() {
			joins = append(joins, observed.Join{Name: host, Addresses: record.addresses(), Serial: record.Serial})
		}
	}
	return r.listed.NamesInUse(r.view, joins)
}

// departedAgents returns the hosts whose records may be deleted. A removal is kept, because it makes the machine erase its keys.
func departedAgents(records map[string]agentRecord, inUse map[string]bool) (hosts []string) {
	for host, record := range records {
		if !inUse[host] && !record.isRemoved() {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

func (r reconciliation) markUnused(ctx context.Context, records map[string]agentRecord, hosts []string) error {
	for _, host := range hosts {
		if records[host].UnusedSince != 0 {
			continue
		}
		if err := r.setUnusedSince(ctx, host, records[host], time.Now().UnixMilli()); err != nil {
			return err
		}
	}
	return nil
}

// setUnusedSince changes a record, unless another machine has joined under its name since it was seen.
func (c *Cluster) setUnusedSince(ctx context.Context, host string, seen agentRecord, unixMs int64) error {
	_, err := c.updateAgent(ctx, host, func(current agentRecord, _ agentEpoch) (agentRecord, error) {
		if current.Serial != seen.Serial {
			return current, errSuperseded
		}
		current.UnusedSince = unixMs
		return current, nil
	})
	return err
}

// applyRevocation revokes the unused credentials from all tokens up to the given revocation.
func (r reconciliation) applyRevocation(ctx context.Context, revocations int) ([]string, error) {
	// From here on, older credentials cannot get a new record.
	if err := r.raiseFloor(ctx, time.Now().UnixMilli()); err != nil {
		return nil, err
	}

	hosts, err := r.forget(ctx, func(record agentRecord, _ int) bool { return record.Revocations < revocations })
	if err != nil {
		return hosts, err
	}
	return hosts, r.updateAgentEpoch(ctx, func(e *agentEpoch) { e.Applied = max(e.Applied, revocations) })
}

// raiseFloor revokes the credentials up to a serial for all hosts without a record.
func (r reconciliation) raiseFloor(ctx context.Context, serial int64) error {
	return r.updateAgentEpoch(ctx, func(e *agentEpoch) { e.Floor = max(e.Floor, serial+1) })
}

// forget deletes the selected records of departed agents, and returns their hosts. The agent that has departed last has the rank 0.
func (r reconciliation) forget(ctx context.Context, isSelected func(record agentRecord, rank int) bool) ([]string, error) {
	// The server's copy may lack the latest joins.
	stored, err := r.Etcd.Get(ctx, agentRecordsPrefix, clientv3.WithPrefix())
	if err != nil {
		return nil, fmt.Errorf("list the agents: %w", err)
	}
	records := map[string]agentRecord{}
	for _, kv := range stored.Kvs {
		records[strings.TrimPrefix(string(kv.Key), agentRecordsPrefix)] = decodeAgentRecord(kv.Value)
	}

	now := time.Now().UnixMilli()
	departed := departedAgents(records, r.namesInUse(records))
	slices.SortFunc(departed, func(a, b string) int {
		return cmp.Compare(cmp.Or(records[b].UnusedSince, now), cmp.Or(records[a].UnusedSince, now))
	})

	var hosts []string
	var latest int64
	for rank, host := range departed {
		if isSelected(records[host], rank) {
			hosts = append(hosts, host)
			latest = max(latest, records[host].Serial)
		}
	}

	if err := r.raiseFloor(ctx, latest); err != nil {
		return nil, err
	}
	return r.deleteRecords(ctx, hosts, stored.Header.Revision)
}

// deleteRecords deletes the records of some hosts, and returns those hosts. It keeps a record that has changed since a revision,
// and then also returns an error.
func (r reconciliation) deleteRecords(ctx context.Context, hosts []string, revision int64) (deleted []string, err error) {
	for batch := range slices.Chunk(hosts, agentBatchKeys) {
		// Each deletion has its own condition, so that a record that keeps changing cannot protect the others.
		var ops []clientv3.Op
		for _, host := range batch {
			key := agentRecordsPrefix + host
			isUnchanged := clientv3.Compare(clientv3.ModRevision(key), "<", revision+1)
			ops = append(ops, clientv3.OpTxn([]clientv3.Cmp{isUnchanged}, []clientv3.Op{clientv3.OpDelete(key)}, nil))
		}

		response, err := r.Etcd.Txn(ctx).Then(ops...).Commit()
		if err != nil {
			return deleted, fmt.Errorf("forget departed agents: %w", err)
		}
		for n, result := range response.Responses {
			if result.GetResponseTxn().Succeeded {
				deleted = append(deleted, batch[n])
			}
		}
	}

	if len(deleted) < len(hosts) {
		return deleted, errors.New("forget departed agents: a record has changed in the meantime")
	}
	return deleted, nil
}
