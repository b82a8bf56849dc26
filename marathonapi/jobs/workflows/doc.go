/*
Package workflows implements /v1/workflows, which the manual describes. A workflow is a graph of steps,
and each of its runs is independent of the others. The API uses Metronome's formats for schedules, for error
bodies, and for the "run" object of a step.
*/
package workflows
