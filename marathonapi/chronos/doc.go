/*
Package chronos speaks the API of Chronos 3.0 and 2.x (chronos.md beside it). It translates bodies into core.Job and
commands of the machine, rows into answers, and events into notifications of a job's owners.
*/
package chronos
