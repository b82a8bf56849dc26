// Package setup implements "stadion setup", which turns a machine into a part of a production cluster. Package
// installation describes the result.
//
// A run first examines the machine and the cluster without changing either. It then executes one list of steps, which is
// the same for the first machine and for a joining machine. No step records its progress. Each one checks the current
// state and adds only the missing parts, so a run that was killed at any point can be repeated.
//
// A joining server is an etcd learner until the last step. If an earlier step fails, the run removes the learner, and the
// quorum has never changed.
package setup
