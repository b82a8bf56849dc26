package flags

const agentHostnameHelp = "Host name or IP address that the agents report, so that other machines can reach their tasks " +
	"(default: a loopback address). %d is replaced with the agent's index"

func devFlags(s *Settings) Group {
	return Group{Name: "Local cluster", Flags: []Flag{
		StringVar(&s.Emulator.Dir, "data_dir", "",
			"Directory for etcd data, Mesos state and task sandboxes (default: $XDG_STATE_HOME/stadion/dev or "+
				"~/.local/state/stadion/dev)"),
		BoolVar(&s.IsDemo, "demo", false,
			"Run an example shop and log only warnings. The default data directory is then named demo instead of dev"),
		IntVar(&s.Emulator.Port, "mesos_port", 0, "Port of the emulated Mesos master, or 0 for any free port"),
		IntVar(&s.Emulator.Agents, "agents", 1,
			"Number of agents to divide this machine into, or 0 for a cluster without offers. "+
				"An agent of an earlier start remains while it holds a volume"),
		StringVar(&s.Emulator.Resources, "resources", "",
			"Resources of each agent, in Mesos agent syntax (default: an equal share of this machine)"),
		StringVar(&s.Emulator.Attributes, "attributes", "",
			"Attributes of each agent, in Mesos agent syntax; %d is replaced with the agent's number"),
		StringVar(&s.Emulator.Hostname, "agent_hostname", "", agentHostnameHelp),
		BoolVar(&s.Emulator.IsSimulated, "simulated", false, "Simulate tasks instead of starting processes"),
	}}
}

func minimesosFlags(s *Settings) Group {
	return Group{Name: "Emulator", Flags: []Flag{
		IntVar(&s.Emulator.Port, "port", 5050, "Port of the master on 127.0.0.1, or 0 for any free port"),
		IntVar(&s.Emulator.Masters, "masters", 1,
			"Number of masters. Additional masters listen on the following ports and redirect to the leader"),
		IntVar(&s.Emulator.Agents, "agents", 1, "Number of agents, or 0 for a cluster without offers"),
		StringVar(&s.Emulator.Dir, "work_dir", "", "Directory for the master's state and task sandboxes (required)"),
		StringVar(&s.Emulator.Resources, "resources", "",
			"Resources of each agent, such as cpus:4;mem:4096;disk:10000;ports:[31000-31999] (default: an equal share "+
				"of this machine)"),
		StringVar(&s.Emulator.Attributes, "attributes", "",
			"Attributes of each agent, in Mesos agent syntax; %d is replaced with the agent's number"),
		StringVar(&s.Emulator.Hostname, "agent_hostname", "", agentHostnameHelp),

		BoolVar(&s.Emulator.IsSimulated, "simulated", false, "Simulate tasks instead of starting processes"),
		StringVar(&s.Emulator.Simulation, "simulation", "",
			"Delays and failure rates of simulated tasks, such as "+
				"start=10ms,run=1s,health=1s,kill=1s,duration=5m,launch_failures=0.01,task_failures=0.01,seed=7"),

		DurationVar(&s.Emulator.AllocationInterval, "allocation_interval", "1s",
			"Time between rounds of offers"),
		DurationVar(&s.Emulator.OfferTimeout, "offer_timeout", "0",
			"Time after which an unused offer is rescinded, or 0 to never rescind offers"),
		DurationVar(&s.Emulator.PingTimeout, "agent_ping_timeout", "75s",
			"Time after which an unresponsive agent is marked unreachable"),
		DurationVar(&s.Emulator.ReregisterSpread, "agent_return_spread", "0",
			"Time over which agents reregister after a master failover"),

		StringVar(&s.Emulator.CredentialsFile, "credentials", "",
			"File with one \"principal secret\" pair per line. If it is set, frameworks must authenticate"),
		BoolVar(&s.Emulator.AuthenticatesReads, "authenticate_http_readonly", false,
			"Require --credentials for the master's read-only endpoints too"),
		StringVar(&s.Emulator.Isolation, "isolation", "",
			"Isolators that the agents report in /flags instead of the emulated ones. It does not change how tasks run"),
		StringVar(&s.Emulator.SecretsDir, "secrets_dir", "",
			"Directory in which agents look up a pullConfig that the framework passes by name instead of by value"),
		StringVar(&s.Emulator.Domain, "domain", "",
			"Fault domain of the master and all agents, as region/zone; %d is replaced with the agent's number"),
		BoolVar(&s.Emulator.HTTPExecutor, "http_command_executor", false,
			"Make command tasks honor the kill policy of a KILL call and the grace period of a drain"),
		IntVar(&s.Emulator.FaultsPort, "faults_port", 0,
			"Loopback port of the fault injection API for tests, or 0 for any free port. The API runs only if this "+
				"flag is given"),
		loggingLevelFlag(s),
	}}
}
