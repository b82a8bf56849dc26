// Package harness starts and stops the components that black-box tests need: the built binary in its three modes, and a
// real etcd. It interacts with the server only through its command line, its first line on stdout and its HTTP API, for
// which it uses marathonapi/client.
//
//	Dev        stadion dev: etcd, an emulated Mesos and the server in one process
//	Minimesos  stadion minimesos: a cluster that outlives servers, or an installed Mesos if STADION_MESOS is set
//	Server     stadion server: can be killed and restarted while its tasks keep running
//	Etcd       etcd inside the test process, with its real client
//
// The package follows these rules:
//
//   - Nothing sleeps for a fixed time. Await polls until a condition holds or a deadline passes, and starting a process
//     waits for the line "ready: URL".
//   - The waits that several packages need, such as API.AwaitDeployments, are defined here and take their timeout as an argument.
//     A package has its own wait only if it checks something else, or must tolerate failed requests.
//   - Loopback ports are allocated in locked blocks, so tests of different packages or runs never share a port.
//   - Every process that a test starts is killed by PID when the test finishes. Processes finds the tasks of a work
//     directory in /proc, so a test can check for leftovers.
//   - The stderr of every process is kept and printed when a test fails.
package harness
