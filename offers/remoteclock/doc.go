// Package remoteclock tracks the clock of a Kubernetes API server or a Mesos master.
//
// Timestamps from a cluster must never be compared with this server's wall clock, because the two clocks can differ by
// any amount. A Clock combines the last time that the peer reported with the local monotonic clock, and logs a warning
// while the two wall clocks disagree.
package remoteclock
