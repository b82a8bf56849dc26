package installation

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/core/lazyregexp"
)

const (
	// TokenLifetime is the time after which a join token expires.
	TokenLifetime = time.Hour
	// tokenRetention is the time for which etcd keeps a token, so that an expired token is distinguished from a wrong one.
	tokenRetention = 7 * 24 * time.Hour
	// gatewayPrefix begins the secret of a token that admits only a gateway. The role is part of the secret, so that neither
	// the token's holder nor a writer of etcd can change it.
	gatewayPrefix = "GATEWAY"
)

// NewTokenAdvice explains how to get a join token.
const NewTokenAdvice = `run "stadion setup" in a terminal on a server of the cluster to get a new join command`

var (
	errWrongToken   = errors.New("the cluster does not know this join token; check that it was copied completely, or " + NewTokenAdvice)
	errUsedToken    = errors.New("the join token has already been used for another machine or role; " + NewTokenAdvice)
	errGatewayToken = errors.New("the join token admits only a gateway; add --gateway_only, or " + NewTokenAdvice)
	errExpiredToken = errors.New("the join token has expired; " + NewTokenAdvice)
)

// Token allows one machine to join a cluster, or any number of agents.
type Token struct {
	Hosts  []string // the servers to connect to
	Pin    string   // see Layout.Pin
	Secret string
}

// String returns the token in the form that ParseToken reads.
func (t Token) String() string { return strings.Join(t.Hosts, ",") + "/" + t.Pin + "/" + t.Secret }

var (
	tokenFormat = lazyregexp.New(`^([^/]+)/([0-9a-f]{64})/([A-Z2-7]{26,})$`)
	dnsName     = lazyregexp.New(`^[a-z0-9]([a-z0-9_.-]{0,251}[a-z0-9])?$`)
)

// ParseToken parses a token. The error does not quote it.
func ParseToken(s string) (Token, error) {
	match := tokenFormat.FindStringSubmatch(strings.TrimSpace(s))
	isInvalid := func(host string) bool { return !IsValidHost(host) }
	if match == nil || slices.ContainsFunc(strings.Split(match[1], ","), isInvalid) {
		return Token{}, errors.New("the join token does not have the form HOST/CA-DIGEST/SECRET; check that it was copied completely")
	}
	return Token{Hosts: strings.Split(match[1], ","), Pin: match[2], Secret: match[3]}, nil
}

// IsValidHost reports whether s is an IP address or a DNS name in lower case.
func IsValidHost(s string) bool { return net.ParseIP(s) != nil || dnsName.MatchString(s) }

// tokenRecord is the state of a token in etcd.
type tokenRecord struct {
	ExpiresAt time.Time `json:"expiresAt"`
	Claimant  string    `json:"claimant,omitempty"` // see JoinRequest.claimant
	Host      string    `json:"host,omitempty"`     // of the claimant
}

// tokenKey returns the key of a token's record. It depends on the CA's key, so that a server, which can write to etcd but
// cannot read the CA's key, cannot create a token and claim that key with it.
func (c *Cluster) tokenKey(secret string) (string, error) {
	caKey, err := c.Layout.Read(CAKeyFile)
	if err != nil {
		return "", err
	}
	return tokensPrefix + hex.EncodeToString(sign(caKey, secret)), nil
}

// CreateToken returns a token with which one machine can join through the server on host, until TokenLifetime after now.
// If isGatewayOnly is true, the token cannot add a server, and so does not give access to the CA's key.
func (c *Cluster) CreateToken(ctx context.Context, host string, isGatewayOnly bool, now time.Time) (Token, error) {
	pin, err := c.Layout.Pin()
	if err != nil {
		return Token{}, err
	}
	lease, err := c.Etcd.Grant(ctx, int64(tokenRetention.Seconds()))
	if err != nil {
		return Token{}, fmt.Errorf("create a join token: %w", err)
	}

	token := Token{Hosts: []string{host}, Pin: pin, Secret: rand.Text()}
	if isGatewayOnly {
		token.Secret = gatewayPrefix + token.Secret
	}
	key, err := c.tokenKey(token.Secret)
	if err != nil {
		return Token{}, fmt.Errorf("create a join token: %w", err)
	}

	create := func([]byte) ([]byte, error) { return json.Marshal(tokenRecord{ExpiresAt: now.Add(TokenLifetime)}) }
	if err := c.update(ctx, key, create, clientv3.WithLease(lease.ID)); err != nil {
		return Token{}, fmt.Errorf("create a join token: %w", err)
	}
	return token, nil
}

// claimedRecord returns the stored record of a token after a claim, or the reason why the machine cannot use the token.
func claimedRecord(stored []byte, r JoinRequest) ([]byte, error) {
	var record tokenRecord
	switch {
	case stored == nil && strings.HasPrefix(r.TokenSecret, agentPrefix):
		return nil, errAgentToken
	case json.Unmarshal(stored, &record) != nil:
		return nil, errWrongToken
	case r.IsServer && strings.HasPrefix(r.TokenSecret, gatewayPrefix):
		return nil, errGatewayToken
	case record.Claimant != "" && record.Claimant != r.claimant():
		return nil, errUsedToken
	case time.Now().After(record.ExpiresAt):
		return nil, errExpiredToken
	}

	record.Claimant = r.claimant()
	record.Host = r.Host
	return json.Marshal(record)
}

// revokeTokens deletes the tokens that the machine on a host has claimed, so that it cannot repeat its claim.
func (c *Cluster) revokeTokens(ctx context.Context, host string) error {
	response, err := c.Etcd.Get(ctx, tokensPrefix, clientv3.WithPrefix())
	if err != nil {
		return fmt.Errorf("list the join tokens: %w", err)
	}

	for _, kv := range response.Kvs {
		var record tokenRecord
		if json.Unmarshal(kv.Value, &record) != nil || record.Host != host {
			continue
		}
		if _, err := c.Etcd.Delete(ctx, string(kv.Key)); err != nil {
			return fmt.Errorf("revoke the join token of %s: %w", host, err)
		}
	}
	return nil
}
