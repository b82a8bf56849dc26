/*
Package chronos implements the API of Chronos 3.0 and 2.x. chronos.md lists what its clients rely on. The package translates
requests into core.Job values and state machine commands, and it builds responses from the stored state. It also
notifies a job's owners about events such as failed runs.
*/
package chronos
