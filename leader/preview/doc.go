/*
Package preview predicts the effects of a command by running the scheduler's machine on a copy of the state.

 1. The copy holds the specs of the command, those that a deployment, a release or a binding ties to them, and a few that
    wait for room (scope.go).
 2. A new machine applies the command. Simulated engines offer the free resources of the real agents (agents.go). Every launch,
    kill, check and secret succeeds, but tasks that fail their checks keep failing them, and unreachable agents do not return.
 3. The clock jumps from timer to timer until the machine rests (world.go). The command's own canaries are counted and promoted.
 4. The difference between the snapshot and the copy is the result (effect.go), together with the lowest number of available
    instances on the way (minimum.go). If work was already in progress, a second run without the command shows which part happens
    anyway.

The copy has no gateways, job runs or traffic, and it does not charge launches to a quota. A result therefore shows that
instances do not fit, but is no promise that they do.

The size of the copy and the effort of a preview are limited. If a limit is reached, or if the agents are not known, the result is an
estimate and says so (estimate.go).

The package does no I/O and only reads the snapshot, so it runs in the goroutine of the request.
*/
package preview
