/*
Package incidents measures whether Stadion tells the truth about running apps. Only tests use it.

Table lists incidents from public post-mortems, and harmless situations that resemble incidents. Play stages one row in a World, and
reads only what users see: the output and exit codes of commands, the web UI, and the messages at a webhook. Three rules hold for
each row:

 1. If users are harmed, nothing that describes the affected app or site is green, and an alert fires.
 2. A harmless row raises no alert and needs no attention.
 3. A cause or a remedy is either the true one or absent.

Play also checks that the output has the details that an operator needs, such as the name of a failing instance.

There are two worlds. The test of this package plays every row in simulated time. It has the real scheduler, API, web UI, alerts and
command line, and simulates Mesos, the apps and three gateways. The test in compat-tests/incidents plays some rows on the binary.

A row describes the world, not the product. If a row fails, change the product. The flags -seed and -crowded vary the traffic. To see
everything that a row has read, run:

	go test ./cmd/stadion/incidents -run 'TestTable/one-bad-instance/busy' -v -transcript
*/
package incidents
