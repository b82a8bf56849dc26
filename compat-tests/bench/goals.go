package main

// goal describes a measurement and its target. performance.md lists the same goals.
type goal struct {
	name        string
	description string
	unit        string  // empty for a ratio, a growth or a count
	target      float64 // applies at every size
	isMinimum   bool    // the value must be at least the target instead of at most
}

// environment is the kind of cluster that runs next to the benchmark. Each kind needs a run of its own, because
// Kubernetes would disturb the other measurements.
type environment int

const (
	local          environment = iota // no Kubernetes
	kubernetesAPI                     // an API server without kubelets
	kubernetesNode                    // a complete cluster with one real node
)

// suite is a group of measurements that share their setup.
type suite struct {
	needs environment
	run   func(*bench) error
	goals []goal
}

// suites lists all measurements. The Makefile recognizes those that need Kubernetes by the prefixes of their names. The name of a growth
// contains "growth".
//
// Some targets were chosen so that a normal run passes and a deliberately slow run fails, such as a run that encodes a list three times.
// They are agent-loss-cpu, health-check-cpu, list-deployments, list-queue and kubernetes-launch-rate.
//
// The targets of idle-cpu, list-gzip-cpu, suspend-cpu and scrape-cpu only detect regressions.
var suites = []suite{
	{local, (*bench).measureOperations, []goal{
		{name: "operations-growth", target: 1.1,
			description: "Growth of the CPU time of any command, request or page with its input"},
		{name: "operations-growth-one", target: 0.3,
			description: "Growth of the CPU time of an operation on one app, job or group with the rest of the estate"},
		{name: "operations-write-delay", target: 2,
			description: "Another client's slowest write during any operation, relative to that during a release without jobs"},
		{name: "list-old-version", target: 3,
			description: "CPU time of a polled list in any older compatibility version, relative to 1.11"},
		{name: "waiting-requests", target: 4,
			description: "Requests per second of a command that waits"},
		{name: "group-requests", target: 25,
			description: "Requests of any command on a group of 200 apps and 200 jobs"},
		{name: "unchanged-release-requests", target: 25,
			description: "Requests for deploying an unchanged directory"},
		{name: "unchanged-release-cpu", target: 1.3,
			description: "CPU time for deploying an unchanged directory, relative to validating it"},
		{name: "release-jobs-cpu", target: 1.5,
			description: "The server's CPU time for a release in which a tenth of the files are jobs, relative to one without them"},
	}},
	{local, (*bench).measureReleases, []goal{
		{name: "large-release-cpu", target: 12,
			description: "The server's CPU time for a release of 1,000 apps and 1,000 jobs, relative to one with 100 of each"},
		{name: "large-release-state", target: 12,
			description: "State that this release adds while it waits for its promotion, relative to the smaller one"},
		{name: "preview-during-release", target: 2,
			description: "CPU time for the preview of an unrelated app while the larger release waits, relative to before"},
	}},
	{local, (*bench).compareStart, []goal{
		{name: "start-cpu-nomad", target: 0.7,
			description: "CPU time of a command that needs no server, relative to Nomad's"},
	}},
	{local, (*bench).compareCreation, []goal{
		{name: "create-cpu-nomad", target: 0.5,
			description: "The server's CPU time for creating 200 apps by POST, relative to registering 200 jobs in Nomad"},
	}},
	{local, (*bench).measureLaunch, []goal{
		{name: "launch-rate", target: 0.5, isMinimum: true,
			description: "Launch rate of one large app, relative to a framework that does nothing but launch"},
		{name: "launch-cpu", target: 2,
			description: "CPU time of that launch, relative to the same framework"},
		{name: "launch-time", target: 40, unit: "s",
			description: "Time from the POST until all instances run, per 100,000 instances"},
		{name: "scale-down-time", target: 40, unit: "s",
			description: "Time to scale an app to zero, per 100,000 instances"},
	}},
	{local, (*bench).measureEstateLeader, []goal{
		{name: "idle-cpu", target: 2.9, unit: "% of a core",
			description: "CPU use while nothing changes in a company's estate"},
		{name: "first-minute-cpu", target: 0.1,
			description: "The leader's CPU time for the first minute at rest, relative to launching the estate"},
		{name: "list-gzip-cpu", target: 1.1,
			description: "CPU time of marathon-lb's list with gzip after one change, relative to only compressing it with compress/gzip"},
		{name: "suspend-cpu", target: 1,
			description: "CPU time of the server and a gateway for suspending all apps, relative to launching them"},
	}},
	{local, (*bench).measureScaleDown, []goal{
		{name: "scale-down-growth", target: 1.05,
			description: "Growth of the CPU time of the server and a gateway for scaling one app to zero with its instances"},
	}},
	{local, (*bench).measureDuringLaunch, []goal{
		{name: "small-launch-delay", target: 5,
			description: "Time to launch a small app during a large launch, relative to an idle server"},
		{name: "read-during-launch", target: 2,
			description: "p99 latency of reading an app with 100 tasks during a large launch, relative to /ping"},
	}},
	{local, (*bench).measureRollingRestart, []goal{
		{name: "rolling-restart-large", target: 1.5,
			description: "Time for a rolling restart in ten waves, relative to one offer cycle per wave"},
	}},
	{local, (*bench).measureWaves, []goal{
		{name: "rolling-restart-small", target: 1, unit: "s",
			description: "Time for a rolling restart in ten waves, with backoffSeconds 0"},
	}},
	{local, (*bench).measureAgentLoss, []goal{
		{name: "agent-loss", target: 1,
			description: "Time from the last of many lost agents until all tasks are replaced, relative to only launching them"},
		{name: "agent-loss-cpu", target: 4.5,
			description: "CPU time to replace those tasks, relative to a framework that only launches them"},
	}},
	{local, (*bench).measureHealthChecks, []goal{
		{name: "health-check-cpu", target: 1.4,
			description: "CPU time per HTTP health check, relative to a client that only sends the requests"},
	}},
	{local, (*bench).measureMemory, []goal{
		{name: "memory-per-app", target: 15, unit: "KiB",
			description: "Live heap that each further app of ten instances adds"},
	}},
	{local, (*bench).measureUnplaceable, []goal{
		{name: "unplaceable-cpu", target: 20, unit: "% of a core",
			description: "CPU use while instances fit on no agent and each agent sends an offer per second"},
	}},
	{local, (*bench).growthOfPending, []goal{
		{name: "offer-cpu-growth-waiting", target: 0.3,
			description: "Growth of the CPU time per offer with the number of waiting apps"},
	}},
	{local, (*bench).measureLists, []goal{
		{name: "list-apps", target: 2,
			description: "Time to list all apps, relative to a plain HTTP handler with the same bytes"},
		{name: "list-apps-unchanged", target: 1, unit: "ms",
			description: "Latency of a conditional request for the unchanged list of apps"},
	}},
	{local, (*bench).measureScrape, []goal{
		{name: "scrape-cpu", target: 3,
			description: "CPU time of a scrape by Prometheus, relative to listing the apps, both with gzip"},
	}},
	{local, (*bench).deploymentsAndQueue, []goal{
		{name: "list-deployments", target: 0.6,
			description: "Time to list the deployments, relative to decoding the response"},
		{name: "list-queue", target: 0.8,
			description: "Time to list the launch queue, relative to decoding the response"},
	}},
	{local, (*bench).growthOfVersions, []goal{
		{name: "update-growth-versions", target: 0.05,
			description: "Growth of the time to update an app with the number of its versions"},
	}},
	{local, (*bench).growthOfGroups, []goal{
		{name: "update-growth-groups", target: 0.1,
			description: "Growth of the time to update an app with the depth or the size of its group"},
	}},
	{local, (*bench).measureStreams, []goal{
		{name: "event-delay", target: 500, unit: "ms",
			description: "p99 delay of events with many subscribers"},
	}},
	{local, (*bench).deploymentEvents, []goal{
		{name: "deployment-event-bytes", target: 1024, unit: "B",
			description: "Size of the deployment events per launched instance"},
	}},
	{local, (*bench).measureStoredState, []goal{
		{name: "memory-per-instance", target: 1, unit: "KiB",
			description: "Live heap that each further running instance adds"},
		{name: "etcd-bytes-per-instance", target: 600, unit: "B",
			description: "Space in etcd per running instance"},
		{name: "failover-load", target: 5,
			description: "Time for a new leader to load the state, relative to only reading its keys"},
		{name: "reconciliation-time", target: 6, unit: "s",
			description: "Time for a new leader to reconcile all tasks, per 100,000 tasks"},
		// This allows for requests that wait for a busy core, but not for one that waits for the whole reconciliation.
		{name: "reconciliation-stall", target: 200, unit: "ms",
			description: "Slowest API response during that reconciliation"},
		{name: "memory-after-failover", target: 1.25,
			description: "Live heap of the new leader, relative to the leader that launched the instances"},
	}},
	{local, (*bench).measureAgedFailover, []goal{
		{name: "failover-with-history", target: 3,
			description: "Time of a planned failover with a long history, relative to one without"},
	}},
	{local, (*bench).measureEtcdGrowth, []goal{
		{name: "etcd-file-increase", target: 1.5,
			description: "Size of etcd's database after twice as many status changes, relative to its size before"},
	}},
	{local, (*bench).manyJobs, []goal{
		{name: "jobs-idle-cpu", target: 1.5,
			description: "CPU use with many jobs of which none is due, relative to an empty server"},
		{name: "jobs-burst-created", target: 0.5, unit: "s",
			description: "Time until the last run is created when many jobs are due at once"},
		{name: "jobs-burst-running", target: 3, unit: "s",
			description: "Time until the tasks of all those runs are running"},
		{name: "deploy-during-jobs", target: 2,
			description: "Time of a deployment while those runs start, relative to an idle server"},
		{name: "deploy-with-waiting-jobs", target: 1.5,
			description: "Time of a deployment while many runs fit on no agent, relative to an idle server"},
	}},
	{local, (*bench).compareProxies, []goal{
		{name: "proxy-rate-bare", target: 0.85, isMinimum: true,
			description: "Request rate of the gateway with reused connections, relative to a bare httputil.ReverseProxy"},
		{name: "proxy-rate-traefik", target: 1.2, isMinimum: true,
			description: "Request rate of the gateway with reused connections, relative to Traefik 3"},
		{name: "proxy-rate-haproxy", target: 0.6, isMinimum: true,
			description: "Request rate of the gateway with a connection per request, relative to marathon-lb's HAProxy"},
	}},
	{local, (*bench).measureGatewayTable, []goal{
		{name: "gateway-dns-rate", target: 0.2, isMinimum: true,
			description: "DNS responses per second of the gateway's CPU time, relative to a server that only echoes the query"},
		{name: "gateway-update-delay", target: 100, unit: "ms",
			description: "p99 delay from a task's event until the gateway has applied it"},
	}},
	{local, (*bench).measureGatewayFollowing, []goal{
		{name: "gateway-cpu-launch", target: 1,
			description: "CPU time of a gateway while one large app is launched, relative to the server"},
		{name: "gateway-cpu-deletion", target: 1,
			description: "CPU time of a gateway while that app is deleted, relative to the server"},
	}},
	{local, (*bench).measureGatewayScaleDown, []goal{
		{name: "gateway-cpu-scale-down", target: 1.3,
			description: "CPU time of scaling a large app to zero in stadion dev with a gateway, relative to none"},
	}},
	{local, (*bench).measureEstateGateway, []goal{
		{name: "gateway-cpu-many-apps", target: 1,
			description: "CPU time of a gateway while an estate is launched and suspended, relative to the server"},
		{name: "gateway-idle-cpu", target: 1, unit: "% of a core",
			description: "CPU use of a gateway while nothing changes in an estate"},
		{name: "gateway-change-growth", target: 0.3,
			description: "Growth of a gateway's CPU time for scaling one app with the number of apps"},
		{name: "gateway-memory-traefik", target: 0.8,
			description: "Resident memory of a gateway after those changes, relative to Traefik 3 with the same routes"},
	}},
	{local, (*bench).measureAgents, []goal{
		{name: "agents-cpu", target: 5,
			description: "The leader's CPU time for restarting 100 apps with a gateway on every agent, relative to none"},
		{name: "agents-gateway-memory", target: 36, unit: "MiB",
			description: "Private memory of an agent's gateway with 1,000 apps of 5 instances"},
		{name: "agents-failover", target: 2,
			description: "Time from the election until the gateways of all agents are current, relative to their bare TLS handshakes"},
		{name: "agents-failover-latency", target: 2000, unit: "ms",
			description: "Slowest response of the new leader while the agents reconnect"},
	}},
	{local, (*bench).measureTakeover, []goal{
		{name: "takeover-memory", target: 2048, unit: "MiB",
			description: "Peak resident memory of a server that takes over apps with 50 versions and 6 tasks each"},
		{name: "takeover-quiet", target: 3,
			description: "Time for which Marathon must not change, relative to reading and decoding its current state once"},
		{name: "takeover-quiet-history", target: 1.5,
			description: "That time with 50 versions per app, relative to the time with one"},
	}},
	{kubernetesAPI, (*bench).measureKubernetesOperations, []goal{
		{name: "kubernetes-operations-growth", target: 1.1,
			description: "Growth of the CPU time of a read or a move with its input, in an estate on Kubernetes"},
		{name: "kubernetes-operations-growth-one", target: 0.3,
			description: "Growth of the CPU time of a read or a move of one app or group with the rest of that estate"},
	}},
	{kubernetesAPI, (*bench).measurePodCreation, []goal{
		{name: "kubernetes-launch-rate", target: 0.6, isMinimum: true,
			description: "Rate of creating pods with direct binding, relative to a minimal client"},
	}},
	{kubernetesAPI, (*bench).largeCluster, []goal{
		{name: "kubernetes-memory", target: 4, unit: "KiB",
			description: "Live heap per pod beyond that of a task on Mesos"},
		{name: "kubernetes-idle-cpu", target: 2, unit: "% of a core",
			description: "CPU use while nothing changes in a large cluster"},
		{name: "kubernetes-start-time", target: 6, unit: "s",
			description: "Time from the start of a server until it knows all nodes and pods, per 10,000 pods"},
	}},
	{kubernetesNode, (*bench).compareWithDeployment, []goal{
		{name: "versus-deployment-update", target: 1.2,
			description: "Time for a rolling update with 20% surge, relative to a Kubernetes Deployment"},
		{name: "versus-deployment-replacement", target: 1.2,
			description: "Time to replace a deleted pod, relative to a Kubernetes Deployment"},
		{name: "versus-deployment-launch", target: 1.2,
			description: "Time to launch an app, relative to a Kubernetes Deployment"},
	}},
}
