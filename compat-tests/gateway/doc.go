// Package gateway tests "stadion gateway" under faults, with real servers, etcd and tasks. It covers the acceptance criteria 5 and 7
// of the gateway's specification. The releases of the criteria 3 and 4 are in the package traffic.
//
// By default the tests use small sizes, so that they pass on a busy machine. The flag -gateway.full selects the sizes and time limits
// of the specification ("make test-long LONG=gateway-traffic").
package gateway
