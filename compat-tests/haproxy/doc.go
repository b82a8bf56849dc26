// Package haproxy compares "stadion gateway" with a real HAProxy that has the settings of marathon-lb.
//
// Both proxies serve the same apps. Each test case, called a cell, sends the same traffic through both proxies, and returns a string that
// describes the effect on the client or on the app. A cell can specify the correct result. If it does not, the correct result is the one
// that the same traffic has without a proxy.
//
// A cell passes if it has one of the following verdicts:
//
//   - The verdict is "equal" if both proxies produce the same result.
//   - The verdict is "better" if the gateway produces the correct result and HAProxy does not.
//   - The verdict is "listed" if the cell refers to a documented difference. These differences are the entries under "Differences on the
//     wire" in cmd/stadion/docs/reference-marathon-lb.md.
//
// All other cells fail. The test also keeps the documented differences accurate. It fails if a cell refers to an entry although its
// result has become equal or better, and it fails if no cell refers to an entry. Add a cell whenever a default of the gateway differs
// from the default of marathon-lb.
//
// By default, the test runs scripted exchanges and three real application servers. None of these verdicts depends on the speed of the
// machine. The flag -haproxy.long adds the remaining servers, the cells that wait for real timeouts, and the cells that generate load.
// The command "make test-long LONG=haproxy" sets that flag. The test must run as root, because it creates its own network namespace.
package haproxy
