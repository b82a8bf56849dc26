package election

import (
	"context"
	"fmt"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/core/ctxtime"
)

// Observe keeps the result of Current up to date until ctx is done. While etcd is unreachable, Current keeps returning
// the last known leader. Forwarding requests to that server is still useful, because it may serve reads from its last
// state or know which server has replaced it.
func (e *Election) Observe(ctx context.Context) {
	for ctx.Err() == nil {
		readCtx, stop := context.WithTimeout(ctx, e.ttl)
		resp, err := e.get(readCtx, e.dir, clientv3.WithFirstCreate()...)
		stop()
		if err != nil {
			ctxtime.Sleep(ctx, retryDelay)
			continue
		}

		if len(resp.Kvs) > 0 {
			e.setLeader(string(resp.Kvs[0].Value), e.parseScheme(resp.Kvs[0].Key), true)
		} else {
			e.setLeader("", "", false)
		}

		// A watch reports no error while the client is cut off from etcd. Restart the watch periodically to check
		// that etcd is still reachable.
		watchCtx, cancel := context.WithTimeout(ctx, e.ttl/2)
		err = e.awaitChange(watchCtx, e.dir, resp.Header.Revision+1, clientv3.WithPrefix())
		hasFailed := err != nil && watchCtx.Err() == nil
		cancel()
		if hasFailed {
			ctxtime.Sleep(ctx, retryDelay)
		}
	}
}

// Current returns the identity of the most recently observed leader.
func (e *Election) Current() (identity string, known bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.identity, e.known
}

// SchemeOf returns the scheme of the most recently observed leader. It returns "" if the leader has another identity or has stated
// no scheme.
func (e *Election) SchemeOf(identity string) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	if identity != e.identity {
		return ""
	}
	return e.leaderScheme
}

// Candidates returns the identities of the leader and of all standbys, in order of succession.
func (e *Election) Candidates(ctx context.Context) ([]string, error) {
	resp, err := e.get(ctx, e.dir, clientv3.WithPrefix(),
		clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
	if err != nil {
		return nil, fmt.Errorf("list candidates: %w", err)
	}

	out := make([]string, len(resp.Kvs))
	for i, kv := range resp.Kvs {
		out[i] = string(kv.Value)
	}
	return out, nil
}

// Candidacies returns the candidacy of the leader and of each standby by identity, for PeerCheck.Probe.
func (e *Election) Candidacies(ctx context.Context) (map[string]string, error) {
	resp, err := e.get(ctx, e.dir, clientv3.WithPrefix())
	if err != nil {
		return nil, fmt.Errorf("list candidates: %w", err)
	}

	candidacies := make(map[string]string)
	for _, kv := range resp.Kvs {
		candidacies[string(kv.Value)] = strings.TrimPrefix(string(kv.Key), e.dir)
	}
	return candidacies, nil
}

// LastKnownCandidates is like Candidates, but it also works without a quorum. The result may be outdated and is not
// sorted.
func (e *Election) LastKnownCandidates(ctx context.Context) ([]string, error) {
	// A stale revision would look like a rollback of etcd, so this read bypasses the watermark.
	resp, err := e.client.Get(WithoutQuorum(ctx), e.dir, clientv3.WithPrefix(), clientv3.WithSerializable())
	if err != nil {
		return nil, fmt.Errorf("list candidates: %w", err)
	}

	var identities []string
	for _, kv := range resp.Kvs {
		identities = append(identities, string(kv.Value))
	}
	return identities, nil
}

// ReportsDir returns the directory in etcd that holds each server's report about itself, under the server's identity.
func ReportsDir(prefix string) string { return strings.TrimSuffix(prefix, "/") + "/servers/" }

// AwaitEmpty waits until there are no candidates. The keys of killed processes disappear when their leases expire.
func (e *Election) AwaitEmpty(ctx context.Context) error {
	for {
		resp, err := e.get(ctx, e.dir, clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err != nil || resp.Count == 0 {
			return err
		}

		err = e.awaitChange(ctx, e.dir, resp.Header.Revision+1, clientv3.WithPrefix())
		if err != nil && ctx.Err() != nil {
			return err
		}
	}
}

// Changed returns a channel that is closed the next time that the result of Current changes.
func (e *Election) Changed() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.changed
}

func (e *Election) setLeader(identity, scheme string, known bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.leaderScheme = scheme
	if e.identity == identity && e.known == known {
		return
	}

	e.identity, e.known = identity, known
	close(e.changed)
	e.changed = make(chan struct{})
}
