/*
Package metronome implements the API of DC/OS Metronome 0.6. metronome.md lists what its clients rely on. The package has
no scheduling logic. It translates requests into core.Job values and state machine commands, and it builds responses
from the stored state.
*/
package metronome
