// Package mesosproto specifies the behavior that a framework can expect from an Apache Mesos 1.12 master, as tests that
// use only HTTP. The tests can run against any master. By default they run against stadion minimesos, which must behave
// in the same way.
//
//	go test ./mesosproto                      builds and starts minimesos
//	MESOS_URL=http://host:5050 go test ...    uses a real master with two agents
//	STADION_BINARY=/path go test ...          uses a prebuilt binary
//
// The agents of a real cluster must run on this machine, run tasks as the current user and be otherwise idle, because
// the tests serve files and health checks on 127.0.0.1 and expect offers of whole agents.
//
//	main_test.go       the binary, the master under test and access to it
//	client_test.go     typed events and calls, and a framework with its stream
//	*_test.go          one file per topic, one subtest per fact
//	FACTS.md           which test checks which fact
//
// The tests follow these rules:
//
//   - Every expectation was recorded from a real Mesos. The name of a subtest states the fact, and the test's comment
//     gives the number of the recording (such as REC 05). If minimesos differs, fix minimesos instead of weakening the
//     test.
//   - Each test has its own minimesos, so frameworks do not compete for offers and long timers run in parallel. Against
//     a real master, the tests run one at a time.
//   - A test that must manipulate an agent or the master process is skipped against a real master, and it names the
//     recording that covers it. No test is skipped against minimesos.
package mesosproto
