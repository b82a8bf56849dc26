// Package migration tests the migration from Marathon with real processes and a real ZooKeeper. It runs the commands of
// cmd/stadion/docs/special-installations.md verbatim, except for host names, and it interrupts takeovers and reverts.
//
// Marathon is replaced by a stand-in (marathon_test.go). The stand-in follows Curator's leader latch and Marathon's
// forwarding rules, and it runs a Stadion server with its own state as its scheduler.
package migration
