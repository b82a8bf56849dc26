// Package handover moves jobs between Stadion and a running Metronome or Chronos, which it calls the old scheduler.
//
// [Connect] reads the jobs of the old scheduler. A [Migration] then imports them as paused copies, takes them over, or returns
// them. A job is never enabled in both schedulers, and a handover that was interrupted can be repeated in either direction. The
// package reaches Stadion only through the interface [Cluster].
package handover
