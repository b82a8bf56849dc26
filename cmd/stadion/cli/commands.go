package cli

// startSection is the first section of the help.
const startSection = "Get started"

// The sections of the help that are meant for operators.
const (
	clusterSection = "Manage the cluster"
	serverSection  = "Run and maintain a server"
)

// helpSections lists the commands in the order in which the help shows them.
var helpSections = []struct {
	name     string
	commands []command
}{
	{startSection, setupCommands},
	{"Inspect apps and jobs", inspectCommands},
	{"Change and run apps and jobs", changeCommands},
	{clusterSection, clusterCommands},
}

var inspectCommands = []command{
	{use: "list [WORD…]", short: "List apps, or search by name, URL, image or secret", bind: withOptions((*invocation).list),
		hasOutput: true, complete: completeFilters, suggestFor: []string{"status", "ps", "apps", "ls", "get", "top", "search", "find"},
		long: `Each WORD filters the apps, pods and jobs. A plain word matches any part of an
ID, image, secret name or host name. A URL finds the app that serves it, and its
agents. team:shop matches a label. You can also filter by status (is:failing),
kind (is:pod, is:job), image (image:node:18), secret (secret:db-password), agent
(host:node-07) or user (by:ben). An unknown filter is an error.

With --watch, CPUS and MEMORY show the measured usage and the amount that the
running instances request. --sort cpus and --sort mem list the largest users
first.`},
	{use: "show ID [RUN]", short: "Show an app, pod, group, job or run", bind: withOptions((*invocation).show),
		hasOutput: true, needs: manualConnect, complete: completeAppsAndJobs, suggestFor: []string{"describe", "inspect"},
		long: `Use ID@VERSION to show an earlier version, as in /shop/web@v3. The version of a
group is a timestamp. Read-only commands also accept the last segment of an ID
if it is unique, such as web.

For an app, pod or group, the output summarizes the charts of the web UI: the
requests, errors, latency, CPUs and memory of up to a day. --since selects
another period. More than a day needs a server with --prometheus_file.

With --diff, the exit code is 0 if there are no differences, 1 if there are any,
and 2 or higher if the comparison fails:

  stadion show /shop/web@2.41.0 --diff /shop/web        Compare versions
  stadion show /shop@staging --diff /shop@production    Compare contexts`},
	{use: "why [ID|URL]", short: "Find what is broken, and explain how to fix it", run: (*invocation).whyMemberOrOther,
		hasOutput: true, complete: completeAppsAndJobs,
		long: `For a group, or without an ID, this lists the apps and jobs that have a problem.
For an app that is working now, it lists the restarts of the last 24 hours.
For a host name or URL, it explains the apps that serve that site.`},
	{use: "logs [ID] [RUN]", short: "Print the logs of an app, pod, group, task or job", bind: withOptions((*invocation).logs),
		complete: completeAppsAndJobs, suggestFor: []string{"task logs", "job logs"},
		long: `For an app or a group, this merges the lines of up to 50 tasks by time. With -f,
it waits for the first instance and also follows those that start later. Notes
on stderr say which lines are omitted or cannot be ordered. The default ID is /,
the group of all apps and jobs.

--grep, --since and --until examine the last 4 MiB of each stream, and include
terminated tasks. With --tail all, they examine whole logs. Use --ended to read
only the task that failed or terminated last.

For a job, this prints the logs of RUN. The default is the latest run. For a
group, it prints the logs of its apps and pods and the latest run of each job.`},
	{use: "history [ID]", short: "Show what happened and who did it, or follow events", bind: withOptions((*invocation).history),
		hasOutput: true, complete: completeAppsAndJobs, suggestFor: []string{"events"},
		long: `The history of an app, a group or the whole cluster lists releases, scaling,
deletions, crashes, jobs, secrets, agents and alerts, newest first. It ends by
saying how far back it reaches. For a job, it lists the runs and the changes.

For an app or pod, each release has its outcome. A failed one has its cause and
its failed task, and a rollback has the changes that it undoes.`},
}

var changeCommands = []command{
	{use: "deploy FILE…|DIR|-", short: "Create or update apps and jobs from files", bind: withOptions((*invocation).deploy),
		hasOutput: true, needs: manualConnect, suggestFor: []string{"up", "apply"},
		long: `The files contain apps, pods and jobs, or a single group, in JSON or YAML. The
server accepts all apps and pods or none. Apps without a dependency or a common
new image are rolled back separately. Omitted fields are reset, except the
number of instances. A failing or waiting deployment of the apps is replaced.
A directory includes its subdirectories.

The command waits until the new instances have stayed healthy for 10 seconds, or
until the canaries are ready to promote. The release fails if a new instance
exits, does not fit or stays unhealthy, or if it stops making progress. The app
then returns to its stable version, unless it is new or has persistent volumes.

A group file deletes the apps that it omits. That requires a confirmation, or
--yes if there is no terminal.

The server saves the jobs and prunes when all changed apps have been promoted
and have succeeded, even if the command has exited by then.

A definition with a "steps" field is a workflow, one with a "run" field is a
Metronome job, and one with a "name" instead of an "id" is a Chronos job. A
Metronome job keeps its schedule unless the file has a "schedules" field.

Exit codes
  0    Success
  1    The deployment failed
  2    Invalid argument or file
  3    Timed out without a rollback (the deployment continues)
  4    Authentication failed or permission denied
  5    Another deployment conflicts with this one
  6    No server is reachable
  130  Interrupted with Ctrl-C (the deployment continues)`},
	{use: "set ID [FIELD=VALUE…]", short: "Change fields of an app or pod, or edit it", bind: withOptions((*invocation).set),
		hasOutput: true, complete: completeApps,
		long: `A dash after a name removes the field, or resets it to its default:

  stadion set /shop/web mem=1024 image=shop/web:2 env.COLOR=blue
  stadion set /shop/web env.COLOR- healthChecks-

An index selects an element of a list. The next unused index adds an element:

  stadion set /shop/web 'healthChecks[0].path=/healthz' 'constraints[1]-'`},
	{use: "scale ID… N", short: "Change the number of instances (0 suspends)", bind: withOptions((*invocation).scale),
		hasOutput: true, complete: completeApps, suggestFor: []string{"stop", "start", "suspend"},
		long: "N is a count (30), a difference (+5 or -2) or a factor (3x).\n" +
			"The value previous resumes a suspended app or group with its earlier counts."},
	{use: "restart ID…", short: "Replace all instances with a rolling restart", bind: withOptions((*invocation).restart),
		hasOutput: true, complete: completeApps},
	{use: "promote ID", short: "Continue a release whose canaries are ready", bind: withOptions((*invocation).promoteDeployment),
		complete: completeDeployments, suggestFor: []string{"deployment promote"},
		long: `ID is the full ID of an app, such as /shop/web, or a prefix of a deployment ID.
For a group, the command promotes all of its canaries, or none if one of them is
not ready. The jobs of the release are saved when all of its apps succeed.`},
	{use: "rollback ID [VERSION]", short: "Return to an earlier version, or undo a deployment",
		bind: withOptions((*invocation).rollback), hasOutput: true, complete: completeApps,
		long: `For an app or pod, VERSION is a number (v3), a name or a timestamp. The default
is the last healthy version. A rollback replaces a running deployment of the app
and keeps the current number of instances. It can also restore a deleted app,
job or group.

For a group, the command undoes the running deployments, or else the latest
release, for all apps, pods and jobs. VERSION selects a release by the timestamp
that "stadion deploy" prints. For a running deployment, the command undoes all
of its changes. In both cases, it deletes the apps and jobs that are new.`},
	{use: "delete ID…", short: "Delete apps, pods, jobs or whole groups", bind: withOptions((*invocation).delete),
		hasOutput: true, complete: completeAppsAndJobs, suggestFor: []string{"rm", "remove", "destroy"}},
	{use: "move ID --to ENGINE", short: "Move apps and jobs between Mesos and Kubernetes",
		bind: withOptions((*invocation).move), complete: completeAppsAndJobs,
		long: `ID is an app, pod, job or group. A group includes its jobs. Use /jobs to move
all jobs and nothing else.

New instances start on the target engine before the old ones stop. Dependencies
move first and jobs move last. The server judges each move like a release,
and rolls the app back if it fails. Apps with persistent volumes
are not moved. Running the command again resumes a move.

The server stores the engine beside the definition, so deploying your unchanged
files moves nothing back. New apps in a moved group start on its engine.`},
	secretCommand,
	{use: "run JOB [NAME=VALUE…]", short: "Run a job now, or a one-off command (--from)", bind: withOptions((*invocation).runJob),
		hasOutput: true, complete: completeJobs, suggestFor: []string{"job run"},
		long: `Each NAME=VALUE argument sets a parameter of a workflow.

With --from, the arguments are a command. It runs once with the image,
environment, secrets, networks and resources of an app, and its log is printed.
One quoted argument, such as 'ls /app', bypasses the image's entry point.
Ctrl-C and --timeout stop the command. A file allows a migration before its
release:

  stadion run --from web.yaml --var tag=2.1 -- ./manage.py migrate

With --volumes, the command runs once for each instance of a suspended app, with
its volumes, its member's number and its reserved CPUs and memory. It stops at
the first failure.`},
	{use: "exec ID [COMMAND…]", short: "Run a command or a shell in a running task", bind: withOptions((*invocation).exec),
		complete: completeApps, suggestFor: []string{"task exec", "ssh", "shell"},
		long: `ID is an app, a pod, a task, or a member such as /shop/etcd/2. Put flags before
ID, because everything after it is part of COMMAND. The exit code is that of
COMMAND.`},
}

var clusterCommands = []command{
	{use: "task", short: "Inspect and kill tasks", subcommands: taskCommands,
		long: `TASK is a task ID, an instance ID, or the five-character short ID that
"stadion show" prints. A suffix, as in 3c735.1, selects one launch of that
instance.`},
	{use: "deployment", short: "Inspect and control deployments", subcommands: deploymentCommands,
		long: `DEPLOYMENT is a prefix of a deployment ID, or the full ID of an app that the
deployment affects, such as /shop/web. To continue or undo a deployment, give
its ID to "stadion promote" or "stadion rollback".`},
	jobCommand,
	{use: "agent", short: "Inspect and drain agents", subcommands: []command{
		{use: "list [WORD…]", short: "List agents and their resource usage", run: (*invocation).listAgents, hasOutput: true},
		{use: "show NODE", short: "Show an agent and the instances that run on it", run: (*invocation).showAgent,
			hasOutput: true, complete: completeAgents},
		{use: "drain NODE", short: "Move instances off an agent (--end stops draining)",
			bind: withOptions((*invocation).drain), complete: completeAgents},
	}},
	volumeCommand,
	autoscaleCommand,
	{use: "cluster", short: "Check the cluster's health and expiry dates", run: (*invocation).showCluster, hasOutput: true,
		needs: manualConnect, suggestFor: []string{"certificates", "certs", "expiry"},
		long: `The command names each problem and its remedy, and exits with code 1 if there is
one. The servers and the etcd members are shown only with the system permission.
On a server, "sudo stadion cluster" needs neither a login nor a quorum.

It also lists the certificates and API tokens that expire next, and counts the
apps that need attention. Those apps do not affect the exit code.`,
		subcommands: []command{
			alertsCommand,
			capacityCommand,
			{use: "abdicate", short: "Make the leader step down and trigger an election",
				bind: withOptions((*invocation).abdicate)},
			{use: "end-safe-mode", short: "End safe mode and replace the lost instances",
				bind: withOptions((*invocation).endSafeMode)},
			compatCommand,
			{use: "api [METHOD] PATH [FILE]", short: "Send a request to the HTTP API", run: (*invocation).callAPI},
		}},
	tokenCommand,
	backupCommand,
	restoreCommand,
}

var taskCommands = []command{
	{use: "list [ID]", short: "List all tasks, or those of an app, pod or group", bind: withOptions((*invocation).listTasks),
		hasOutput: true, complete: completeApps},
	{use: "show TASK", short: "Show a task's recent logs, history and environment", run: (*invocation).showTask,
		hasOutput: true, complete: completeTasks},
	{use: "kill TASK…", short: "Kill tasks", bind: withOptions((*invocation).killTasks), hasOutput: true,
		complete: completeTasks,
		long: `Killed tasks are replaced unless you use --scale. To kill all tasks of an app,
give its full ID, such as /shop/web. For a member, append its number, as in
/shop/etcd/2.`},
	{use: "retry ID", short: "Skip an app's backoff delay and launch tasks now", run: (*invocation).retry,
		complete: completeApps},
	{use: "files TASK [DIR]", short: "List the files in a task's sandbox", bind: withOptions((*invocation).listFiles),
		hasOutput: true, complete: completeTasks},
	{use: "download TASK FILE", short: "Write a file from a task's sandbox to stdout",
		bind: withOptions((*invocation).download), complete: completeTasks},
	{use: "unknown", short: "List tasks that belong to no instance", run: (*invocation).listUnknownTasks,
		hasOutput: true},
	{use: "kill-unknown TASK…", short: "Kill tasks that belong to no instance",
		bind: withOptions((*invocation).killUnknownTasks)},
}

var deploymentCommands = []command{
	{use: "list [ID]", short: "List active deployments, stuck ones first", bind: withOptions((*invocation).listDeployments),
		hasOutput: true, complete: completeApps},
	{use: "show DEPLOYMENT", short: "Show a deployment's steps and what it is waiting for", run: (*invocation).showDeployment,
		hasOutput: true, complete: completeDeployments},
	{use: "wait DEPLOYMENT", short: "Wait for a deployment to finish", bind: withOptions((*invocation).waitForDeployment),
		complete: completeDeployments},
	{use: "weight DEPLOYMENT N", short: "Send N percent of the traffic to the canaries",
		run: (*invocation).setCanaryWeight, complete: completeDeployments},
	{use: "stop DEPLOYMENT", short: "Cancel a deployment without rolling it back", run: (*invocation).stopDeployment,
		complete: completeDeployments, suggestFor: []string{"cancel"}},
}

var setupCommands = []command{
	{use: "init [ID]", short: "Print an example definition of an app or job", bind: withOptions((*invocation).printExample),
		needs: noServer,
		long: `Without --image, the example serves a web page with the agent's python3.
To deploy it, run: stadion init | stadion deploy -`},
	validateCommand,
	{use: "login [URL]", short: "Save a server's URL and your credentials as a context",
		bind: withOptions((*invocation).login), needs: manualConnect,
		long: `The new context becomes the current context. It is named after the cluster
unless you set a name with --context.

If the server has single sign-on, you log in with a browser, and the session
lasts 12 hours. To log in with a password instead, use --user.`},
	{use: "context", short: "Show, switch or log out of saved servers",
		long: `Commands use the first of these that is set: --server, --context, STADION_URL,
MARATHON_URL and the current context. The default is http://127.0.0.1:8080.
If you give a URL, the credentials come from STADION_USER and STADION_PASSWORD,
or otherwise from a context with the same URL. A token in STADION_TOKEN or
STADION_TOKEN_FILE replaces all credentials except those of --context or a URL.

Contexts and their passwords are stored in ~/.config/stadion/config.yaml, or in
the file that STADION_CONFIG names. Only you can read the file.`,
		subcommands: []command{
			{use: "list", short: "List saved contexts", run: (*invocation).listContexts, hasOutput: true, needs: noServer},
			{use: "show", short: "Show the current user and their permissions", run: (*invocation).whoAmI, hasOutput: true,
				needs: manualConnect},
			{use: "use NAME", short: "Set the current context", run: (*invocation).useContext, needs: noServer,
				complete: completeContexts},
			{use: "delete NAME", short: "Log out, and delete a context with its credentials", run: (*invocation).deleteContext,
				needs: noServer, complete: completeContexts},
		}},
	{use: "completion SHELL", short: "Print the completion script for bash, zsh or fish", run: (*invocation).printCompletion,
		needs: noServer, complete: completeFrom("bash", "zsh", "fish"),
		long: `The deb and rpm packages install the completion. Otherwise, add the line for
your shell to its startup file. Bash also needs the package bash-completion.

  source <(stadion completion bash)
  source <(stadion completion zsh)
  stadion completion fish | source`},
}
