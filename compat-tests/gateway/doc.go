// Package gateway tests "stadion gateway" under traffic and faults, with real servers, etcd and tasks. It covers the
// acceptance criteria 3, 4, 5 and 7 of the gateway's specification.
//
// By default the tests use small sizes and a long kill delay, so that they pass on a busy machine. The flag
// -gateway.full selects the sizes, delays and time limits of the specification ("make test-long LONG=gateway-traffic"). The flag
// -gateway.zdd names marathon-lb's zdd.py. Without it, the blue/green test sends the same requests as that script.
package gateway
