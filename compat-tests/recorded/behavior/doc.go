// Package behavior replays recordings of how Marathon 1.11 behaves over time: its calls to Mesos, its events, its task
// lists and its placement decisions. README.md describes the recordings.
package behavior
