// Package haproxy compares "stadion gateway" with a real HAProxy that has the settings of marathon-lb.
//
// Both proxies serve the same apps. A cell sends the same traffic through each of them, and describes the effect on the client or on
// the app in a string. The right result is the one that the cell names, or else the result without a proxy. A cell is
//
//   - equal if both proxies give the same result,
//   - better if only the gateway gives the right result,
//   - listed if it names an entry under "Differences on the wire" in cmd/stadion/docs/reference-marathon-lb.md.
//
// Any other cell fails. So does a listed cell that has become equal or better, and an entry that no cell names. Add a cell whenever a
// default of the gateway departs from marathon-lb's.
//
// By default, the test runs scripted exchanges and three real servers, and no verdict depends on the speed of the machine. The flag
// -haproxy.long adds the other servers, the real timeouts and the cells with load ("make test-long LONG=haproxy"). The test needs root,
// because it runs in its own network namespace.
package haproxy
