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
	// minAgentRecordAge is the time for which the record of a join is kept, even if the agent's gateway never reports.
	minAgentRecordAge = 10 * time.Minute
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

// RevokeAgentToken replaces the token for agents. The agents that have joined keep their credentials. Repeating a revocation
// after a recovery yields the same successor, so launch templates need no second change.
func (c *Cluster) RevokeAgentToken(ctx context.Context, t Token) error {
	if err := c.checkAgentToken(ctx, t.Secret); err != nil {
		return err
	}
	return c.update(ctx, agentTokenKey, func([]byte) ([]byte, error) { return []byte(digest([]byte(t.Secret))), nil })
}

// authenticateAgent returns an error unless credentials are those of the agent on a host.
func (c *Cluster) authenticateAgent(ctx context.Context, host, credentials string) error {
	key, err := c.Layout.agentKey()
	if err != nil {
		return err
	}
	credential, err := verifyAgentCredential(key, credentials)
	if err != nil || credential.host != host {
		return errUnknownMachine
	}

	stored, _, err := c.read(ctx, agentRecordsPrefix+host)
	if err != nil {
		return err
	}
	return decodeAgentRecord(stored).check(credential)
}

// describeToAgent is like describe for an agent, which learns nothing about the settings.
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
	return JoinResponse{Directory: d, CA: ca, AwaitsTakeover: awaitsTakeover}, err
}

// admitAgent is like claim for an agent. Its new credentials revoke those of earlier machines with the same name.
func (c *Cluster) admitAgent(ctx context.Context, r JoinRequest) (JoinResponse, error) {
	response, err := c.describeToAgent(ctx, r)
	if err != nil {
		return response, err
	}
	if c.authenticateAgent(ctx, r.Host, r.AgentCredentials) == nil {
		response.AgentCredentials = r.AgentCredentials
		return response, nil
	}

	key, err := c.Layout.agentKey()
	if err != nil {
		return response, err
	}
	serial, err := c.reserveAgentName(ctx, r.Host)
	if err != nil {
		return response, err
	}

	response.AgentCredentials = agentCredential{host: r.Host, serial: serial}.encode(key)
	return response, nil
}

// reserveAgentName records a join and returns its serial. It returns errNameInUse while another machine uses the name.
func (c *Cluster) reserveAgentName(ctx context.Context, host string) (int64, error) {
	records, err := c.Etcd.Get(ctx, agentRecordsPrefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return 0, fmt.Errorf("count the agents: %w", err)
	}
	if records.Count >= maxAgentRecords {
		return 0, fmt.Errorf("the cluster has reached its limit of %d agents; revoke the token if it has been stolen", maxAgentRecords)
	}

	gateway, err := c.agentGateway(ctx, host)
	if err != nil {
		return 0, err
	}
	isReporting := gateway != nil && !gateway.IsOutdated

	var record agentRecord
	err = c.update(ctx, agentRecordsPrefix+host, func(stored []byte) ([]byte, error) {
		holder := decodeAgentRecord(stored)
		isAlive := isReporting || holder.age() < firstReportTimeout
		if isAlive && !holder.isRemoved() {
			return nil, errNameInUse
		}

		record = holder.next()
		return json.Marshal(record)
	})
	return record.Serial, err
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
	return c.update(ctx, agentRecordsPrefix+host, func(stored []byte) ([]byte, error) {
		record := decodeAgentRecord(stored).next()
		if isRemoved {
			record.RemovedAt = record.Serial
		}
		return json.Marshal(record)
	})
}

// isRevocation reports whether a key holds a revocation by an operator. Agents need nothing else from a backup.
func isRevocation(key string, value []byte) bool {
	return key == agentTokenKey || (strings.HasPrefix(key, agentRecordsPrefix) && decodeAgentRecord(value).RemovedAt != 0)
}

// AgentCredentials returns the credentials that this machine has received as an agent, or "" if it has none.
func (l Layout) AgentCredentials() string {
	contents, _ := l.Read(GatewayCredentialsFile) // A join replaces an unreadable file.
	if !strings.HasPrefix(string(contents), agentUserPrefix) {
		return ""
	}
	return strings.TrimSpace(string(contents))
}
