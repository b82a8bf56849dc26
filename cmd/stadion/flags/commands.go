package flags

import (
	"fmt"
	"slices"
	"strings"
)

// Commands lists the subcommands in the order in which the help shows them.
var Commands = []Command{Setup, SetupRemove, SetupReplace, SetupUser, Recover,
	Server, Dev, Minimesos, Backup, Import, Rehearse, TakeoverStart, Revert, Retire, Assess,
	ExportKubernetes, Gateway, GatewayCheck}

// Server describes stadion server.
var Server = define(func(s *Settings) Command {
	return Command{Name: "server", Summary: "Run a server for a Mesos or Kubernetes cluster", HasShortFlags: true,
		HasShortHelp: true, Groups: serverGroups(s)}
})

func serverGroups(s *Settings) []Group {
	return []Group{
		mesosFlags(s),
		engineFlags(s),
		kubernetesFlags(s),
		storageFlags(s),
		httpFlags(s),
		appFlags(s),
		secretFlags(s),
		alertFlags(s),
		ssoFlags(s),
		launchFlags(s),
		autoscaleFlags(s),
		processFlags(s),
		obsoleteMarathonFlags,
		takeoverFlags(s),
		jobFlags(s),
		chronosFlags(s),
	}
}

// Dev describes stadion dev.
var Dev = define(func(s *Settings) Command {
	return Command{Name: "dev", Summary: "Run a local server with etcd and an emulated Mesos", HasShortFlags: true,
		Groups: []Group{devFlags(s), devGatewayFlags(s)}, ServerGroups: devServerGroups(s)}
})

// Minimesos describes stadion minimesos.
var Minimesos = define(func(s *Settings) Command {
	return Command{Name: "minimesos", Summary: "Run only the emulated Mesos cluster",
		Groups: []Group{minimesosFlags(s)}}
})

// Backup describes the form of stadion backup that connects to etcd.
var Backup = define(func(s *Settings) Command {
	return Command{Name: "backup", Operand: "FILE", Summary: "Back up the state in etcd to a file",
		Groups: []Group{
			{Name: "Backup", Flags: []Flag{BoolVar(&s.Force, "force", false, "Overwrite an existing file"), unusedLoggingLevel}},
			etcdClientFlags(s),
		}}
})

// Import describes stadion import.
var Import = define(func(s *Settings) Command {
	return Command{Name: "import", Operand: "FILE", Summary: "Save a running Marathon's state as a backup file",
		Groups: []Group{importFlags(s), marathonCredentialFlags(s), masterCredentialFlags(s)}}
})

// Rehearse describes stadion takeover rehearse. It accepts the flags of the server, because they affect the launches.
var Rehearse = define(func(s *Settings) Command {
	c := Command{Name: "takeover rehearse", Summary: "Check a takeover without changing anything",
		Groups: []Group{rehearseFlags(s), marathonCredentialFlags(s), masterCredentialFlags(s)}}
	own := c.Flags()
	for _, group := range serverGroups(s) {
		group.Flags = slices.DeleteFunc(slices.Clone(group.Flags), func(f Flag) bool {
			return slices.ContainsFunc(own, func(o Flag) bool { return o.Name == f.Name })
		})
		c.ServerGroups = append(c.ServerGroups, group)
	}
	return c
})

// Revert describes stadion takeover revert.
var Revert = define(func(s *Settings) Command {
	return Command{Name: "takeover revert", Summary: "Hand the cluster back to Marathon",
		Description: "This emergency exit stops the Stadion servers and sends Marathon the changes since the takeover. Marathon " +
			"replaces the tasks that Stadion has launched and destroys the volumes that Stadion has created, so read the plan " +
			"of a dry run first. If the command is interrupted or fails, run it again at once.",
		Examples: []string{
			"sudo stadion takeover revert --dry_run",
			"sudo stadion takeover revert",
		},
		Topic:  "revert-to-marathon",
		Groups: []Group{revertFlags(s), marathonCredentialFlags(s), masterCredentialFlags(s), etcdClientFlags(s, "etcd_lease_ttl")}}
})

// ExportKubernetes describes stadion export kubernetes. It includes the server's flags that control how apps are
// translated to pods.
var ExportKubernetes = define(func(s *Settings) Command {
	return Command{Name: "export kubernetes", Operand: "[ID]",
		Summary: "Export manifests that run apps without Stadion",
		Groups: []Group{
			{Name: "Export", Flags: []Flag{
				StringVar(&s.Export.Directory, "output_dir", "",
					"Directory to write the manifests to, for Kustomize (default: standard output)"),
				BoolVar(&s.Export.NamespacePerGroup, "namespace_per_group", false,
					"Put stateless apps into a namespace per top-level group"),
				BoolVar(&s.Export.HasSecretValues, "secret_values", false, "Write the values of secrets into the manifests"),
				ListVar(&s.Export.IngressClasses, "ingress_classes", "",
					"Ingress classes of load balancer groups, as comma-separated GROUP=CLASS pairs "+
						"(default: the name of the group)")}},
			secretAccessFlags(s),
			translationFlags(s),
		}}
})

// secretAccessFlags returns the server's flags that give access to the values of secrets.
func secretAccessFlags(s *Settings) Group {
	group := secretFlags(s)
	group.Flags = slices.DeleteFunc(group.Flags, func(f Flag) bool {
		return f.Name != "secrets_dir" && !strings.HasPrefix(f.Name, "vault_")
	})
	return group
}

// translationFlags returns the server's flags that control how apps are translated to pods, for the commands that
// translate definitions without running a server.
func translationFlags(s *Settings) Group {
	group := kubernetesFlags(s)
	group.Flags = slices.DeleteFunc(group.Flags, func(f Flag) bool { return f.Name == "kubeconfig" })
	group.Flags = append(group.Flags, killDelayFlag(s),
		StringVar(&s.Mesos.Framework.User, "mesos_user", "", "Default user to run tasks as, except in DOCKER containers"))
	return group
}

// TranslationDefaults returns a server's values of the flags that control how apps are translated to pods, given its
// response to GET /config. It omits the flags that are unset or masked there.
func TranslationDefaults(config map[string]any) map[string]string {
	const masked = "xxxxxxxx"
	defaults := make(map[string]string)
	for _, f := range translationFlags(&Settings{}).Flags {
		if value := config[f.Name]; value != nil && value != masked {
			defaults[f.Name] = fmt.Sprint(value)
		}
	}
	return defaults
}

var unusedLoggingLevel = String("logging_level", "info", "This command writes no log").Ignored()

// etcdClientFlags returns the storage flags of a command that connects to etcd without running a server. Only the
// connection flags and the flags named in the arguments take effect. The other storage flags are accepted but ignored.
func etcdClientFlags(s *Settings, additional ...string) Group {
	used := append([]string{"etcd_endpoints", "etcd_prefix", "etcd_username", "etcd_password_file", "etcd_ca_file",
		"etcd_cert_file", "etcd_key_file", "zk", "zk_connection_timeout"}, additional...)
	storage := storageFlags(s)
	group := Group{Name: storage.Name}
	for _, f := range storage.Flags {
		switch {
		case slices.Contains(used, f.Name):
			group.Flags = append(group.Flags, f)
		case f.Support == Supported && f.Name != "backup_location":
			f.Help = "This flag applies only to the server"
			group.Flags = append(group.Flags, f.Ignored())
		}
	}
	return group
}

// devDefaults overrides the defaults of the server's flags in stadion dev.
var devDefaults = map[string]string{
	// Anyone who can reach the server can run commands as the current user, so it listens only on loopback.
	"http_address": "127.0.0.1", "https_address": "127.0.0.1", "hostname": "127.0.0.1",
	// Persistent volumes require a principal.
	"mesos_authentication_principal": "stadion",
	// Use a long lease, so that the server does not lose its leadership and exit when the machine is busy.
	"etcd_lease_ttl": "60s",
	"task_exec":      "true",
	// Secret variables are safe here, because the emulator never passes variables as process arguments. The refresh
	// interval is short, so that the next task sees a secret that the user has just edited.
	"secrets_in_process_arguments": "true", "secrets_on_open_mesos": "true", "secrets_refresh": "2s",
}

// devServerGroups returns the server's flags with the defaults of stadion dev.
func devServerGroups(s *Settings) []Group {
	var groups []Group
	for _, group := range serverGroups(s) {
		group.Flags = slices.Clone(group.Flags)
		for n := range group.Flags {
			f := &group.Flags[n]
			if value, isOverridden := devDefaults[f.Name]; isOverridden {
				f.Default = value
			}
			if f.Name == "master" || f.Name == "etcd_endpoints" {
				f.Help = "Cannot be set, because stadion dev runs its own Mesos and etcd"
			}
			if f.Name == "audit_log_file" {
				f.Help = "File to append the audit log to (default: audit.log in the data directory)"
			}
		}
		groups = append(groups, group)
	}
	return groups
}
