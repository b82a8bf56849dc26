// Package dryrun builds the responses to dry runs. It runs a command with package preview, and adds the plan and the warnings.
package dryrun
