// Package placement tests where the built server places real tasks. It covers every constraint operator, roles, fixed
// ports, and agents that are drained, are removed permanently or return.
//
//	app + constraint --> stadion --> agents 0..n  (hosts 127.0.0.1 .., attribute rack:r0 ..)
//	                        |
//	                  /v2/queue reports why the remaining instances are waiting
//
// The tests follow these rules:
//
//   - A test waits for each expected placement. To show that a placement does not happen, it checks the count of
//     declined offers for that reason in the queue's offer summary.
//   - The constraint tests share one server, because their apps do not affect each other.
package placement
