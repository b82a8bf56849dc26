// Package launch measures how quickly the built binary launches instances on simulated agents, and how many etcd
// transactions it needs.
package launch
