/*
Package probe runs health and readiness checks. It takes the state machine's Probe effects, queries the tasks over HTTP,
HTTPS or TCP, and posts the results back as events.

	Apply(start, stop) ──► heap of due times ──one goroutine──► at most MaxInFlight probes ──► post(HealthReport …)

The second probe of each health check runs early by a random fraction of the interval. From then on, the probes of
instances that were launched together are spread across the interval. A probe that finds no free slot waits, and is
neither dropped nor duplicated. The timeout covers the whole probe, including the connection and the response body.

The leader's own delays do not count against a task. They extend the timeout, and a probe that still fails late is repeated
once before its result is reported.

Apps share the slots fairly (see [fair.Queue]). A probe counts as slow once it has run for more than a second. While
other probes are waiting for a slot, slow probes may hold only three quarters of the slots. Slow probes beyond that
limit are canceled without a result and run again later.
*/
package probe
