package election

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"stadion/core/ctxtime"
)

// Defaults and timeouts of an election.
const (
	DefaultPrefix  = "/marathon"
	DefaultTTL     = 10 * time.Second
	requestTimeout = 5 * time.Second // for one request to etcd
	// resumeTimeout is the timeout for checking whether a lease that has expired by the local clock is still alive in
	// etcd.
	resumeTimeout   = time.Second
	retryDelay      = 500 * time.Millisecond // delay after an error
	renewalsPerTTL  = 5                      // see renewPeriodically
	duplicateMargin = 2 * time.Second        // time that etcd may take to delete an expired lease's keys
)

// RecoveryIdentity is the identity with which "stadion recover" leads while it replaces the state.
const RecoveryIdentity = "recovery"

// ErrDuplicate is returned by Campaign when another candidate uses the same identity.
var ErrDuplicate = errors.New("another candidate has the same identity")

// Options configures an election. Zero values select the defaults.
type Options struct {
	Prefix string        // root of all keys, as in leader/store
	TTL    time.Duration // TTL of the lease, in whole seconds; etcd enforces a minimum of about 2 s
	// Probe checks whether the process that holds a candidacy is still running. The identity argument is the address of
	// that process, and the candidacy argument is the last segment of its key. PeerCheck.Probe is the usual
	// implementation.
	//
	// Probing lets a candidate take over from a crashed process without waiting for the lease to expire. If Probe is
	// nil, candidates always wait for the lease.
	Probe func(ctx context.Context, identity, candidacy string) error
	// ListenID identifies the socket on which this process listens. No two processes can use that socket at once. Any
	// other candidate with the same identity and ListenID must therefore have crashed, and its key is deleted
	// immediately. Leave ListenID empty if the socket cannot be identified.
	ListenID string
	// Scheme is the scheme of the address in this process's identity: http or https. Observers read it with SchemeOf.
	Scheme string
	// Exclusive makes this process win at once, by deleting the keys of all other candidates. It is for a recovery, and for an
	// embedded etcd, whose existing candidates must have crashed.
	Exclusive bool
}

// Election is the leader election below one key prefix.
type Election struct {
	client *clientv3.Client
	dir    string
	ttl    time.Duration

	probe     func(context.Context, string, string) error
	listenID  string
	scheme    string
	exclusive bool
	watermark watermark

	candidacy atomic.Value // string: the last segment of the key that this process holds or is about to write

	mu           sync.Mutex
	identity     string
	known        bool
	leaderScheme string        // empty if the leader has stated none
	changed      chan struct{} // closed when identity or known changes
}

// New returns an Election. Call Campaign to join it.
func New(c *clientv3.Client, o Options) *Election {
	if o.Prefix == "" {
		o.Prefix = DefaultPrefix
	}
	if o.TTL == 0 {
		o.TTL = DefaultTTL
	}

	return &Election{
		client:    c,
		dir:       strings.TrimSuffix(o.Prefix, "/") + "/v1/leader/",
		ttl:       max(o.TTL.Round(time.Second), time.Second),
		probe:     o.Probe,
		listenID:  o.ListenID,
		scheme:    o.Scheme,
		exclusive: o.Exclusive,
		watermark: watermark{rolledBack: make(chan struct{})},
		changed:   make(chan struct{}),
	}
}

// Term is one period of leadership of this process.
type Term struct {
	// Key is the leader key. A write succeeds only if this key still exists with the create revision Rev.
	Key      string
	Rev      int64 // create revision of Key; also the number of the term
	Identity string
	Cluster  uint64 // ID of the etcd cluster in which the term was won

	election *Election
	session  atomic.Pointer[concurrency.Session]
	expired  chan struct{}
	lost     chan struct{}
	stop     context.CancelFunc
}

// Expired returns a channel that is closed when the lease has expired according to the local clock. It is closed no
// later than the Lost channel. From then on, another server may be the leader, so this server must not make decisions.
// This server cannot find out whether it has been replaced until etcd is reachable again.
func (t *Term) Expired() <-chan struct{} { return t.expired }

// Lost returns a channel that is closed when the term has definitely ended: the key was deleted, the leader resigned,
// or etcd responds again after the lease has expired.
func (t *Term) Lost() <-chan struct{} { return t.lost }

// Campaign blocks until this process is the leader. The identity is the host:port at which clients and standbys reach
// this process. Campaign retries after etcd errors until ctx is done, but returns ErrDuplicate and ErrRolledBack
// immediately.
func (e *Election) Campaign(ctx context.Context, identity string) (*Term, error) {
	duplicateDeadline := time.Now().Add(e.ttl + duplicateMargin)
	for {
		t, err := e.campaign(ctx, identity, duplicateDeadline)
		if err == nil {
			return t, nil
		}
		if errors.Is(err, ErrDuplicate) || errors.Is(err, ErrRolledBack) {
			return nil, fmt.Errorf("campaign as %s: %w", identity, err)
		}

		if !ctxtime.Sleep(ctx, retryDelay) {
			return nil, fmt.Errorf("campaign as %s: %w", identity, errors.Join(ctx.Err(), err))
		}
	}
}

func (e *Election) campaign(ctx context.Context, identity string, duplicateDeadline time.Time) (*Term, error) {
	if !e.exclusive {
		if err := e.awaitNoDuplicate(ctx, identity, duplicateDeadline); err != nil {
			return nil, err
		}
	}

	session, err := e.newSession(ctx)
	if err != nil {
		return nil, err
	}
	candidacy := fmt.Sprintf("%x%s%s", session.Lease(), e.schemeSuffix(), e.listenSuffix())
	t := &Term{
		Key:      e.dir + candidacy,
		Identity: identity,
		election: e,
		expired:  make(chan struct{}),
		lost:     make(chan struct{}),
	}
	t.session.Store(session)

	// Record the candidacy before writing the key. Otherwise, a peer could see the key and probe this process, which
	// would deny holding the candidacy.
	e.candidacy.Store(candidacy)

	waitCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // stop waiting if the lease, and with it the key, is lost
		select {
		case <-session.Done():
			cancel()
		case <-e.watermark.rolledBack:
			cancel()
		case <-waitCtx.Done():
		}
	}()

	if err := t.win(waitCtx); err != nil {
		t.revoke(context.WithoutCancel(ctx))
		if rollbackErr := e.RolledBack(); rollbackErr != nil {
			return nil, rollbackErr
		}
		return nil, err
	}

	termCtx, stop := context.WithCancel(e.client.Ctx())
	t.stop = stop
	go t.monitor(termCtx)
	go t.renewPeriodically(termCtx)
	return t, nil
}

// win joins the line of candidates and waits until this candidate is the first.
func (t *Term) win(ctx context.Context) error {
	if err := t.putCandidateKey(ctx); err != nil {
		return err
	}
	if t.election.exclusive {
		if err := t.removeOtherCandidates(ctx); err != nil {
			return err
		}
	}
	if err := t.awaitTurn(ctx); err != nil {
		return err
	}

	// After an etcd outage, this candidate's lease may also be about to expire, so renew it before the term begins.
	_, err := t.Extend(ctx)
	return err
}

// holdsKey reports whether a read of t.Key has found the key that this candidate created.
func (t *Term) holdsKey(own *clientv3.GetResponse) bool {
	return len(own.Kvs) > 0 && own.Kvs[0].CreateRevision == t.Rev
}

// newSession grants a lease and keeps it alive. The lease is tied to the lifetime of the etcd client and not to ctx,
// because a term continues after Campaign has returned.
func (e *Election) newSession(ctx context.Context) (*concurrency.Session, error) {
	req, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	lease, err := e.client.Grant(req, int64(e.ttl/time.Second))
	if err != nil {
		return nil, fmt.Errorf("grant a lease of %v: %w", e.ttl, err)
	}
	return e.keepAlive(lease.ID)
}

// keepAlive returns a session that keeps an existing lease alive.
func (e *Election) keepAlive(lease clientv3.LeaseID) (*concurrency.Session, error) {
	s, err := concurrency.NewSession(e.client, concurrency.WithLease(lease), concurrency.WithTTL(int(e.ttl/time.Second)))
	if err != nil {
		return nil, fmt.Errorf("keep the lease alive: %w", err)
	}
	return s, nil
}

// putCandidateKey writes the candidate's key.
func (t *Term) putCandidateKey(ctx context.Context) error {
	req, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	isAbsent := clientv3.Compare(clientv3.CreateRevision(t.Key), "=", 0)
	put := clientv3.OpPut(t.Key, t.Identity, clientv3.WithLease(t.session.Load().Lease()))
	resp, err := t.election.client.Txn(req).If(isAbsent).Then(put).Commit()
	if err != nil {
		return fmt.Errorf("write candidate key: %w", err)
	}
	if !resp.Succeeded {
		return fmt.Errorf("candidate key %s already exists", t.Key)
	}

	t.Rev = resp.Header.Revision
	t.Cluster = resp.Header.ClusterId
	return nil
}

// awaitTurn waits until no older candidate is left, and then verifies that this candidate's key still exists.
func (t *Term) awaitTurn(ctx context.Context) error {
	for {
		previous, err := t.election.get(ctx, t.election.dir,
			append(clientv3.WithLastCreate(), clientv3.WithMaxCreateRev(t.Rev-1))...)
		if err != nil {
			return fmt.Errorf("read earlier candidates: %w", err)
		}
		if len(previous.Kvs) == 0 {
			own, err := t.election.get(ctx, t.Key)
			if err != nil {
				return fmt.Errorf("read own candidate key: %w", err)
			}
			if !t.holdsKey(own) {
				return errors.New("the lease expired while waiting for leadership")
			}
			return nil
		}

		waitCtx, stop := context.WithCancel(ctx)
		if t.election.probe != nil {
			go t.election.removePredecessorWhenDead(waitCtx, previous.Kvs[0])
		}
		err = t.election.awaitChange(ctx, string(previous.Kvs[0].Key), previous.Header.Revision+1)
		stop()
		if err != nil {
			return fmt.Errorf("wait for the preceding candidate: %w", err)
		}
	}
}

// monitor watches the term. It closes t.expired when the lease or the key is gone, and closes t.lost when etcd has
// confirmed the loss. Expiry is detected with the local clock, so that a hanging request cannot delay it.
func (t *Term) monitor(ctx context.Context) {
	defer close(t.lost)
	expire := sync.OnceFunc(func() { close(t.expired) })
	defer expire()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		t.awaitRemoval(ctx)
	}()

	for {
		select {
		case <-gone:
		case <-t.session.Load().Done():
			if t.resume(ctx) {
				continue
			}
			expire()
			t.awaitResponse(ctx, gone)
		case <-t.election.watermark.rolledBack:
		case <-ctx.Done():
		}
		return
	}
}

// renew extends the lease once, through an etcd member that has a Raft leader.
func (t *Term) renew(ctx context.Context) (resp *clientv3.LeaseKeepAliveResponse, err error) {
	err = retryOnNoLeader(ctx, func() (err error) {
		resp, err = t.election.client.KeepAliveOnce(ctx, t.session.Load().Lease())
		// If a member without a Raft leader closes the stream before the request has been sent, gRPC returns io.EOF
		// instead of the member's error.
		if errors.Is(err, io.EOF) {
			return rpctypes.ErrNoLeader
		}
		return err
	})
	return resp, err
}

// renewPeriodically extends the lease through each etcd member in turn until the term expires. The session also renews
// the lease, but that alone is not enough, because it uses a single stream to one member. A member that is cut off from
// its peers closes the stream only after four or five election timeouts, and the lease may expire before then.
func (t *Term) renewPeriodically(ctx context.Context) {
	interval := t.election.ttl / renewalsPerTTL
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-t.expired:
			return
		}

		req, cancel := context.WithTimeout(ctx, interval)
		_, _ = t.renew(req) // Ignore the error, because the monitor goroutine detects an expired lease.
		cancel()
	}
}

// resume continues the term if its lease has expired by the local clock but is still alive in etcd. It reports whether
// the term continues. A live lease can appear expired after the process has stalled, because the process has not yet
// read the responses that extended the lease.
//
// Writes made during this check are safe, because etcd rejects them if the leader key is gone.
func (t *Term) resume(ctx context.Context) bool {
	req, cancel := context.WithTimeout(ctx, resumeTimeout)
	defer cancel()
	lease := t.session.Load().Lease()
	if resp, err := t.renew(req); err != nil || resp.TTL <= 0 {
		return false
	}

	s, err := t.election.keepAlive(lease)
	if err != nil {
		return false
	}
	t.session.Store(s)
	return true
}

// awaitResponse blocks until etcd responds to a read, the gone channel is closed, an etcd rollback is detected, or ctx
// is done.
func (t *Term) awaitResponse(ctx context.Context, gone <-chan struct{}) {
	for {
		if _, err := t.election.get(ctx, t.Key); err == nil {
			return
		}
		select {
		case <-time.After(retryDelay):
		case <-gone:
			return
		case <-t.election.watermark.rolledBack:
			return
		case <-ctx.Done():
			return
		}
	}
}

// awaitRemoval blocks until the term's key has been deleted or ctx is done.
func (t *Term) awaitRemoval(ctx context.Context) {
	for ctx.Err() == nil {
		own, err := t.election.get(ctx, t.Key)
		if err != nil {
			ctxtime.Sleep(ctx, retryDelay)
			continue
		}
		if !t.holdsKey(own) {
			return
		}

		if err := t.election.awaitChange(ctx, t.Key, own.Header.Revision+1); err != nil {
			ctxtime.Sleep(ctx, retryDelay)
		}
	}
}

// Confirm checks with a linearizable read that the term is still current. A nil result guarantees that no other server
// was the leader when Confirm was called.
func (t *Term) Confirm(ctx context.Context) error {
	own, err := t.election.get(ctx, t.Key)
	if err != nil {
		return fmt.Errorf("confirm leadership: %w", err)
	}
	if !t.holdsKey(own) {
		return errors.New("confirm leadership: the leader key no longer exists")
	}
	return nil
}

// Extend renews the lease and returns the local time until which no other server can become the leader.
func (t *Term) Extend(ctx context.Context) (until time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	began := time.Now()
	resp, err := t.renew(ctx)
	if err != nil {
		return time.Time{}, fmt.Errorf("renew the leader lease: %w", err)
	}
	return began.Add(time.Duration(resp.TTL) * time.Second), nil
}

// Resign ends the term immediately, so that the next candidate does not have to wait for the lease to expire.
func (t *Term) Resign(ctx context.Context) error {
	req, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	held := clientv3.Compare(clientv3.CreateRevision(t.Key), "=", t.Rev)
	_, err := t.election.client.Txn(req).If(held).Then(clientv3.OpDelete(t.Key)).Commit()

	t.stop()
	<-t.lost
	t.revoke(ctx)
	if err != nil {
		return fmt.Errorf("resign: %w", err)
	}
	return nil
}

// revoke tries to revoke the lease. It ignores errors, because the lease then expires by itself.
func (t *Term) revoke(ctx context.Context) {
	t.session.Load().Orphan()
	req, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, _ = t.election.client.Revoke(req, t.session.Load().Lease())
}

// Standbys returns the identities of the candidates other than the leader, in order of succession. It returns nil if
// etcd does not respond within a second.
func (e *Election) Standbys(ctx context.Context) (identities []string) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()

	all, err := e.Candidates(ctx)
	if err != nil || len(all) <= 1 {
		return nil
	}
	return all[1:]
}

// listenSuffix returns the suffix that adds the listen ID to a candidate's key, or "" if there is no listen ID. The
// listen ID is stored in the key and not in the value, because the whole value is the candidate's identity, which
// observers use as its address.
func (e *Election) listenSuffix() string {
	if e.listenID == "" {
		return ""
	}
	return "." + e.listenID
}

// schemeSuffix returns the part of a candidate's key that states its scheme, or "" if there is no scheme. Like the listen ID,
// the scheme cannot be a part of the value.
func (e *Election) schemeSuffix() string {
	if e.scheme == "" {
		return ""
	}
	return "-" + e.scheme
}

// parseScheme returns the scheme that a candidate's key states, or "".
func (e *Election) parseScheme(key []byte) string {
	leaseAndScheme, _, _ := strings.Cut(strings.TrimPrefix(string(key), e.dir), ".")
	_, scheme, _ := strings.Cut(leaseAndScheme, "-")
	return scheme
}

// awaitNoDuplicate waits until no other candidate has the same identity. It returns ErrDuplicate if such a candidate
// still exists at the deadline.
//
// If the duplicate also has the same listen ID, its key is deleted immediately. Its process must have exited, because
// this process now listens on the same address.
func (e *Election) awaitNoDuplicate(ctx context.Context, identity string, deadline time.Time) error {
	for {
		all, err := e.get(ctx, e.dir, clientv3.WithPrefix())
		if err != nil {
			return fmt.Errorf("list candidates: %w", err)
		}

		duplicate := ""
		suffix := e.listenSuffix()
		for _, kv := range all.Kvs {
			if string(kv.Value) != identity {
				continue
			}

			hasSameSocket := suffix != "" && strings.HasSuffix(string(kv.Key), suffix)
			if !hasSameSocket {
				duplicate = string(kv.Key)
				continue
			}
			if err := e.removeCandidate(ctx, kv); err != nil {
				return fmt.Errorf("delete this server's previous candidate key: %w", err)
			}
		}

		if duplicate == "" {
			return nil
		}
		if !time.Now().Before(deadline) {
			return ErrDuplicate
		}

		watchCtx, cancel := context.WithDeadline(ctx, deadline)
		err = e.awaitChange(watchCtx, duplicate, all.Header.Revision+1)
		cancel()
		if err != nil && ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// removeCandidate deletes a candidate's key unless the key has been recreated since it was read.
func (e *Election) removeCandidate(ctx context.Context, kv *mvccpb.KeyValue) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	isUnchanged := clientv3.Compare(clientv3.CreateRevision(string(kv.Key)), "=", kv.CreateRevision)
	_, err := e.client.Txn(ctx).If(isUnchanged).Then(clientv3.OpDelete(string(kv.Key))).Commit()
	return err
}

// removeOtherCandidates deletes all keys except that of this candidate, which must exist already. A deposed candidate that
// campaigns again therefore comes after this one.
func (t *Term) removeOtherCandidates(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	dir := t.election.dir
	before := clientv3.OpDelete(dir, clientv3.WithRange(t.Key))
	after := clientv3.OpDelete(t.Key+"\x00", clientv3.WithRange(clientv3.GetPrefixRangeEnd(dir)))
	if _, err := t.election.client.Txn(ctx).Then(before, after).Commit(); err != nil {
		return fmt.Errorf("remove the other candidates: %w", err)
	}
	return nil
}

func (e *Election) get(ctx context.Context, key string, opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	minRevision := e.watermark.current()
	resp, err := e.client.Get(ctx, key, opts...)
	if err != nil {
		return resp, err
	}
	return resp, e.watermark.observe(resp.Header, minRevision)
}

// awaitChange watches a key from the given revision. It returns nil when the key may have changed, and an error if the
// watch fails. The caller reads the key again in both cases, so a watch that fails because the revision has been
// compacted does no harm.
//
// If the etcd member has no Raft leader, awaitChange also returns nil. The caller's next read and watch then go to
// other members.
func (e *Election) awaitChange(ctx context.Context, key string, rev int64, opts ...clientv3.OpOption) error {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()

	for resp := range e.client.Watch(ctx, key, append(opts, clientv3.WithRev(rev))...) {
		err := resp.Err()
		if isNoLeader(err) {
			ctxtime.Sleep(ctx, noLeaderRetryDelay)
			return ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("watch %s: %w", key, err)
		}
		if len(resp.Events) > 0 {
			return nil
		}
	}

	if err := ctx.Err(); err != nil {
		return err
	}
	return fmt.Errorf("watch %s: closed unexpectedly", key)
}
