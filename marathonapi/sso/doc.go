/*
Package sso implements single sign-on with an OpenID Connect provider. The manual describes the behavior
(docs/single-sign-on.md).

	provider.go       discovery, and the cache of the provider's endpoints and signing keys
	claims.go         verification of ID tokens, and the claims from the UserInfo endpoint
	grants.go         the authorization code flow and the device flow
	service.go        the routes below /auth/, sessions and auditing
	browser.go        the login page and the cookies
	origin.go         the checks of a request's origin and of redirect targets
	cli.go            the routes for "stadion login"
	authenticator.go  session cookies as credentials for the API

The server keeps no state about a login in progress. A browser holds that state in a cookie, and the command line holds it
in memory. Any server can therefore continue a login, and anonymous requests cannot exhaust the server's memory.

Only the server knows the client secret, so the server sends all requests to the provider, even for a command-line login.

A successful login creates a session with auth.TokenService. Sessions do not depend on the provider afterwards. The provider's
error descriptions are never shown or logged, because some providers include the client secret in them.

The provider's keys are fetched every 5 minutes, and at most every 2 seconds for a login or a token that the known keys cannot
verify. During an outage, the last keys stay in use. Only the leader verifies ID tokens.

# Cookies

Both logins with a redirect use PKCE, and the browser login also uses the state and nonce parameters. The session and the
login in progress are cookies with the __Host- prefix and the attributes HttpOnly, Secure and SameSite=Lax. After a login, the
browser is redirected only to a page of the UI or the manual.

The session cookie is ignored if a request has an Authorization header. Otherwise, it is accepted in two cases:

  - A page of the UI sent the request: Sec-Fetch-Site is same-origin or, without that header, Origin is the server's HTTPS
    origin. Other hosts of the same site and the origins in --access_control_allow_origin do not count.
  - The request is a GET that opens a page of the UI or the manual, and not as a frame, a script or a WebSocket.

# Routes

The routes exist only if single sign-on is configured, and require no credentials. A standby forwards those that create or
revoke a session. Package marathonapi/types defines the JSON bodies (login.go).

	GET  /auth/login     shows the login page to a browser without valid credentials
	GET  /auth/start     sets the login cookie and redirects to the provider
	GET  /auth/callback  exchanges the authorization code for a session cookie
	POST /auth/logout    revokes the session in the cookie or in the Authorization header
	GET  /auth/methods   returns the issuer, so that a client can detect single sign-on
	POST /auth/device    starts the device flow, or responds with 501 if it is not available
	POST /auth/loopback  returns the provider's URL for a login with a redirect to 127.0.0.1
	POST /auth/session   exchanges a device code or an authorization code for a session
*/
package sso
