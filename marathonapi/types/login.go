package types

import "stadion/core"

// The paths that the command line uses to log in through an identity provider. They exist only if single sign-on is
// configured, and they need no credentials.
const (
	LoginMethodsPath  = "/auth/methods"
	DeviceLoginPath   = "/auth/device"
	LoopbackLoginPath = "/auth/loopback"
	SessionPath       = "/auth/session"
	LogoutPath        = "/auth/logout"
)

// LoginMethods is the response to GET /auth/methods.
type LoginMethods struct {
	Issuer string `json:"issuer"` // URL of the identity provider
}

// DeviceLogin is the response to POST /auth/device. The user confirms UserCode at VerificationURL, while the client
// polls POST /auth/session with DeviceCode.
type DeviceLogin struct {
	DeviceCode      string `json:"deviceCode"`
	UserCode        string `json:"userCode"`
	VerificationURL string `json:"verificationUrl"`
	IntervalSeconds int    `json:"intervalSeconds"` // minimum time between two polls; at least 1
}

// LoopbackRequest is the body of POST /auth/loopback.
type LoopbackRequest struct {
	Port          int    `json:"port"` // port on 127.0.0.1 at which the client receives the redirect to /callback
	State         string `json:"state"`
	CodeChallenge string `json:"codeChallenge"`     // PKCE challenge for the method S256
	IsRetry       bool   `json:"isRetry,omitempty"` // the provider has rejected the scopes of the first attempt
}

// LoopbackLogin is the response to POST /auth/loopback.
type LoopbackLogin struct {
	AuthorizationURL string `json:"authorizationUrl"` // page of the identity provider that the user must open
}

// SessionRequest is the body of POST /auth/session. A device login sets only DeviceCode. A loopback login sets the
// other three fields.
type SessionRequest struct {
	DeviceCode   string `json:"deviceCode,omitempty"`
	Code         string `json:"code,omitempty"`
	CodeVerifier string `json:"codeVerifier,omitempty"`
	Port         int    `json:"port,omitempty"`
}

// LoginResult is the response to POST /auth/session. Token is empty while the user has not confirmed a device login.
type LoginResult struct {
	SlowDown  bool           `json:"slowDown,omitempty"` // the client must add 5 seconds to its polling interval
	Token     string         `json:"token,omitempty"`
	User      string         `json:"user,omitempty"`
	ExpiresAt core.Timestamp `json:"expiresAt,omitzero"`
	Warnings  []string       `json:"warnings,omitempty"`
}
