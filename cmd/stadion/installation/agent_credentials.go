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

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/marathonapi/auth"
)

// agentUserPrefix begins the name with which an agent logs in. The escaped host follows.
const agentUserPrefix = "stadion-agent/"

var (
	errSuperseded = errors.New(`another machine has joined under this name; add this one again with "stadion setup --join"`)
	errRevoked    = errors.New(`the credentials of this agent were revoked while Mesos did not list it; ` +
		`add it again with "stadion setup --join"`)
)

// agentCredential identifies one join of an agent. It is signed instead of stored, so it still works after the cluster has been
// recovered from a backup that predates the join.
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

// agentEpoch holds the facts that concern the credentials of all agents.
type agentEpoch struct {
	// Floor is the lowest valid serial for a host without a record. It rises before a record is deleted, so deleting a record
	// revokes all credentials for its host.
	Floor int64 `json:"floor"`
	// Revocations counts the revocations of the token, and Applied those for which a leader has deleted the unused records.
	Revocations int `json:"revocations"`
	Applied     int `json:"applied"`
}

func decodeAgentEpoch(value []byte) (e agentEpoch) {
	_ = json.Unmarshal(value, &e) // A missing key is the zero value.
	return e
}

// missingRecord returns the record that applies to a host without one.
func (e agentEpoch) missingRecord() agentRecord {
	return agentRecord{Serial: e.Floor, UnusedSince: time.Now().UnixMilli(), isMissing: true}
}

// agentRecord describes the latest credentials for one host, and revokes the earlier ones. Times are in Unix milliseconds.
type agentRecord struct {
	// Serial is the time of the latest join or removal. It increases even if the clock goes back.
	Serial int64 `json:"serial"`
	// RemovedAt is the Serial of the latest removal.
	RemovedAt int64 `json:"removedAt,omitempty"`
	// Revocations is agentEpoch.Revocations at the latest join. Only later revocations concern the record.
	Revocations int `json:"revocations,omitempty"`
	// Address is the IP address from which the credentials have reached JoinPort since MovedAt.
	Address string `json:"address,omitempty"`
	MovedAt int64  `json:"movedAt,omitempty"`
	// UnusedSince is 0 if a leader has seen the credentials serve an agent that Mesos has listed ever since.
	UnusedSince int64 `json:"unusedSince,omitempty"`

	isMissing bool // the record is not stored
}

func decodeAgentRecord(value []byte) (r agentRecord) {
	_ = json.Unmarshal(value, &r) // A missing record is the zero value.
	return r
}

// next returns a record that revokes all credentials that the host has received so far.
func (r agentRecord) next(e agentEpoch) agentRecord {
	now := time.Now().UnixMilli()
	return agentRecord{Serial: max(r.Serial+1, e.Floor, now), RemovedAt: r.RemovedAt, UnusedSince: now}
}

// seenAt returns the record with the address of a request. It changes that rarely, so that an agent cannot fill etcd.
func (r agentRecord) seenAt(address string) agentRecord {
	if address != r.Address && ageOf(r.MovedAt) >= minReportInterval {
		r.Address = address
		r.MovedAt = time.Now().UnixMilli()
	}
	return r
}

func (r agentRecord) addresses() []string { return strings.Fields(r.Address) }

func ageOf(unixMs int64) time.Duration { return time.Since(time.UnixMilli(unixMs)).Abs() }

// isRemoved reports whether no machine has joined since the latest removal.
func (r agentRecord) isRemoved() bool { return r.RemovedAt != 0 && r.RemovedAt == r.Serial }

// check returns an error if the record revokes a credential.
func (r agentRecord) check(a agentCredential) error {
	switch {
	case a.serial < r.RemovedAt:
		return errRemoved
	case a.serial < r.Serial && r.isMissing:
		return errRevoked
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
	epoch  agentEpoch
	byHost map[string]agentRecord
}

// Follow keeps the copy current until ctx is canceled. During an outage of etcd, the last copy stays in effect.
func (a *Agents) Follow(ctx context.Context, etcd *clientv3.Client) {
	followPrefix(ctx, etcd, agentsPrefix, func(changes []*mvccpb.KeyValue, isComplete bool) {
		a.mu.Lock()
		defer a.mu.Unlock()

		if isComplete {
			a.byHost = map[string]agentRecord{}
		}
		for _, kv := range changes {
			a.apply(string(kv.Key), kv.Value)
		}
	})
}

// apply copies the value of a key, which is empty after a deletion. The caller must hold a.mu.
func (a *Agents) apply(key string, value []byte) {
	host, isRecord := strings.CutPrefix(key, agentRecordsPrefix)
	switch {
	case key == agentSigningKey:
		a.key = value
	case key == agentEpochKey:
		a.epoch = decodeAgentEpoch(value)
	case isRecord && len(value) == 0:
		delete(a.byHost, host)
	case isRecord:
		a.byHost[host] = decodeAgentRecord(value)
	}
}

func (a *Agents) record(host string) agentRecord {
	a.mu.RLock()
	defer a.mu.RUnlock()

	if r, exists := a.byHost[host]; exists {
		return r
	}
	return a.epoch.missingRecord()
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

	return auth.Identity{
		Name:      credential.host,
		Method:    auth.MethodAgent,
		IsValid:   func() bool { return a.record(credential.host).check(credential) == nil },
		Addresses: func() []string { return a.record(credential.host).addresses() },
	}, nil
}

// Challenges returns nothing, because agents always send their credentials.
func (*Agents) Challenges() []string { return nil }

// IsRemoved reports whether an operator has removed the machine on a host, and no machine has joined under that name since.
func (a *Agents) IsRemoved(host string) bool { return a.record(host).isRemoved() }
