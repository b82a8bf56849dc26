// Package metrics triggers every operation that has a metric and then checks that each metric has changed.
// The few metrics that cannot change in a healthy run are listed with the reason.
package metrics
