// Package jobs runs scheduled jobs and workflows on the built binary, with real processes, and kills leaders meanwhile.
package jobs
