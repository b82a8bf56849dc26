package flags

import "slices"

// Setup describes stadion setup. It accepts all flags of the server, and writes them to the cluster's settings.
var Setup = define(func(s *Settings) Command {
	own := Group{Name: "Setup", Flags: []Flag{
		StringVar(&s.Setup.JoinToken, "join", "",
			"Token with which this machine joins a cluster. Setup prints it on the cluster's servers").Secret(),
		BoolVar(&s.Setup.HasGateway, "gateway", false, "Also run a gateway on this machine"),
		BoolVar(&s.Setup.IsGatewayOnly, "gateway_only", false, "Run only a gateway on this machine. This requires --join"),
		BoolVar(&s.Setup.IsAgent, "agent", false,
			"Serve VIPs and .mesos names to the Mesos tasks on this machine. With --join and without --gateway, no server is added"),
		BoolVar(&s.IsDryRun, "dry_run", false, "Check the machine and print every file, but change nothing"),
	}}
	first := Group{Name: "First machine"}
	var others []Group
	for _, group := range serverGroups(s) {
		rest := Group{Name: group.Name}
		for _, f := range group.Flags {
			switch {
			case f.Name == "hostname":
				f.Help = "Name or IP address at which other machines reach this machine (default: its fully qualified name or its " +
					"host name if that resolves to an external address, and otherwise its IP address)"
				own.Flags = append(own.Flags, f)
			case f.Name == "takeover_from":
				f.Help = "URL of the Marathon to replace, as http(s)://[user:password@]host:port. The takeover waits for " +
					`"stadion takeover start"`
				first.Flags = append(first.Flags, f)
			case slices.Contains([]string{"master", "kubeconfig", "takeover_accept", "takeover_token_file"}, f.Name):
				first.Flags = append(first.Flags, f)
			default:
				rest.Flags = append(rest.Flags, f)
			}
		}
		others = append(others, rest)
	}
	return Command{Name: "setup", Summary: "Create or join a production cluster",
		Description: "On the first machine, setup creates the certificates, the user admin and etcd, and starts a server under " +
			"systemd. It then prints the command that adds the next machine. Use three servers. If setup fails or is " +
			"interrupted, fix the cause and run the same command again.",
		Examples: []string{
			"sudo stadion setup --master zk://mesos1:2181/mesos",
			"sudo stadion setup --takeover_from http://marathon:8080",
			"sudo stadion setup --join TOKEN",
		},
		Topic:  "production",
		Groups: []Group{first, own}, ServerGroups: others}
})

// TakeoverStart describes stadion takeover start.
var TakeoverStart = define(func(s *Settings) Command {
	return Command{Name: "takeover start", Summary: `Start the takeover that "stadion setup" has prepared`,
		Description: "Stadion copies Marathon's state and turns every Marathon into a standby. Tasks keep running. Pause your " +
			"pipelines first, and make sure that a supervisor restarts Marathon, because its leader exits. If a check fails, " +
			"Marathon stays in charge. Ctrl-C cancels an unfinished takeover.",
		Examples: []string{
			"sudo stadion takeover start",
		},
		Topic: "migrate-from-marathon",
		Groups: []Group{{Name: "Takeover", Flags: []Flag{
			BoolVar(&s.IsConfirmed, "yes", false, "Do not prompt for confirmation"),
			BoolVar(&s.Force, "force", false, "Start even if fewer than three servers have joined"),
		}}, etcdClientFlags(s)}}
})

// Retire describes stadion takeover retire.
var Retire = define(func(s *Settings) Command {
	return Command{Name: "takeover retire", Summary: "Disable Marathon on this machine, and serve its addresses",
		Description: "Run this command on each of Marathon's machines, one at a time, while Marathon is still running. After the first " +
			"retirement, you can no longer go back to Marathon. If the command is interrupted, run it again, because " +
			"Marathon's addresses may be unserved until then.",
		Examples: []string{
			"sudo stadion takeover retire",
		},
		Topic: "migrate-from-marathon#retire-marathon",
		Groups: []Group{{Name: "Retirement", Flags: []Flag{
			BoolVar(&s.IsConfirmed, "yes", false, "Do not prompt for confirmation"),
		}}}}
})

// Given returns the values of the flags that are set, by name. A Boolean flag has the value true or false.
func (v *Values) Given() map[string]string {
	given := map[string]string{}
	for _, f := range v.command.Flags() {
		switch {
		case f.Kind == KindBool && v.IsSet(disablePrefix+f.Name) && !v.isOn(f):
			given[f.Name] = "false"
		case v.IsSet(f.Name):
			given[f.Name] = v.value(f)
		}
	}
	return given
}
