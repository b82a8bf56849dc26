package cli

// helpSections lists the commands in the order in which the help shows them.
var helpSections = []struct {
	name     string
	commands []command
}{
	{"Inspect apps", inspectCommands},
	{"Change apps", changeCommands},
	{"Manage the cluster", clusterCommands},
	{"Get started", setupCommands},
}

var inspectCommands = []command{
	{use: "list [WORD…]", short: "List apps and pods", run: (*invocation).listApps,
		flags: "sort limit output", complete: completeFilters, suggestFor: []string{"status", "ps", "apps", "ls", "get"},
		long: `Each WORD filters the list. A plain word matches any part of an ID, and
team:shop matches a label. You can also filter by status (is:failing), kind
(is:pod), image (image:web), agent (host:node-07) or user (by:ben).`},
	{use: "show ID", short: "Show the details of an app, pod or group", run: (*invocation).show, flags: "definition output",
		complete: completeApps,
		long: `Use ID@VERSION to show an earlier version, as in /shop/web@v3. Read-only
commands also accept the last segment of an ID if it is unique, such as web.`},
	{use: "why ID", short: "Explain an app's problem and how to fix it", run: (*invocation).why, flags: "output",
		complete: completeApps},
	{use: "logs ID", short: "Print the logs of an app, pod or task", run: (*invocation).logs,
		flags: "follow ended tail stream container", needs: onlyStadion, complete: completeApps,
		long: `For an app, this prints the logs of up to 10 instances, least healthy first.
With -f, it waits for the first instance and also follows those that start
later. Use --ended to read the logs of a task that has terminated.`},
	{use: "history [ID]", short: "Show the history of changes and who made them", run: (*invocation).history,
		flags: "limit output", complete: completeApps},
	{use: "diff A [B…]", short: "Compare versions, apps, groups or files", run: (*invocation).diff,
		flags: "output", needs: manualConnect,
		long: `  stadion diff web.json ./more                   Preview a deployment of files
  stadion diff /shop/web@2.41.0 /shop/web        Compare versions (ID@VERSION)
  stadion diff /shop@staging /shop@production    Compare clusters (ID@CONTEXT)

The exit code is 0 if there are no differences and 1 if there are any.`},
	{use: "events [ID]", short: "Stream events as they happen", run: (*invocation).events, flags: "type output",
		complete: completeApps},
	{use: "top [WORD…]", short: "Show the status and resource usage of apps, live", run: (*invocation).top, flags: "sort",
		needs:    onlyStadion,
		complete: completeFilters,
		long: `CPUS and MEMORY show the measured usage and the amount that the running
instances request. --sort cpus and --sort mem list the largest users first.`},
	{use: "open [ID]", short: "Open the web UI in a browser", run: (*invocation).open, complete: completeApps},
}

var changeCommands = []command{
	{use: "deploy FILE…|DIR|-", short: "Create or update apps, pods or a group from files", run: (*invocation).deploy,
		flags: deployFlags + " strict", needs: manualConnect,
		long: `The files contain either apps and pods or a single group, in JSON or YAML. The
server accepts all of them or none. Apps that do not depend on each other are
deployed and rolled back separately. Omitted fields are reset, except the number
of instances. A failing or waiting deployment of the same apps is replaced.

Without --wait, the command waits up to 8 seconds for the new instances, watches
them for 5 more, and fails if one of them exits, fits no agent, or is unhealthy
after its grace period. Use --wait=false to return immediately. With --canary,
it returns when the canaries are ready to promote.

A group file deletes the apps that it omits. That requires a confirmation, or
--yes if there is no terminal.

Exit codes
  0    Success
  1    The deployment failed
  2    Invalid argument or file
  3    Timed out (the deployment continues)
  4    Authentication failed or permission denied
  5    Another deployment conflicts with this one
  6    No server is reachable
  130  Interrupted with Ctrl-C (the deployment continues)`},
	{use: "rollback ID [VERSION]", short: "Roll back to an earlier version",
		run: (*invocation).rollback, flags: changeFlags, complete: completeApps,
		long: `VERSION is a number (v3), a name or a timestamp. The default is the last healthy
version. A rollback replaces a running deployment of the app and keeps the
current number of instances. It can also restore a deleted app.`},
	{use: "scale ID N", short: "Change the number of instances", run: (*invocation).scale, flags: changeFlags,
		complete: completeApps,
		long:     "N is a count (30), a difference (+5 or -2) or a factor (3x)."},
	{use: "set ID FIELD=VALUE…", short: "Change or remove fields of an app or pod", run: (*invocation).set,
		flags: deployFlags, complete: completeApps,
		long: `A dash after a name removes the field, or resets it to its default:

  stadion set /shop/web mem=1024 image=shop/web:2 env.COLOR=blue
  stadion set /shop/web env.COLOR- healthChecks-

An index selects an element of a list. The next unused index adds an element:

  stadion set /shop/web 'healthChecks[0].path=/healthz' 'constraints[1]-'`},
	{use: "edit ID", short: "Edit a definition in $EDITOR and deploy it", run: (*invocation).edit, flags: deployFlags,
		complete: completeApps},
	{use: "restart ID…", short: "Replace all instances with a rolling restart", run: (*invocation).restart, flags: changeFlags,
		complete: completeApps},
	{use: "retry ID", short: "Reset the backoff delay and launch again now", run: (*invocation).retry, complete: completeApps},
	{use: "suspend ID…", short: "Stop all instances and keep the definition", run: (*invocation).suspend,
		flags: changeFlags, complete: completeApps},
	{use: "delete ID…", short: "Stop all instances and delete the definition", run: (*invocation).delete, flags: changeFlags,
		complete: completeApps},
	{use: "move ID --to ENGINE", short: "Move apps and jobs between Mesos and Kubernetes", run: (*invocation).move,
		flags: "to dry-run anyway yes parallel max-failures watch timeout", needs: onlyStadion, complete: completeApps,
		long: `ID is an app, pod or group, the name of a job, or a path such as /jobs/reports.
A group includes the jobs that are named after it, such as shop.report in /shop.

New instances start on the target engine before the old ones stop. Dependencies
move first and jobs move last. The server rolls an app back if a new instance
fails, or if it makes no progress for --timeout (10m for a move). Apps with
persistent volumes are not moved. Running the command again resumes a move.

The server stores the engine beside the definition, so deploying your unchanged
files moves nothing back. New apps in a moved group start on its engine.`},
	{use: "exec ID [COMMAND…]", short: "Run a command or a shell in a task", run: (*invocation).exec, flags: "container",
		needs:    onlyStadion,
		complete: completeApps,
		long: `ID is an app, a pod or a task. Put flags before ID, because everything after it
is part of COMMAND. The exit code is that of COMMAND.`},
}

var clusterCommands = []command{
	{use: "task", short: "Inspect and kill tasks, and read their files", subcommands: taskCommands,
		long: `TASK is a task ID, an instance ID, or the five-character short ID that
"stadion show" prints.`},
	{use: "deployment", short: "Inspect and control deployments", subcommands: deploymentCommands,
		long: `DEPLOYMENT is a prefix of a deployment ID, or the full ID of an app that the
deployment affects, such as /shop/web.`},
	{use: "agent", short: "Inspect and drain agents", needs: onlyStadion, subcommands: []command{
		{use: "list [WORD…]", short: "List agents and their resource usage", run: (*invocation).listAgents, flags: "output"},
		{use: "show NODE", short: "Show an agent and the instances that run on it", run: (*invocation).showAgent, flags: "output",
			complete: completeAgents},
		{use: "drain NODE", short: "Move instances off an agent (--end stops draining)", run: (*invocation).drain,
			flags: "end wait timeout dry-run yes", complete: completeAgents},
	}},
	capacityCommand,
	{use: "group", short: "List and create groups",
		long: "Most app commands, such as show, scale and delete, also accept a group ID.", subcommands: []command{
			{use: "list", short: "List all groups", run: (*invocation).listGroups, flags: "output"},
			{use: "create ID", short: "Create an empty group", run: (*invocation).createGroup, complete: completeApps},
		}},
	volumeCommand,
	autoscaleCommand,
	jobCommand,
	alertCommand,
	{use: "cluster", short: "Show the cluster's leader, engines and problems", run: (*invocation).showCluster, flags: "output",
		subcommands: []command{
			{use: "abdicate", short: "Make the leader step down and trigger an election", run: (*invocation).abdicate,
				flags: "yes"},
			compatCommand,
		}},
	tokenCommand,
	backupCommand,
	restoreCommand,
	{use: "api [METHOD] PATH [FILE]", short: "Send an API request using the current context", run: (*invocation).callAPI},
}

var taskCommands = []command{
	{use: "list [ID]", short: "List all tasks, or those of an app, pod or group", run: (*invocation).listTasks,
		flags: "host ended output", complete: completeApps},
	{use: "show TASK", short: "Show a task's recent logs, history and environment", run: (*invocation).showTask, flags: "output",
		complete: completeTasks},
	{use: "kill TASK…", short: "Kill tasks", run: (*invocation).killTasks,
		flags: "scale wipe host " + changeFlags, complete: completeTasks,
		long: `Killed tasks are replaced unless you use --scale. To kill all tasks of an app,
give its full ID, such as /shop/web.`},
	{use: "unknown", short: "List the tasks that a takeover left running", run: (*invocation).listUnknownTasks,
		flags: "output", needs: onlyStadion},
	{use: "kill-unknown TASK…", short: "Kill tasks that a takeover left running", run: (*invocation).killUnknownTasks,
		flags: "yes", needs: onlyStadion},
	{use: "files TASK [DIR]", short: "List the files in a task's sandbox", run: (*invocation).listFiles,
		flags: "container ended output",
		needs: onlyStadion, complete: completeTasks},
	{use: "download TASK FILE", short: "Write a file from a task's sandbox to stdout", run: (*invocation).download,
		flags: "container ended", needs: onlyStadion, complete: completeTasks},
}

var deploymentCommands = []command{
	{use: "list [ID]", short: "List active deployments, stuck ones first", run: (*invocation).listDeployments,
		flags: "ended limit output", complete: completeApps},
	{use: "show DEPLOYMENT", short: "Show a deployment's steps and what it is waiting for", run: (*invocation).showDeployment,
		flags:    "output",
		complete: completeDeployments},
	{use: "wait DEPLOYMENT", short: "Wait for a deployment to finish", run: (*invocation).waitForDeployment,
		flags:    "steady timeout",
		complete: completeDeployments},
	{use: "pause DEPLOYMENT", short: "Pause a deployment", run: controlDeployment("pause", "paused", ""),
		needs: onlyStadion, complete: completeDeployments},
	{use: "resume DEPLOYMENT", short: "Resume a paused deployment", run: controlDeployment("resume", "resumed", ""),
		flags: waitFlags, needs: onlyStadion, complete: completeDeployments},
	{use: "promote DEPLOYMENT", short: "Promote the canaries and continue the deployment",
		run:   controlDeployment("promote", "promoted", "Promote"),
		flags: waitFlags + " force yes", needs: onlyStadion, complete: completeDeployments,
		long: "If a canary is not ready, the command fails unless you use --force."},
	{use: "weight DEPLOYMENT N", short: "Send N percent of the traffic to the canaries",
		run: (*invocation).setCanaryWeight, needs: onlyStadion, complete: completeDeployments},
	{use: "rollback DEPLOYMENT", short: "Cancel a deployment and undo its changes", run: (*invocation).rollBackDeployment,
		flags:    changeFlags,
		complete: completeDeployments},
	{use: "stop DEPLOYMENT", short: "Cancel a deployment without rolling it back", run: (*invocation).stopDeployment,
		complete: completeDeployments},
}

var setupCommands = []command{
	{use: "init [ID]", short: "Print an example definition of an app or job", run: (*invocation).printExample,
		flags: "job image port example", needs: noServer,
		long: `Without --image, the example serves a web page with the agent's python3.
To deploy it, run: stadion init | stadion deploy -`},
	validateCommand,
	schemaCommand,
	{use: "login [URL]", short: "Save a server's URL and your credentials as a context", run: (*invocation).login,
		flags: "user callback-port", needs: manualConnect,
		long: `The new context becomes the current context. It is named after the cluster
unless you set a name with --context.

If the server has single sign-on, you log in with a browser, and the session
lasts 12 hours. To log in with a password instead, use --user.`},
	{use: "logout", short: "End your session and remove the saved credentials", run: (*invocation).logout,
		needs: manualConnect},
	whoAmICommand,
	{use: "context", short: "Manage saved servers and credentials",
		long: `Commands use the first of these that is set: --server, --context, STADION_URL,
MARATHON_URL and the current context. The default is http://127.0.0.1:8080.
If you give a URL, the credentials come from STADION_USER and STADION_PASSWORD,
or otherwise from a context with the same URL. A token in STADION_TOKEN or
STADION_TOKEN_FILE replaces all credentials except those of --context or a URL.

Contexts and their passwords are stored in ~/.config/stadion/config.yaml, or in
the file that STADION_CONFIG names. Only you can read the file.`,
		subcommands: []command{
			{use: "list", short: "List saved contexts", run: (*invocation).listContexts, flags: "output", needs: noServer},
			{use: "use NAME", short: "Set the current context", run: (*invocation).useContext, needs: noServer,
				complete: completeContexts},
			{use: "delete NAME", short: "Delete a context and its saved password", run: (*invocation).deleteContext,
				needs:    noServer,
				complete: completeContexts},
		}},
	{use: "completion SHELL", short: "Print a completion script for bash, zsh or fish", run: (*invocation).printCompletion,
		needs: noServer, complete: completeFrom("bash", "zsh", "fish"),
		long: `To complete commands and IDs, run the line for your shell:

  source <(stadion completion bash)
  source <(stadion completion zsh)
  stadion completion fish | source`},
}
