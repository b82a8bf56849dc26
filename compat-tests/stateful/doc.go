// Package stateful tests the workloads that are hardest to move to another scheduler: pods, whose containers start and
// stop together, and services that keep data on an agent.
//
//	stadion (killed at random) --> minimesos (killed, same work_dir) --> counter.sh
//	                                   |                                   | flock, append
//	                             GET /slaves: reservations            data/count, data/second
//
// The tests follow these rules:
//
//   - The data is checked directly. The counter's numbers must have no gaps or repetitions, and a second writer would
//     have left a marker file.
//   - Reservations and volumes are checked at the master, not through the server's API.
package stateful
