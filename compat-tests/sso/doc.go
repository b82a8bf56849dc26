// Package sso tests single sign-on with real servers: the browser login behind a load balancer, sessions, provider
// outages, and "stadion login". The identity provider is mockoidc, or Glewlwyd for the device flow. The slow tests use
// a real Keycloak, and seal and restart a real Vault. The package browser has the tests that need Chromium.
package sso
