// Package gateway tests "stadion gateway" under faults, with real servers, etcd and tasks. It covers an agent that vanishes,
// a shortage of local ports, and constant changes followed by a restart. The releases under traffic are in the package traffic.
//
// By default the tests use small sizes, so that they pass on a busy machine. The flag -gateway.full selects the sizes and time limits
// in gateway.md ("make test-long LONG=gateway-traffic").
package gateway
