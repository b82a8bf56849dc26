// Package jobfile handles job definitions as users write them, for the command line and the web UI. It selects the API
// that a definition belongs to, fills in omitted fields, and validates the definition without a server.
package jobfile
