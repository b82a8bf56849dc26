// Package sequences replays sequences of deployments and faults, and checks that none ends worse than it did in Marathon
// 1.11. README.md describes the recordings.
package sequences
