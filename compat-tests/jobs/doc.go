// Package jobs runs scheduled jobs and workflows with real processes on the built binary, including while leaders are
// killed.
package jobs
