/*
Package incidents tests whether Stadion reports the state of running apps correctly. Only tests use it.

Table lists incidents from public post-mortems, and harmless situations that resemble incidents. Play stages one row of the table in a
World. It reads only the information that users get: the output and exit codes of commands, the web UI, and the messages that arrive
at a webhook. Three rules must hold for each row, and two more for each generated incident:

 1. If users are harmed, no view of the affected app or site is green, and an alert fires.
 2. A harmless row raises no alert and needs no attention. Likewise, no alert about requests starts more than two minutes after the
    last harmed visit, and their problem ends five minutes after that visit.
 3. If Stadion names a cause or a remedy, it is the true one.
 4. Once an app is reported, it stays reported while its visitors are harmed. Its beginning does not move, and no alert resolves.
    A pause of five minutes between two harmed visits counts as the end of the harm, even if the fault remains.
 5. All views agree, and put harm to users first.

Play also checks that the output has the details that an operator needs, such as the name of a failing instance.

World has two implementations. The test of this package plays every row in simulated time. It runs the real scheduler, API, web UI,
alerts and command line, and simulates Mesos, the apps and three gateways. The test in compat-tests/incidents plays a third of the rows
on the binary.

TestGeneratedIncidents combines a random row with up to three random disturbances, such as a failover, a release, a change of the
symptom or visitors who leave. What the simulated visitors get is the truth. A failure is reported with its fewest disturbances.
The flags -first and -generated select the incidents, and each one always has the same result. The functions generate, possibleChanges
and lacksComparison name what is excluded.

TestTranscripts compares the whole output of list, show, why, history and other commands with the files in testdata, which stage rows of
the table. The flag -rewrite regenerates these files.

A row describes an event and its effect on users, and does not depend on how Stadion detects it. If a row fails, change the product
instead of the row.

The flag -seed selects other random failures and incidents, and the flag -crowded adds a site with more traffic. To see all the
output that a row has read, run:

	go test ./cmd/stadion/incidents -run 'TestTable/one-bad-instance/busy' -v -transcript
*/
package incidents
