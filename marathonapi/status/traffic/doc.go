/*
Package traffic holds the evidence about the requests of apps and pods, and decides whether they serve their users. Lists, diagnoses,
alerts and waiting commands only present its Verdict. The verdict never changes what runs. The comparison of two versions, which can
roll a release back, is in package deployments. The manual describes the behavior (docs/troubleshooting.md).

A source, such as a gateway, sends a sample of its counters every few seconds. Evidence adds the samples of all sources to a series of
short periods for each app and each instance. It lives in the leader's memory. Only the degradations are stored, so that a new
leader continues them (stored.go).

A degradation is a time in which the requests of an app or an instance harm its users. It ends when good responses return, when it
has had no sign for five minutes, or when all instances that it names are gone (recovery.go). It begins when one of these rules applies:

  - More requests fail than is usual for the app, and one burst does not explain them (errors.go, usual.go).
  - The good requests suddenly give way to slow, unanswered or rejected ones (shifts.go).
  - An instance fails more requests than its peers, or is much slower (peers.go).

A maintenance page is not an error if it began with a change of the app (maintenance.go).

The rules weigh the number of requests, so they need no configuration for quiet or busy sites. TestHealthyAppsRaiseNoAlert measures
how often they are wrong.
*/
package traffic
