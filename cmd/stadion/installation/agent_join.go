package installation

import (
	"context"
	"crypto/hmac"
	"encoding/base32"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/store"
)

const (
	// agentPrefix begins the secret of the token for agents. The token is derived from the CA's key and agentTokenKey.
	agentPrefix = "AGENT"
	// firstReportTimeout is the time for which a join reserves a name, although the agent's gateway has not reported yet.
	firstReportTimeout = 20 * time.Second
	// maxAgentRecords keeps the holder of the token from filling etcd.
	maxAgentRecords = 2 * state.MaxAgentGateways
)

var (
	errAgentToken      = errors.New("the join token admits only an agent; use --agent without a gateway's flag, or " + NewTokenAdvice)
	errWrongAgentToken = errors.New("the join token is not the cluster's token for agents, or it has been revoked; " + NewTokenAdvice)
	errNameInUse       = errors.New(`a running machine has this name; set another --hostname, or run "stadion setup remove" for it`)
)

// deriveKey returns a secret that only the readers of the CA's key can compute, and that every recovery with that key keeps.
func (l Layout) deriveKey(purpose string) ([]byte, error) {
	caKey, err := l.Read(CAKeyFile)
	if err != nil {
		return nil, err
	}
	return sign([]byte(digest(caKey)), purpose), nil
}

func (l Layout) agentKey() ([]byte, error) { return l.deriveKey("agent credentials") }

// publishAgentKey lets the servers, which cannot read the CA's key, verify the credentials of agents.
func (c *Cluster) publishAgentKey(ctx context.Context) error {
	return c.update(ctx, agentSigningKey, func([]byte) ([]byte, error) { return c.Layout.agentKey() })
}

func (c *Cluster) agentTokenSecret(ctx context.Context) (string, error) {
	predecessor, _, err := c.read(ctx, agentTokenKey)
	if err != nil {
		return "", err
	}
	key, err := c.Layout.deriveKey("agent token " + string(predecessor))
	if err != nil {
		return "", err
	}

	const secretBytes = 20 // a multiple of 5, which needs no padding
	return agentPrefix + base32.StdEncoding.EncodeToString(key[:secretBytes]), nil
}

// AgentToken returns the token with which any number of agents can join until it is revoked. It names all servers, because it
// may outlive some of them.
func (c *Cluster) AgentToken(ctx context.Context) (Token, error) {
	pin, err := c.Layout.Pin()
	if err != nil {
		return Token{}, err
	}
	d, err := c.Directory(ctx)
	if err != nil {
		return Token{}, err
	}

	secret, err := c.agentTokenSecret(ctx)
	return Token{Hosts: d.Hosts, Pin: pin, Secret: secret}, err
}

func (c *Cluster) checkAgentToken(ctx context.Context, secret string) error {
	current, err := c.agentTokenSecret(ctx)
	if err != nil {
		return err
	}
	if !hmac.Equal([]byte(secret), []byte(current)) {
		return errWrongAgentToken
	}
	return nil
}

// updateAgent applies a change to the record of a host, and returns the new record. If the record or the epoch changes concurrently,
// it reads both again and repeats the change.
func (c *Cluster) updateAgent(ctx context.Context, host string,
	change func(agentRecord, agentEpoch) (agentRecord, error)) (agentRecord, error) {
	key := agentRecordsPrefix + host
	for {
		stored, revision, err := c.read(ctx, key)
		if err != nil {
			return agentRecord{}, err
		}
		epoch, epochRevision, err := c.readAgentEpoch(ctx)
		if err != nil {
			return agentRecord{}, err
		}

		current := epoch.missingRecord()
		if revision != 0 {
			current = decodeAgentRecord(stored)
		}
		next, err := change(current, epoch)
		next.isMissing = false
		if err != nil || next == current {
			return next, err
		}

		value, err := json.Marshal(next)
		if err != nil {
			return next, err
		}
		response, err := c.Etcd.Txn(ctx).If(hasRevision(key, revision), hasRevision(agentEpochKey, epochRevision)).
			Then(clientv3.OpPut(key, string(value))).Commit()
		if err != nil {
			return next, fmt.Errorf("store the agent %s: %w", host, err)
		}
		if response.Succeeded {
			return next, nil
		}
	}
}

// authenticateAgent returns an error unless credentials are those of the agent on a host. It records their use, which also tells
// a recovered cluster about the joins since its backup.
func (c *Cluster) authenticateAgent(ctx context.Context, host, credentials string) (agentRecord, error) {
	key, err := c.Layout.agentKey()
	if err != nil {
		return agentRecord{}, err
	}
	credential, err := verifyAgentCredential(key, credentials)
	if err != nil || credential.host != host {
		return agentRecord{}, errUnknownMachine
	}

	return c.updateAgent(ctx, host, func(r agentRecord, _ agentEpoch) (agentRecord, error) {
		if err := r.check(credential); err != nil {
			return r, err
		}

		if credential.serial > r.Serial {
			r = agentRecord{Serial: credential.serial, RemovedAt: r.RemovedAt, UnusedSince: time.Now().UnixMilli()}
		}
		return r.seenAt(peerAddress(ctx)), nil
	})
}

// directoryFor returns the directory for an authenticated agent. After a revert, the directory contains Marathon's password.
// Only an agent whose credentials were in use at the revert receives it, because no leader is left to confirm other agents.
//
// For example, a machine that joins with a leaked token after the revert has an unused record, and gets no password.
func (c *Cluster) directoryFor(ctx context.Context, r agentRecord) (Directory, error) {
	d, err := c.AgentDirectory(ctx)
	if r.UnusedSince != 0 {
		d = d.withoutPassword()
	}
	return d, err
}

// describeToAgent verifies an agent's token and host name, and returns the CA and the addresses of the servers. The response
// contains no settings and no password.
func (c *Cluster) describeToAgent(ctx context.Context, r JoinRequest) (JoinResponse, error) {
	if err := c.checkAgentToken(ctx, r.TokenSecret); err != nil {
		return JoinResponse{}, err
	}
	if !IsValidHost(r.Host) {
		return JoinResponse{}, errors.New("the request needs a valid host")
	}

	d, err := c.AgentDirectory(ctx)
	if err != nil {
		return JoinResponse{}, err
	}
	_, revision, err := c.read(ctx, machinesPrefix+r.Host)
	if err != nil {
		return JoinResponse{}, err
	}
	if revision != 0 || slices.Contains(d.Hosts, r.Host) {
		return JoinResponse{}, fmt.Errorf("%s is a server or a gateway of the cluster; set another --hostname, or remove it", r.Host)
	}

	awaitsTakeover, err := c.AwaitsTakeover(ctx)
	if err != nil {
		return JoinResponse{}, err
	}
	ca, err := c.Layout.Read(CAFile)
	return JoinResponse{Directory: d.withoutPassword(), CA: ca, AwaitsTakeover: awaitsTakeover}, err
}

// admitAgent verifies an agent's token, records its join and returns its credentials. New credentials revoke those of earlier
// machines with the same name.
func (c *Cluster) admitAgent(ctx context.Context, r JoinRequest) (JoinResponse, error) {
	// The epoch is read before the token is checked, so that a concurrent revocation applies to this join.
	epoch, _, err := c.readAgentEpoch(ctx)
	if err != nil {
		return JoinResponse{}, err
	}
	response, err := c.describeToAgent(ctx, r)
	if err != nil {
		return response, err
	}

	record, err := c.recordJoin(ctx, r, epoch.Revocations)
	if err != nil {
		return response, err
	}

	// The leader may have applied a revocation before the record existed.
	if err := c.checkAgentToken(ctx, r.TokenSecret); err != nil {
		return response, err
	}

	key, err := c.Layout.agentKey()
	if err != nil {
		return response, err
	}
	response.AgentCredentials = agentCredential{host: r.Host, serial: record.Serial}.encode(key)
	response.Directory, err = c.directoryFor(ctx, record)
	return response, err
}

// recordJoin returns the record for an agent's join. An agent with valid credentials keeps them.
func (c *Cluster) recordJoin(ctx context.Context, r JoinRequest, revocations int) (agentRecord, error) {
	own, err := c.authenticateAgent(ctx, r.Host, r.AgentCredentials)
	if err != nil {
		return c.reserveAgentName(ctx, r.Host, revocations)
	}

	return c.updateAgent(ctx, r.Host, func(current agentRecord, _ agentEpoch) (agentRecord, error) {
		if current.Serial != own.Serial {
			return current, errNameInUse
		}
		current.Revocations = revocations
		return current, nil
	})
}

// reserveAgentName records the join of a new machine. It returns errNameInUse while another machine uses the name.
func (c *Cluster) reserveAgentName(ctx context.Context, host string, revocations int) (agentRecord, error) {
	records, err := c.Etcd.Get(ctx, agentRecordsPrefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return agentRecord{}, fmt.Errorf("count the agents: %w", err)
	}
	if records.Count >= maxAgentRecords {
		return agentRecord{}, fmt.Errorf("the cluster has reached its limit of %d agents; revoke the token if it has been stolen",
			maxAgentRecords)
	}

	gateway, err := c.agentGateway(ctx, host)
	if err != nil {
		return agentRecord{}, err
	}
	isReporting := gateway != nil && !gateway.IsOutdated

	return c.updateAgent(ctx, host, func(holder agentRecord, e agentEpoch) (agentRecord, error) {
		isStarting := !holder.isMissing && ageOf(holder.Serial) < firstReportTimeout
		if (isReporting || isStarting) && !holder.isRemoved() {
			return holder, errNameInUse
		}

		record := holder.next(e).seenAt(peerAddress(ctx))
		record.Revocations = revocations
		return record, nil
	})
}

// agentGateway returns the scheduler's registration of the agent on a host, or nil if there is none.
func (c *Cluster) agentGateway(ctx context.Context, host string) (*core.AgentGateway, error) {
	settings, err := c.Layout.ServerSettings()
	if err != nil {
		return nil, err
	}
	return store.New(c.Etcd, store.Fence{}, store.Options{Prefix: settings.EtcdPrefix()}).ReadAgentGateway(ctx, host)
}

// hasAgent reports whether the cluster remembers an agent on a host.
func (c *Cluster) hasAgent(ctx context.Context, host string) (bool, error) {
	stored, revision, err := c.read(ctx, agentRecordsPrefix+host)
	if err != nil {
		return false, err
	}
	if revision != 0 {
		return !decodeAgentRecord(stored).isRemoved(), nil
	}

	gateway, err := c.agentGateway(ctx, host)
	return gateway != nil, err
}

// revokeAgent revokes all credentials that agents have received for a host, because it has been removed or has another role.
func (c *Cluster) revokeAgent(ctx context.Context, host string, isRemoved bool) error {
	_, err := c.updateAgent(ctx, host, func(r agentRecord, e agentEpoch) (agentRecord, error) {
		r = r.next(e)
		if isRemoved {
			r.RemovedAt = r.Serial
		}
		return r, nil
	})
	return err
}

// isRevocation reports whether a key decides which token and credentials of agents are valid. A backup needs those keys.
func isRevocation(key string) bool {
	return strings.HasPrefix(key, agentsPrefix) && key != agentSigningKey
}

// AgentCredentials returns the credentials that this machine has received as an agent, or "" if it has none.
func (l Layout) AgentCredentials() string {
	contents, _ := l.Read(GatewayCredentialsFile) // A join replaces an unreadable file.
	if !strings.HasPrefix(string(contents), agentUserPrefix) {
		return ""
	}
	return strings.TrimSpace(string(contents))
}
