/*
Package metronome speaks the API of DC/OS Metronome 0.6 (metronome.md beside it). It only translates: bodies into
core.Job and commands of the machine, rows into answers.
*/
package metronome
