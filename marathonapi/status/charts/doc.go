/*
Package charts holds the figures behind the charts of the web UI and their summary in "stadion show". The manual describes the behavior
(docs/monitoring.md).

The leader adds its measurements to a Store, which keeps a day in rings of a fixed size. A Meter first converts the counts of the gateways
to rates. Nothing is written to etcd, so a new leader starts without data. An Archive reads the time before that from the operator's
Prometheus, which has scraped the same figures from the servers and the gateways. Both return Series on the same Axis, and Store.Read
joins them.

The package checks no permissions. Its caller lists the apps that the user may view, and the queries name exactly those apps.

# Adding a figure

 1. Add it to the constants of Figure, and its query to Archive.expression.
 2. Record it in the Store. TestDayOfFiveThousandAppsFits shows whether it still fits.
 3. Add a types.Quantity, and build its chart in marathonapi/status/charts.go. The web UI and the command line show every chart.
*/
package charts
