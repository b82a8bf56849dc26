// Package scenarios tests the behavior that Marathon users rely on across several requests. It covers the scenarios of
// Marathon's own integration and system tests, using one stadion dev with real tasks. The scenarios run in parallel,
// each under its own ID. They share one event stream that is recorded from the start, so no scenario can miss an event
// by subscribing too late.
//
// The package contains only scenarios that no other package covers. Upgrades, readiness and health under load are in
// proxies, rolling and e2e. Volumes are in stateful, lost agents and constraints are in placement, and leader changes
// are in cluster and crash.
package scenarios
