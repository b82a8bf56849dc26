// Package overload tests that the built server withstands worst-case behavior of the Mesos master:
//
//   - floods of unwanted offers, offers that are rescinded while in use, and inverse offers (F19)
//   - status updates that are repeated ten times, arrive out of order, or concern unknown tasks or tasks of another
//     framework (F20)
//   - a burst of status updates when all agents reregister with a new master (F21)
//
// It also tests that the requests of one team cannot harm another team (F31). That test also limits the durations of requests.
//
// The setup is:
//
//	/call_stats of the master <-- stadion minimesos --simulated --faults_port --> floods, replays, storms
//	task history of the master           |
//	                              stadion server  <-- readers and a writer; every response is checked
//
// The tests follow these rules:
//
//   - The master counts the responses that it receives. Each offer must be answered exactly once (I8), and each update
//     must be acknowledged as often as it was sent (I9). The master's task history must show that no task was launched
//     twice, lost or terminated (I3, I4, R6).
//   - The length of a flood is measured in offers and updates, not in seconds. Durations and sizes are reported but not
//     checked. Only memory has a limit, and it is generous.
//   - The default sizes are small. "make test-long SIZE=full LONG=overload" passes the flags for the sizes in reliability.md.
package overload
