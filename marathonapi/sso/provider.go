package sso

import (
	"context"
	"crypto"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"go.uber.org/zap"
	"golang.org/x/oauth2"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/outbound"
)

const (
	// providerTimeout limits the total time of all requests to the provider that are made for one client request. It is
	// shorter than the time for which a standby waits for the leader's response, so that the client receives the cause
	// of a failure instead of the standby's timeout.
	providerTimeout = 8 * time.Second
	// minRefreshInterval limits how often anonymous requests can make the server read the provider's metadata.
	minRefreshInterval = 2 * time.Second
	// refreshInterval is the time between periodic reads of the provider's metadata. As long as the provider is
	// reachable, a key that it has withdrawn stays trusted for at most this long.
	refreshInterval        = 5 * time.Minute
	maxProviderResponse    = 1 << 20 // bytes
	maxProviderConnections = 32      // per host; further requests wait until their timeout
	maxRedirects           = 5
	maxQuotedLength        = 300 // maximum number of characters that an error quotes from a provider's message
)

// Config holds the settings of single sign-on.
type Config struct {
	Issuer        string
	ClientID      string
	UsernameClaim string
	GroupsClaim   string
	RedirectURL   string // external URL of /auth/callback; if empty, it is derived from the request
}

// Provider is the client of an OpenID Connect provider. It is safe for concurrent use.
type Provider struct {
	cfg          Config
	clientSecret func() string
	http         *http.Client
	now          func() time.Time

	mu          sync.Mutex
	metadata    *metadata     // result of the last successful refresh; nil before the first one
	refreshErr  error         // result of the last refresh
	refreshedAt time.Time     // end of the last refresh
	refreshDone chan struct{} // closed when the running refresh finishes; nil if none is running
}

// metadata holds the endpoints and keys of a provider. It is immutable.
type metadata struct {
	endpoint       oauth2.Endpoint
	userInfoURL    string // empty if the provider has none
	hasGroupsScope bool   // the provider lists the non-standard scope "groups"
	verifier       *oidc.IDTokenVerifier
}

// NewProvider returns a Provider. It sends no requests. The function clientSecret returns the current secret, or "" for
// a public client.
func NewProvider(cfg Config, clientSecret func() string) *Provider {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxConnsPerHost = maxProviderConnections
	// Anonymous requests can exhaust the rate limit of one endpoint, which must not pause the others.
	limited := &outbound.Transport{Next: transport, MaxBytes: maxProviderResponse, IsPerURL: true}
	return &Provider{
		cfg:          cfg,
		clientSecret: clientSecret,
		now:          time.Now,
		http:         &http.Client{Transport: providerTransport{limited}, CheckRedirect: checkRedirect},
	}
}

// CheckProviderURL returns an error unless a URL uses HTTPS, or uses HTTP with a loopback address.
func CheckProviderURL(rawURL string) error {
	u, err := url.Parse(rawURL)
	if err != nil || u.Hostname() == "" || u.User != nil {
		return errors.New("expected a URL of the form https://HOST/PATH")
	}

	isLoopback := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
	if u.Scheme != "https" && (u.Scheme != "http" || !isLoopback) {
		return errors.New("the URL must start with https://")
	}
	return nil
}

// providerTransport rejects unencrypted requests.
type providerTransport struct{ next http.RoundTripper }

func (t providerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := CheckProviderURL(r.URL.String()); err != nil {
		return nil, err
	}
	return t.next.RoundTrip(r)
}

// checkRedirect follows redirects only for GET requests, because the other requests contain the client secret.
func checkRedirect(_ *http.Request, via []*http.Request) error {
	if via[0].Method != http.MethodGet || len(via) > maxRedirects {
		return http.ErrUseLastResponse
	}
	return nil
}

// Run refreshes the provider's metadata periodically until ctx is canceled.
func (p *Provider) Run(ctx context.Context, log *zap.Logger) {
	for {
		if _, err := p.refresh(ctx); err != nil && ctx.Err() == nil {
			log.Warn("cannot reach the identity provider; new logins fail, but sessions and passwords still work",
				zap.Error(err))
		}
		if !ctxtime.Sleep(ctx, refreshInterval) {
			return
		}
	}
}

// cachedMetadata returns the last metadata that could be read, or nil.
func (p *Provider) cachedMetadata() *metadata {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.metadata
}

// refresh reads the provider's metadata. Concurrent calls share one attempt, and its result is reused for
// minRefreshInterval. After a failure, cachedMetadata still returns the previous metadata.
func (p *Provider) refresh(ctx context.Context) (*metadata, error) {
	if done := p.startRefresh(); done != nil {
		select {
		case <-done:
		case <-ctx.Done():
			return nil, unavailableError(ctx.Err())
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refreshErr != nil {
		return nil, unavailableError(p.refreshErr)
	}
	return p.metadata, nil
}

// startRefresh starts a refresh if one is due. It returns a channel that is closed when the running refresh finishes,
// or nil if no refresh is running.
func (p *Provider) startRefresh() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refreshDone != nil || p.now().Sub(p.refreshedAt) < minRefreshInterval {
		return p.refreshDone
	}

	p.refreshDone = make(chan struct{})
	go func() {
		// The refresh has its own context, so that a client cannot make it fail for others by disconnecting.
		ctx, cancel := context.WithTimeout(context.Background(), providerTimeout)
		defer cancel()
		m, err := p.discover(ctx)

		p.mu.Lock()
		defer p.mu.Unlock()
		if err == nil {
			p.metadata = m
		}
		close(p.refreshDone)
		p.refreshErr = err
		p.refreshedAt = p.now()
		p.refreshDone = nil
	}()
	return p.refreshDone
}

// discover reads the provider's configuration and signing keys.
func (p *Provider) discover(ctx context.Context) (*metadata, error) {
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, p.http), p.cfg.Issuer)
	if err != nil {
		return nil, err
	}

	var document struct {
		KeysURL string   `json:"jwks_uri"`
		Scopes  []string `json:"scopes_supported"`
	}
	if err := provider.Claims(&document); err != nil {
		return nil, err
	}
	if err := CheckProviderURL(provider.Endpoint().AuthURL); err != nil {
		return nil, fmt.Errorf("invalid authorization_endpoint: %w", err)
	}

	keys, err := p.readKeys(ctx, document.KeysURL)
	if err != nil {
		return nil, fmt.Errorf("read the signing keys: %w", err)
	}

	// The library's RemoteKeySet is not used, because it sends a request for every forged token and never drops a
	// withdrawn key by itself. The library's expiry check is skipped, because checkValidity checks the token's times.
	verifier := oidc.NewVerifier(p.cfg.Issuer, &oidc.StaticKeySet{PublicKeys: keys},
		&oidc.Config{ClientID: p.cfg.ClientID, SupportedSigningAlgs: signingAlgorithms, SkipExpiryCheck: true})
	return &metadata{
		endpoint:       provider.Endpoint(),
		userInfoURL:    provider.UserInfoEndpoint(),
		hasGroupsScope: slices.Contains(document.Scopes, "groups"),
		verifier:       verifier,
	}, nil
}

// signingAlgorithms lists the accepted algorithms. All of them are asymmetric.
var signingAlgorithms = []string{oidc.RS256, oidc.RS384, oidc.RS512, oidc.PS256, oidc.PS384, oidc.PS512,
	oidc.ES256, oidc.ES384, oidc.ES512, oidc.EdDSA}

// readKeys returns the public signing keys in a JSON Web Key Set. It skips keys of unknown types.
func (p *Provider) readKeys(ctx context.Context, keysURL string) (keys []crypto.PublicKey, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, keysURL, nil)
	if err != nil {
		return nil, err
	}
	status, body, err := p.send(request)
	if err != nil {
		return nil, err
	}

	var set struct{ Keys []json.RawMessage }
	if status != http.StatusOK || json.Unmarshal(body, &set) != nil {
		return nil, fmt.Errorf("%s returned status %d without a key set", keysURL, status)
	}

	for _, encoded := range set.Keys {
		var key jose.JSONWebKey
		if json.Unmarshal(encoded, &key) == nil && key.IsPublic() && key.Use != "enc" {
			keys = append(keys, key.Key)
		}
	}
	if len(keys) == 0 { // Such a response must not replace the known keys.
		return nil, fmt.Errorf("%s returned no signing key", keysURL)
	}
	return keys, nil
}

// send sends a request to the provider and returns the status and body of the response.
func (p *Provider) send(request *http.Request) (status int, body []byte, err error) {
	request.Header.Set("Accept", "application/json")
	response, err := p.http.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer func() { _ = response.Body.Close() }()
	body, err = io.ReadAll(response.Body)
	return response.StatusCode, body, err
}

// scopes returns the scopes to request. Dex and Okta send groups only for the scope "groups". Keycloak lists the scopes of
// all clients and rejects those of other clients, so every login responds to invalid_scope with a retry without that scope.
func (m *metadata) scopes(isRetry bool) []string {
	scopes := []string{oidc.ScopeOpenID, "email", "profile"}
	if m.hasGroupsScope && !isRetry {
		scopes = append(scopes, "groups")
	}
	return scopes
}

// unavailableError returns the error for a provider that cannot be reached or sends an invalid response.
func unavailableError(cause error) error {
	return core.Errorf(core.Unavailable, "The identity provider is unavailable: %.*s", maxQuotedLength, cause.Error())
}
