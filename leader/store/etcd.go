package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// New returns a Store that one leadership term uses to access etcd. The caller remains responsible for closing the
// client.
func New(c *clientv3.Client, fence Fence, o Options) *Store {
	o = o.withDefaults()
	opsPerLevel := o.MaxTxnOps
	o.MaxTxnOps = NestedOps(opsPerLevel)
	return newStore(&etcdBackend{c, o.Timeout, opsPerLevel}, fence, o)
}

// NestedOps returns the number of operations that fit into one transaction for the given value of etcd's --max-txn-ops.
// etcd applies that limit to the sum of the operation counts along one nesting path. A transaction can therefore hold
// limit/2 nested transactions of limit/2 operations each.
func NestedOps(limit int) int { return max(limit, (limit/2)*(limit-limit/2)) }

// etcdBackend is the production backend.
type etcdBackend struct {
	c           *clientv3.Client
	timeout     time.Duration
	opsPerLevel int // maximum operations on one nesting level of a transaction
}

func (e *etcdBackend) apply(ctx context.Context, g guard, ops []op) (txnResult, error) {
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()

	cmps := []clientv3.Cmp{clientv3.Compare(clientv3.CreateRevision(g.fence.Key), "=", g.fence.Rev)}
	elseOps := []clientv3.Op{clientv3.OpGet(g.fence.Key, clientv3.WithKeysOnly())}
	if g.key != "" {
		elseOps = append(elseOps, clientv3.OpGet(g.key))
		if g.want == "" {
			cmps = append(cmps, clientv3.Compare(clientv3.CreateRevision(g.key), "=", 0))
		} else {
			cmps = append(cmps, clientv3.Compare(clientv3.Value(g.key), "=", g.want))
		}
	}

	thenOps := make([]clientv3.Op, len(ops))
	// This Op is reused for all puts, because each call of OpPut allocates and copies the value.
	put := clientv3.OpPut("", "")
	for i, o := range ops {
		switch o.kind {
		case opPut:
			thenOps[i] = put
			thenOps[i].WithKeyBytes([]byte(o.key))
			thenOps[i].WithValueBytes(o.value)
		case opDelete:
			thenOps[i] = clientv3.OpDelete(o.key)
		case opDeletePrefix:
			thenOps[i] = clientv3.OpDelete(o.key, clientv3.WithPrefix())
		}
	}

	resp, err := e.c.Txn(ctx).If(cmps...).Then(nestOps(thenOps, e.opsPerLevel)...).Else(elseOps...).Commit()
	if err != nil {
		return txnResult{}, translateError(err)
	}
	res := txnResult{ok: resp.Succeeded, rev: resp.Header.Revision}
	if res.ok {
		return res, nil
	}

	leader := resp.Responses[0].GetResponseRange().Kvs
	res.fenced = len(leader) == 0 || leader[0].CreateRevision != g.fence.Rev
	if len(resp.Responses) > 1 {
		if kvs := resp.Responses[1].GetResponseRange().Kvs; len(kvs) > 0 {
			res.found = string(kvs[0].Value)
		}
	}
	return res, nil
}

// nestOps groups the operations into nested transactions if there are too many for one level.
func nestOps(ops []clientv3.Op, opsPerLevel int) []clientv3.Op {
	if len(ops) <= opsPerLevel {
		return ops
	}

	inner := opsPerLevel - opsPerLevel/2
	out := make([]clientv3.Op, 0, len(ops)/inner+1)
	for part := range slices.Chunk(ops, inner) {
		out = append(out, clientv3.OpTxn(nil, part, nil))
	}
	return out
}

func (e *etcdBackend) scan(ctx context.Context, from, end string, rev int64, limit int) (page, error) {
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()

	resp, err := e.c.Get(ctx, from, clientv3.WithRange(end), clientv3.WithRev(rev), clientv3.WithLimit(int64(limit)))
	if err != nil {
		return page{}, translateError(err)
	}

	p := page{pairs: make([]keyValue, len(resp.Kvs)), more: resp.More, rev: resp.Header.Revision}
	if rev != 0 {
		p.rev = rev
	}
	for i, kv := range resp.Kvs {
		p.pairs[i] = keyValue{string(kv.Key), kv.Value}
	}
	return p, nil
}

func (e *etcdBackend) compact(ctx context.Context, rev int64) error {
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()
	if _, err := e.c.Compact(ctx, rev); err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return translateError(err)
	}
	return nil
}

// translateError maps an error of the etcd client to an error of the store. Unrecognized errors become ErrUnavailable,
// because their outcome is unknown.
func translateError(err error) error {
	switch {
	case errors.Is(err, rpctypes.ErrNoSpace):
		return ErrNoSpace
	case errors.Is(err, rpctypes.ErrTooManyOps), errors.Is(err, rpctypes.ErrRequestTooLarge):
		return fmt.Errorf("%w: %w", errRequestTooLarge, err)
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
}
