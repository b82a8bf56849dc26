// Package crash repeatedly kills the server with SIGKILL at random points in an app's lifecycle and restarts it, while
// etcd and the cluster keep running.
//
//	script  runs operations in sequence and retries each until it is known to have succeeded; then
//	        checks that all deployments finish, that the app has the expected tasks, and that the
//	        tasks in the API match the processes on the machine one to one
//	killer  runs concurrently: waits a random time, kills the server, restarts it, and repeats
//
// The tests check these invariants:
//
//   - Every acknowledged write is present.
//   - Every deployment finishes.
//   - Every running task is known to the API (no orphans).
//   - No task has two processes (no duplicates).
//   - A task keeps the same process for as long as it is listed, unless an operation replaces it.
//
// The kill times are derived from a seed, which is printed. Use -crash.seed to repeat them, as far as the machine's
// timing allows.
package crash
