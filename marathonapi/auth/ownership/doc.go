/*
Package ownership keeps teams from taking each other's hosts, paths, service ports, VIPs and other names.

Nothing about ownership is stored. A name belongs to the apps and pods whose definitions claim it, and the gateway's own
label parser determines those claims (see [routing.Claims]). A user may add a name only if that user may also update
every app from which the name would take traffic. An administrator therefore shares a name by deploying the definition
that uses it. A team keeps the names that it already has, so shared names and older conflicts block no change.

The scheduler rolls deployments back without a request that could be rejected. To make that safe, an app also holds the
names of every version that a rollback could restore, so no other team can take them in the meantime.
*/
package ownership
