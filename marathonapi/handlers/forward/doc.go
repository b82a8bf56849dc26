// Package forward serves HTTP requests on a standby. It forwards them to the leader, redirects event streams to the
// leader, and detects forwarding loops.
package forward
