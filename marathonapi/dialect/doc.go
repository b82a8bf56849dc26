/*
Package dialect is what the APIs of jobs (metronome, chronos, workflows) have in common: the form of their tables of
routes, a request with its rights, dry runs and audit entries, and a reader of JSON bodies that is steered by struct
tags. Package marathonapi serves them beside Marathon's routes.
*/
package dialect
