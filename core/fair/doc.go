/*
Package fair shares limited capacity between the apps and users of one server, so that no single app or user can exhaust
it.

The package offers two policies. [CanAcquire] is for capacity that a client holds for some time, such as log streams and
running deployments. A request that exceeds the client's share is rejected. [Queue] is for work that the server performs
on behalf of apps, jobs and users, such as health checks, notifications and API requests. This work waits in a queue, and
its owners take turns.
*/
package fair
