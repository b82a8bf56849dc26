// Package e2e uses go-marathon to take an app with real processes through its whole lifecycle on stadion dev. The tests
// deploy the app, connect to it, scale it, upgrade it under load, lose tasks, let it crash, roll it back, restart it,
// nest it in groups and delete it. This package covers the main use cases, and the other packages in compat-tests cover
// the edge cases.
package e2e
