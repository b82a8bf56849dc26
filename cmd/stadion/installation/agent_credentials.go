package installation

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/marathonapi/auth"
)

// agentUserPrefix begins the name with which an agent logs in. The escaped host follows.
const agentUserPrefix = "stadion-agent/"

var errSuperseded = errors.New(`another machine has joined under this name; add this one again with "stadion setup --join"`)

// agentCredential identifies one join of an agent. It is signed instead of stored, so it still works after the cluster has
// forgotten the agent, or has been recovered from a backup that predates the join.
type agentCredential struct {
	host   string
	serial int64 // see agentRecord.Serial
}

func sign(key []byte, message string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(message))
	return mac.Sum(nil)
}

// encode returns the credential in the form USER:PASSWORD.
func (a agentCredential) encode(key []byte) string {
	claim := fmt.Sprintf("%s%s:%d", agentUserPrefix, url.QueryEscape(a.host), a.serial)
	return fmt.Sprintf("%s.%x", claim, sign(key, claim))
}

// verifyAgentCredential is the inverse of encode. It returns errUnknownMachine unless the key has signed the credential.
func verifyAgentCredential(key []byte, encoded string) (agentCredential, error) {
	user, password, _ := strings.Cut(encoded, ":")
	serial, _, _ := strings.Cut(password, ".")

	// A part that cannot be parsed fails the comparison.
	var a agentCredential
	a.host, _ = url.QueryUnescape(strings.TrimPrefix(user, agentUserPrefix))
	a.serial, _ = strconv.ParseInt(serial, 10, 64)
	if len(key) == 0 || !hmac.Equal([]byte(a.encode(key)), []byte(encoded)) {
		return agentCredential{}, errUnknownMachine
	}
	return a, nil
}

// agentRecord revokes the earlier credentials for one host. The zero value revokes none.
type agentRecord struct {
	// Serial is the Unix time in milliseconds of the latest join or removal. It increases even if the clock goes back.
	Serial int64 `json:"serial"`
	// RemovedAt is the Serial of the latest removal. A record that has one is never deleted.
	RemovedAt int64 `json:"removedAt,omitempty"`
}

func decodeAgentRecord(value []byte) (r agentRecord) {
	_ = json.Unmarshal(value, &r) // A missing record is the zero value.
	return r
}

func (r agentRecord) next() agentRecord {
	r.Serial = max(r.Serial+1, time.Now().UnixMilli())
	return r
}

func (r agentRecord) age() time.Duration { return time.Since(time.UnixMilli(r.Serial)).Abs() }

// isRemoved reports whether no machine has joined since the latest removal.
func (r agentRecord) isRemoved() bool { return r.RemovedAt != 0 && r.RemovedAt == r.Serial }

// check returns an error if the record revokes a credential.
func (r agentRecord) check(a agentCredential) error {
	switch {
	case a.serial < r.RemovedAt:
		return errRemoved
	case a.serial < r.Serial:
		return errSuperseded
	}
	return nil
}

// Agents is a server's copy of the key and the records with which it authenticates agents. It implements auth.Authenticator.
// The zero value rejects all agents.
type Agents struct {
	mu     sync.RWMutex
	key    []byte
	byHost map[string]agentRecord
}

// Follow keeps the copy current until ctx is canceled. During an outage of etcd, the last copy stays in effect.
func (a *Agents) Follow(ctx context.Context, etcd *clientv3.Client) {
	for {
		a.watch(ctx, etcd)

		select {
		case <-ctx.Done():
			return
		case <-time.After(syncInterval):
		}
	}
}

// watch loads the copy and applies changes until etcd fails.
func (a *Agents) watch(ctx context.Context, etcd *clientv3.Client) {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()

	all, err := etcd.Get(ctx, agentsPrefix, clientv3.WithPrefix())
	if err != nil {
		return
	}

	a.mu.Lock()
	a.byHost = map[string]agentRecord{}
	for _, kv := range all.Kvs {
		a.apply(string(kv.Key), kv.Value)
	}
	a.mu.Unlock()

	for changes := range etcd.Watch(ctx, agentsPrefix, clientv3.WithPrefix(), clientv3.WithRev(all.Header.Revision+1)) {
		a.mu.Lock()
		for _, event := range changes.Events {
			a.apply(string(event.Kv.Key), event.Kv.Value)
		}
		a.mu.Unlock()
	}
}

// apply copies the value of a key, which is empty after a deletion. The caller must hold a.mu.
func (a *Agents) apply(key string, value []byte) {
	host, isRecord := strings.CutPrefix(key, agentRecordsPrefix)
	switch {
	case key == agentSigningKey:
		a.key = value
	case isRecord && len(value) == 0:
		delete(a.byHost, host)
	case isRecord:
		a.byHost[host] = decodeAgentRecord(value)
	}
}

func (a *Agents) record(host string) agentRecord {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return a.byHost[host]
}

// Authenticate returns the identity of the agent that has sent a request.
func (a *Agents) Authenticate(r *http.Request) (auth.Identity, error) {
	user, password, _ := r.BasicAuth()
	if !strings.HasPrefix(user, agentUserPrefix) {
		return auth.Identity{}, auth.ErrNoCredentials
	}

	a.mu.RLock()
	key := a.key
	a.mu.RUnlock()

	credential, err := verifyAgentCredential(key, user+":"+password)
	if err != nil {
		return auth.Identity{Name: user}, err
	}
	if err := a.record(credential.host).check(credential); err != nil {
		return auth.Identity{Name: user}, err
	}

	isValid := func() bool { return a.record(credential.host).check(credential) == nil }
	return auth.Identity{Name: credential.host, Method: auth.MethodAgent, IsValid: isValid}, nil
}

// Challenges returns nothing, because agents always send their credentials.
func (*Agents) Challenges() []string { return nil }

// IsRemoved reports whether an operator has removed the machine on a host, and no machine has joined under that name since.
func (a *Agents) IsRemoved(host string) bool { return a.record(host).isRemoved() }

// ForgetDeparted deletes the records of the agents for which isRegistered returns false. Their credentials remain valid.
func (a *Agents) ForgetDeparted(ctx context.Context, etcd *clientv3.Client, isRegistered func(host string) bool) error {
	departed := map[string]agentRecord{}
	a.mu.RLock()
	for host, r := range a.byHost {
		if r.RemovedAt == 0 && r.age() > minAgentRecordAge && !isRegistered(host) {
			departed[host] = r
		}
	}
	a.mu.RUnlock()

	for host, r := range departed {
		value, err := json.Marshal(r)
		if err != nil {
			return err
		}

		// The machine may have been removed in the meantime.
		key := agentRecordsPrefix + host
		isUnchanged := clientv3.Compare(clientv3.Value(key), "=", string(value))
		if _, err := etcd.Txn(ctx).If(isUnchanged).Then(clientv3.OpDelete(key)).Commit(); err != nil {
			return fmt.Errorf("forget the agent %s: %w", host, err)
		}
	}
	return nil
}
