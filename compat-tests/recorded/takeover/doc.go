// Package takeover replays takeovers from real Marathons 1.4 to 1.11.
//
// Each recording holds the responses of a Marathon and the state of its Mesos master. The runner, run.py, rebuilds that
// cluster on minimesos, takes it over with import, recover and server, and runs the checks in checks.py. It accepts no
// difference.
package takeover
