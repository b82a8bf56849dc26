/*
Package marathonlb reads the requests of apps from the statistics of marathon-lb's HAProxy.

The leader runs one [Reader] for the flag --marathon_lb. Every five seconds, it requests /haproxy?stats;csv from each address, and passes
the requests since the previous response to the evidence of the package traffic. The scheduler never sees them, so they decide no release.

	targets.go     parses the flag, and finds the tasks of marathon-lb's app
	reader.go      polls the addresses, and reports those that are silent or unreadable
	statistics.go  parses HAProxy's CSV
	sample.go      recognizes reloads, and turns two responses into a sample
	results.go     derives the results of requests from HAProxy's counters
	latency.go     estimates latencies from HAProxy's moving average
	names.go       finds the apps and instances behind marathon-lb's names

In doubt, a request is omitted. That applies to the requests between the last response of an HAProxy process and its exit. If
HAProxy has several threads, its counters can change while it writes a response, so the number of failures can be slightly off.
*/
package marathonlb
