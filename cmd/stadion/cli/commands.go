package cli

// sections lists the commands in the order in which the help shows them.
var sections = []struct {
	name     string
	commands []command
}{{"Look", lookCommands}, {"Change", changeCommands}, {"Others", nounCommands}, {"Begin", beginCommands}}

var lookCommands = []command{
	{use: "list [WORD…]", short: "all apps and pods, or those that match", run: (*call).listApps,
		flags: "sort limit output", complete: searchWords,
		long: `A word matches any part of an id. team:shop is a label; there are also
is:failing and the other statuses, is:pod, image:web, host:node-07 and by:ben.`},
	{use: "show ID", short: "everything about it", run: (*call).show, flags: "definition output", complete: appIDs,
		long: `ID is an app, a pod or a group; ID@VERSION an earlier version. To look, the last
part of an id is enough where no other one ends so.`},
	{use: "why ID", short: "what is the matter, and the way out", run: (*call).why, flags: "output", complete: appIDs},
	{use: "logs ID", short: "its output; -f: follow, --ended: the one that died", run: (*call).logs,
		flags: "follow ended tail stream container", needs: onlyStadion, complete: appIDs,
		long: `ID is an app, a pod or one task. Of an app up to 10 instances are read, worst
first, and -f goes on with those that start later.`},
	{use: "history [ID]", short: "who changed what", run: (*call).history, flags: "limit output", complete: appIDs},
	{use: "diff A [B…]", short: "two versions, apps or groups; files against what runs", run: (*call).diff,
		flags: "output", needs: connectsItself,
		long: `  stadion diff web.json ./more                   what deploy would change
  stadion diff /shop/web@2.41.0 /shop/web        ID@VERSION
  stadion diff /shop@staging /shop@production    ID@CONTEXT

The exit code is 0 where nothing differs and 1 where something does.`},
	{use: "events [ID]", short: "what happens, live", run: (*call).events, flags: "type output", complete: appIDs},
	{use: "top [WORD…]", short: "the apps, worst first, live", run: (*call).top, flags: "sort", needs: onlyStadion,
		complete: searchWords},
	{use: "open [ID]", short: "its page in the browser", run: (*call).open, complete: appIDs},
}

var changeCommands = []command{
	{use: "deploy FILE…|DIR|-", short: "run what the files say; --wait, --dry-run", run: (*call).deploy,
		flags: deployFlags, needs: connectsItself,
		long: `Files hold apps and pods, or one group, as JSON or YAML, and are one deployment.
What a file leaves out is unset, but the number of instances stays as it is.
A deployment of the same apps that fails or waits is replaced.

Without --wait one new app is watched for up to 8 s, to print its address;
--wait=false returns at once.

Exit codes: 0 done, 1 failed, 2 wrong call or file, 3 time is up and it goes on,
4 not allowed, 5 another deployment is in the way, 6 no server, 130 Ctrl-C.`},
	{use: "rollback ID [VERSION]", short: "to the last one that was well; restores a deleted app",
		run: (*call).rollback, flags: changeFlags, complete: appIDs},
	{use: "scale ID N", short: "30, +5, -2, 3x", run: (*call).scale, flags: changeFlags, complete: appIDs},
	{use: "set ID FIELD=VALUE…", short: "mem=1024, image=shop/web:2, env.COLOR=blue", run: (*call).set,
		flags: deployFlags, complete: appIDs},
	{use: "edit ID", short: "its definition, in $EDITOR", run: (*call).edit, flags: deployFlags, complete: appIDs},
	{use: "restart ID…", short: "replace all instances, step by step", run: (*call).restart, flags: changeFlags,
		complete: appIDs},
	{use: "retry ID", short: "end the delay after failures", run: (*call).retry, complete: appIDs},
	{use: "suspend ID…", short: "stop all instances and keep the definition", run: (*call).suspend,
		flags: changeFlags, complete: appIDs},
	{use: "delete ID…", short: "stop all instances and remove it", run: (*call).delete, flags: changeFlags,
		complete: appIDs},
	{use: "move ID --to ENGINE", short: "to another engine, by rolling upgrades", run: (*call).move,
		flags: "to dry-run yes parallel max-failures timeout", needs: onlyStadion, complete: appIDs,
		long: `Each app is moved by a rolling upgrade: new instances there, healthy, then the
old ones here. Those that others depend on come first. An app goes back when its
new instances fail, or after --timeout, which is 15m on a terminal, too. Apps
with persistent volumes stay where their data is. What is there already is left
alone, so a second run goes on where the first one ended.

The move is the label STADION_ENGINE of the definition. Put it into your own
files, too: a later deployment without it moves the app back, unless
--engine_of_group or --default_engine of the server say the same.`},
	{use: "exec ID [COMMAND…]", short: "a shell in it", run: (*call).exec, flags: "container", needs: onlyStadion,
		complete: appIDs,
		long: `ID is an app, a pod or one task. Flags stand before it; all after it is the
command, whose exit code is passed on.`},
}

var nounCommands = []command{
	{use: "task", short: "list, show, kill, files, download", sub: taskCommands,
		long: "TASK is the id of a task or an instance, or the five digits that show prints."},
	{use: "deployment", short: "list, wait, pause, resume, promote, rollback, stop, …", sub: deploymentCommands,
		long: "DEPLOYMENT is the beginning of its id, or /the/id of an app that it holds."},
	{use: "agent", short: "list, show, drain", needs: onlyStadion, sub: []command{
		{use: "list [WORD…]", short: "with what is used of them", run: (*call).listAgents, flags: "output"},
		{use: "show NODE", short: "what runs there", run: (*call).showAgent, flags: "output", complete: agentHosts},
		{use: "drain NODE", short: "move what runs there elsewhere; --end", run: (*call).drain,
			flags: "end wait timeout dry-run yes", complete: agentHosts},
	}},
	{use: "group", short: "list, create; most verbs above take groups, too", sub: []command{
		{use: "list", short: "all groups", run: (*call).listGroups, flags: "output"},
		{use: "create ID", short: "an empty one", run: (*call).createGroup, complete: appIDs},
	}},
	jobCommand,
	{use: "cluster", short: "leader, engines, problems; abdicate, compat-version", run: (*call).showCluster, flags: "output",
		sub: []command{
			{use: "abdicate", short: "let another server lead", run: (*call).abdicate, flags: "yes"},
			compatCommand,
		}},
	{use: "api [METHOD] PATH [FILE]", short: "any request, with your context", run: (*call).callAPI},
}

var taskCommands = []command{
	{use: "list [ID]", short: "all, or those of an app, pod or group", run: (*call).listTasks,
		flags: "host ended output", complete: appIDs},
	{use: "show TASK", short: "its last lines, life and environment", run: (*call).showTask, flags: "output",
		complete: taskIDs},
	{use: "kill TASK…", short: "others take their place; /an/id stands for all of it", run: (*call).killTasks,
		flags: "scale wipe host " + changeFlags, complete: taskIDs},
	{use: "unknown", short: "List the tasks that a takeover left running", run: (*call).listUnknownTasks,
		flags: "output", needs: onlyStadion},
	{use: "kill-unknown TASK…", short: "Kill tasks that a takeover left running", run: (*call).killUnknownTasks,
		flags: "yes", needs: onlyStadion},
	{use: "files TASK [DIR]", short: "what is in its sandbox", run: (*call).listFiles, flags: "container ended output",
		needs: onlyStadion, complete: taskIDs},
	{use: "download TASK FILE", short: "a file of its sandbox, to stdout", run: (*call).download,
		flags: "container ended", needs: onlyStadion, complete: taskIDs},
}

var deploymentCommands = []command{
	{use: "list [ID]", short: "those that run, stuck ones first; --ended", run: (*call).listDeployments,
		flags: "ended limit output", complete: appIDs},
	{use: "show DEPLOYMENT", short: "its steps, and what it waits for", run: (*call).showDeployment, flags: "output",
		complete: deploymentIDs},
	{use: "wait DEPLOYMENT", short: "as --wait does", run: (*call).waitForDeployment, flags: "steady timeout",
		complete: deploymentIDs},
	{use: "pause DEPLOYMENT", short: "start and stop nothing more for now", run: control("pause", "paused", ""),
		needs: onlyStadion, complete: deploymentIDs},
	{use: "resume DEPLOYMENT", short: "go on after a pause", run: control("resume", "resumed", ""), flags: waitFlags,
		needs: onlyStadion, complete: deploymentIDs},
	{use: "promote DEPLOYMENT", short: "go on after the canaries", run: control("promote", "promoted", "Promote"),
		flags: waitFlags + " yes", needs: onlyStadion, complete: deploymentIDs},
	{use: "rollback DEPLOYMENT", short: "undo it", run: (*call).rollBackDeployment, flags: changeFlags,
		complete: deploymentIDs},
	{use: "stop DEPLOYMENT", short: "leave old and new instances as they are", run: (*call).stopDeployment,
		complete: deploymentIDs},
}

var beginCommands = []command{
	{use: "init [ID]", short: "an example: stadion init | stadion deploy -", run: (*call).printExample,
		flags: "image port", needs: noServer, long: "Without --image it is a web page that python3 of the agent serves."},
	{use: "validate FILE…", short: "check definitions without a server", run: (*call).validate, needs: noServer,
		long: `What depends on the server's flags and on other apps is not checked. For that:
stadion deploy FILE… --dry-run`},
	{use: "login [URL]", short: "remember a server and your password as a context", run: (*call).login, flags: "user",
		needs: connectsItself, long: "The context is named as the cluster is, or by --context, and becomes the current\none."},
	{use: "context", short: "list, use, delete",
		long: `A command goes to the first of: --server, --context, STADION_URL, MARATHON_URL,
the current context, http://127.0.0.1:8080. A URL gets STADION_USER and
STADION_PASSWORD, else the password of a context with the same URL.

Contexts and their passwords stand in ~/.config/stadion/config.yaml, or in the
file STADION_CONFIG, which only you can read.`,
		sub: []command{
			{use: "list", short: "all that login has made", run: (*call).listContexts, flags: "output", needs: noServer},
			{use: "use NAME", short: "make it the current one", run: (*call).useContext, needs: noServer,
				complete: contextNames},
			{use: "delete NAME", short: "forget it and its password", run: (*call).deleteContext, needs: noServer,
				complete: contextNames},
		}},
	{use: "completion SHELL", short: "commands and ids for bash, zsh or fish", run: (*call).printCompletion,
		needs: noServer, complete: oneOf("bash", "zsh", "fish"),
		long: `  source <(stadion completion bash)
  source <(stadion completion zsh)
  stadion completion fish | source`},
}
