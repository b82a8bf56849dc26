/*
Package autoscale adjusts the instance counts of apps to their load. It is a client of the API that runs in the leader.
The manual describes its behavior (docs/autoscaling.md).

	GET /v2/autoscalers ─► measure ─────────────► history.evaluate ─► POST /v2/changes
	                       (/v2/usage, Prometheus)

Measurements are converted to a demand, which is the fractional number of instances at which a metric would meet its
target. The history of an app holds its recent demands and changes, and decides on the next count without any I/O.

The package stores nothing. A new leader starts each history with the current count, which delays scaling down.
Autoscaling also pauses after a user changes the count. That pause is stored with the app's version and reported by the
API, so it survives a failover and a release. A change of the policy or a suspension of the app also resets the history.

# Measuring the load

CPU and memory targets use only the instances that have started, which package usage decides.

  - An instance that has not started, is in a crash loop or is being stopped adds no load.
  - A started instance without a sample is assumed to have the average load. For one minute after a deployment, it is instead
    assumed to have no load if the others are above the target, because their samples may include load that it has taken over.
  - An app is not scaled down while its started instances, or its ready instances, are at or above the target.

# Changing the count

Each request names the version that the autoscaler evaluated, and fails if the app has changed since. The resulting deployment
does not lock the app, is never rolled back automatically, and uses the shares of the app's owner. Its versions never evict
the versions that users created. An app that has finished its part of a larger deployment is scaled in a second deployment.

Packages marathonapi/definitions and deployments keep the count during a release and a rollback (autoscale.go in both).
*/
package autoscale
