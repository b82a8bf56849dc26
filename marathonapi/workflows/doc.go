/*
Package workflows speaks /v1/workflows: graphs of steps, each run of which is a unit of its own (jobs.md 9). What a step
runs, schedules and the bodies of errors are Metronome's.
*/
package workflows
