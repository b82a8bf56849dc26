/*
Package metrics exports metrics with Marathon's names and in Marathon's two formats, JSON and Prometheus text, so that
existing dashboards keep working. The registry, counters and buckets come from prometheus/client_golang.
The file sample.go adds the features of Marathon's metrics library that Prometheus lacks: moving averages of rates, and
percentiles of a sample that is reset every few seconds.

Such percentiles can miss events between two scrapes. The most important timers are therefore also exported as histograms
with buckets, in the Prometheus format only. See bucketedTimers in names.go.

The series per app, job and etcd member are computed for each scrape. They bypass the library, and series.go writes their text format.

All other metrics are defined in one table (names.go) and exist from startup with the value zero. A chart of an event that has
not occurred yet therefore shows a flat line instead of no data.

	components ──Count, Time──► Registry ──► /metrics (JSON), /metrics/prometheus
	                               └──every interval──► StatsD, DataDog
*/
package metrics
