/*
Package calendar computes the times at which a schedule is due. It supports cron expressions as Metronome parses them
and ISO 8601 repeating intervals as Chronos parses them. It never reads a clock.

The cron library matches fields against a wall clock without daylight saving time. This package handles offset changes
in the same way for both kinds of schedule: a time of day that is skipped is postponed by the length of the gap, and a
time of day that occurs twice is due only the first time.
*/
package calendar
