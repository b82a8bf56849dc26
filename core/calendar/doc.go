/*
Package calendar says when a schedule is due: cron expressions as Metronome reads them, and repeating intervals of ISO
8601 as Chronos does. It never reads a clock.

The cron library matches fields against a wall clock that knows no summer time. What happens when a zone changes its
offset is decided here, alike for both kinds (J-22, J-66): a time of day that is skipped comes as much later as the gap
is long, and of one that is repeated the first pass counts.
*/
package calendar
