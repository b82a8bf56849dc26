/*
Package traffic tests that the built binary judges a release by its responses.

Each test starts one "stadion dev" and releases several apps at the same time, each under 20 requests per second. The verdicts come
from the exit code of "stadion deploy" and from the responses that the client receives.

The flag -traffic.long raises the number of releases from 6 to 46 on Mesos, and from 2 to 12 on Kubernetes ("make test-long
LONG=release-traffic"). That target also provides the cluster for the test on Kubernetes.
*/
package traffic
