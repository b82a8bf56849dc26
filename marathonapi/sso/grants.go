package sso

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"stadion/core"
	"stadion/marathonapi/types"
)

// defaultPollSeconds is the polling interval of a device login if the provider specifies none (RFC 8628).
const defaultPollSeconds = 5

const deviceGrant = "urn:ietf:params:oauth:grant-type:device_code"

// These errors mean that the user has not confirmed a device login yet.
var (
	errPending  = errors.New("the login is not confirmed yet")
	errSlowDown = errors.New("the login is not confirmed yet, and the client polls too often")
)

func (p *Provider) oauthConfig(m *metadata, redirectURL string) *oauth2.Config {
	return &oauth2.Config{ClientID: p.cfg.ClientID, ClientSecret: p.clientSecret(), Endpoint: m.endpoint, RedirectURL: redirectURL}
}

// nonceFor derives the nonce of a login from its PKCE challenge. redeemCode checks the ID token's nonce against the
// PKCE verifier, so only the holder of that verifier can redeem the code, even if the provider ignores PKCE.
func nonceFor(codeChallenge string) string {
	return oauth2.S256ChallengeFromVerifier("nonce " + codeChallenge)
}

// authorizationURL returns the URL of the provider's page that starts the authorization code flow. It first checks that
// the provider is available, so that during an outage the user sees the cause instead of a browser error.
func (p *Provider) authorizationURL(ctx context.Context, redirectURL, state, codeChallenge string, isRetry bool) (string, error) {
	m, err := p.refresh(ctx)
	if err != nil {
		return "", err
	}

	config := p.oauthConfig(m, redirectURL)
	config.Scopes = m.scopes(isRetry)
	return config.AuthCodeURL(state, oidc.Nonce(nonceFor(codeChallenge)),
		oauth2.SetAuthURLParam("code_challenge", codeChallenge), oauth2.SetAuthURLParam("code_challenge_method", "S256")), nil
}

// redeemCode exchanges an authorization code for an ID token and returns its user.
func (p *Provider) redeemCode(ctx context.Context, redirectURL, code, codeVerifier string) (user, error) {
	m, err := p.refresh(ctx)
	if err != nil {
		return user{}, err
	}

	token, err := p.oauthConfig(m, redirectURL).
		Exchange(oidc.ClientContext(ctx, p.http), code, oauth2.VerifierOption(codeVerifier))
	if rejected, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return user{}, rejectionError(rejected.Response.StatusCode, rejected.ErrorCode)
	}
	if err != nil {
		return user{}, unavailableError(err)
	}

	idToken, _ := token.Extra("id_token").(string)
	u, err := p.verifyIssued(ctx, token.AccessToken, idToken)
	if err != nil {
		return u, err
	}
	if u.nonce != nonceFor(oauth2.S256ChallengeFromVerifier(codeVerifier)) {
		return u, invalidTokenError("its nonce belongs to another login")
	}
	return u, nil
}

// verifyIssued is like verify, but for the ID token in a response from the token endpoint. It also reports a missing
// token.
func (p *Provider) verifyIssued(ctx context.Context, accessToken, idToken string) (user, error) {
	if idToken == "" {
		return user{}, core.Errorf(core.Forbidden, "The identity provider returned no ID token. "+
			"An administrator must allow the scope openid for this client.")
	}
	return p.verify(ctx, accessToken, idToken)
}

// startDeviceLogin starts the device flow. It returns a core.NotImplemented error if the provider does not offer that
// flow to this client.
func (p *Provider) startDeviceLogin(ctx context.Context) (types.DeviceLogin, error) {
	m, err := p.refresh(ctx)
	if err != nil {
		return types.DeviceLogin{}, err
	}
	if m.endpoint.DeviceAuthURL == "" {
		return types.DeviceLogin{}, core.Errorf(core.NotImplemented, "The identity provider does not support the device flow.")
	}
	if p.ignoresMissingSecret(ctx, m) {
		return types.DeviceLogin{}, core.Errorf(core.NotImplemented,
			"The identity provider does not support the device flow for a client with a secret.")
	}

	var device oauth2.DeviceAuthResponse
	verifier := oauth2.GenerateVerifier()
	form := url.Values{"code_challenge": {oauth2.S256ChallengeFromVerifier(verifier)}, "code_challenge_method": {"S256"}}
	form.Set("scope", strings.Join(m.scopes(false), " "))
	err = p.postForm(ctx, m.endpoint.DeviceAuthURL, p.clientSecret(), form, &device)
	if isRejected(err) && m.hasGroupsScope {
		form.Set("scope", strings.Join(m.scopes(true), " "))
		err = p.postForm(ctx, m.endpoint.DeviceAuthURL, p.clientSecret(), form, &device)
	}
	if err != nil {
		if isRejected(err) { // If the client's credentials are wrong, the loopback login reports that.
			err = core.Errorf(core.NotImplemented, "The identity provider does not offer the device flow to Stadion.")
		}
		return types.DeviceLogin{}, err
	}

	page := cmp.Or(device.VerificationURIComplete, device.VerificationURI)
	if err := CheckProviderURL(page); err != nil {
		return types.DeviceLogin{}, unavailableError(fmt.Errorf("invalid verification_uri: %w", err))
	}
	// The server keeps no state, so the client holds the PKCE verifier as a part of its device code.
	return types.DeviceLogin{
		DeviceCode:      verifier + "." + device.DeviceCode,
		UserCode:        device.UserCode,
		VerificationURL: page,
		IntervalSeconds: cmp.Or(int(max(device.Interval, 0)), defaultPollSeconds),
	}, nil
}

// ignoresMissingSecret reports whether this client has a secret, but the provider lets it start and poll a device login without
// that secret. Such a provider checks the client only after the user has logged in, and the login would then fail. Entra ID has
// the device flow only for public clients. Dex needs the secret in the form, and up to version 2.45, it shows that secret to
// anyone who opens the login page.
func (p *Provider) ignoresMissingSecret(ctx context.Context, m *metadata) bool {
	if p.clientSecret() == "" {
		return false
	}

	var device oauth2.DeviceAuthResponse
	if p.postForm(ctx, m.endpoint.DeviceAuthURL, "", url.Values{"scope": {oidc.ScopeOpenID}}, &device) != nil {
		return false
	}
	poll := url.Values{"grant_type": {deviceGrant}, "device_code": {device.DeviceCode}}
	err := p.postForm(ctx, m.endpoint.TokenURL, "", poll, &struct{}{})
	return errors.Is(err, errPending) || errors.Is(err, errSlowDown)
}

// redeemDeviceCode polls the provider once. It returns errPending or errSlowDown until the user has confirmed the login.
func (p *Provider) redeemDeviceCode(ctx context.Context, deviceCode string) (user, error) {
	m := p.cachedMetadata()
	if m == nil {
		var err error
		if m, err = p.refresh(ctx); err != nil {
			return user{}, err
		}
	}

	var response struct {
		AccessToken string `json:"access_token"`
		IDToken     string `json:"id_token"`
	}
	verifier, code, _ := strings.Cut(deviceCode, ".")
	form := url.Values{"grant_type": {deviceGrant}, "device_code": {code}, "code_verifier": {verifier}}
	if err := p.postForm(ctx, m.endpoint.TokenURL, p.clientSecret(), form, &response); err != nil {
		return user{}, err
	}

	if response.AccessToken == "" && response.IDToken == "" { // A proxy has responded, so the code is still valid.
		return user{}, unavailableError(errors.New("the response has no token"))
	}

	u, err := p.verifyIssued(ctx, response.AccessToken, response.IDToken)
	if err != nil && kindOf(err) == core.Unavailable { // The code is used up, so the client must not poll again.
		err = core.Errorf(core.Forbidden, "%s. Log in again.", err)
	}
	return u, err
}

// postForm sends a request of the device flow and decodes the response into out. The oauth2 package cannot do this,
// because it sends no client secret to the device endpoint and cannot poll just once.
//
// Providers accept the secret either in the Authorization header or in the form, often depending on the client's
// settings. postForm tries the header first, as the oauth2 package does.
func (p *Provider) postForm(ctx context.Context, endpoint, secret string, form url.Values, out any) error {
	for inHeader := secret != ""; ; inHeader = false {
		request, err := p.newFormRequest(ctx, endpoint, form, secret, inHeader)
		if err != nil {
			return unavailableError(err)
		}
		status, body, err := p.send(request)
		if err != nil {
			return unavailableError(err)
		}

		var failure struct{ Error string }
		_ = json.Unmarshal(body, &failure) // If the body has no error code, the HTTP status determines the result.
		code := failure.Error
		mayRejectCredentials := status == http.StatusUnauthorized || strings.HasSuffix(code, "_client") || code == "invalid_request"

		switch {
		case code == "authorization_pending":
			return errPending
		case code == "slow_down":
			return errSlowDown
		case inHeader && mayRejectCredentials:
			continue
		case status != http.StatusOK || code != "":
			return rejectionError(status, code)
		case json.Unmarshal(body, out) != nil:
			return unavailableError(fmt.Errorf("%s returned an invalid response", endpoint))
		}
		return nil
	}
}

// newFormRequest returns a POST request with the client's credentials.
func (p *Provider) newFormRequest(ctx context.Context, endpoint string, form url.Values, secret string, inHeader bool) (
	*http.Request, error) {
	form = maps.Clone(form)
	form.Set("client_id", p.cfg.ClientID)
	if secret != "" && !inHeader {
		form.Set("client_secret", secret)
	}

	request, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}

	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if inHeader {
		request.SetBasicAuth(url.QueryEscape(p.cfg.ClientID), url.QueryEscape(secret))
	}
	return request, nil
}

var errorCodePattern = regexp.MustCompile(`^[a-z_]{1,40}$`)

// remedies holds advice for the error codes of OAuth 2.0.
var remedies = map[string]string{
	"access_denied":       "The login was denied or canceled.",
	"expired_token":       "The login took too long. Log in again.",
	"invalid_client":      "An administrator must check --oidc_client_id and --oidc_client_secret_file.",
	"invalid_grant":       "The code has expired or was already used. Log in again.",
	"invalid_scope":       "An administrator must allow the scopes openid, email and profile for this client.",
	"unauthorized_client": "An administrator must check the client's credentials and allowed flows.",
}

// isOutage reports whether an HTTP status says nothing about the request.
func isOutage(status int) bool {
	return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests
}

// bareRejection is a rejection without an error code. It may come from a proxy, so it counts as an outage, and a device keeps polling.
type bareRejection struct{ error }

func (e *bareRejection) Unwrap() error { return e.error }

// isRejected reports whether the provider, or a proxy in front of it, does not allow a request.
func isRejected(err error) bool {
	_, isBare := errors.AsType[*bareRejection](err)
	return isBare || kindOf(err) == core.Forbidden
}

// rejectionError converts an error response from the provider to an error. It omits the response's error description,
// because some providers include the client secret in that description.
func rejectionError(status int, code string) error {
	hasCode := errorCodePattern.MatchString(code)
	if !hasCode {
		code = fmt.Sprintf("status %d", status)
	}
	if isOutage(status) {
		return unavailableError(errors.New(code))
	}
	if !hasCode {
		return &bareRejection{unavailableError(fmt.Errorf("%s without an OAuth error, as from a proxy", code))}
	}
	return core.Errorf(core.Forbidden, "The identity provider rejected the login (%s). %s", code,
		cmp.Or(remedies[code], "The provider's log has the details."))
}
