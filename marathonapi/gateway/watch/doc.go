// Package watch keeps the routing table up to date. It lists the apps of Stadion or Marathon, follows the event stream,
// resolves host names and saves the state for the next start.
//
// One goroutine owns the state. API requests, DNS lookups, probes and file writes run in the background and send their
// results to that goroutine, so they never delay the handling of a task event.
//
// At most one read of the API is in progress at a time. Task events that arrive during a read are applied immediately.
// They are applied again when the read finishes, because the result of the read may be older than the events. Applying
// an event twice is safe because task states only advance, from staging to running to killing to terminated.
//
// The gateway reports to the leader every few seconds (report.go). A report names the last event that the routes reflect
// (staleness.go), and the leader kills a serving task only after all registered gateways have passed its
// instance_stopping_event. The response names an event that the stream must have reached. If it has not, the stream
// belongs to a frozen or replaced server, and the gateway abandons it together with the running read.
//
// The gateway of an agent neither reads the API nor follows events. It receives the state and reports over one connection
// (agent_feed.go), and shares everything else with a public gateway.
package watch
