package flags

func takeoverFlags(s *Settings) Group {
	return Group{Name: "Takeover", Flags: []Flag{
		StringVar(&s.Takeover.URL, "takeover_from", "",
			"URL of a running Marathon to take over, as http(s)://[user:password@]host:port. Ignored after the "+
				"takeover").Secret().Common(),
		BoolVar(&s.Takeover.Force, "takeover_force", false,
			"Take over despite all differences, and even if a task or definition would be lost"),
		ListVar(&s.Takeover.Accepted, "takeover_accept", "",
			"Comma-separated differences from Marathon to accept, as the rehearsal names them, such as plugin:vault. "+
				"The part before the colon accepts all differences of that kind"),
		takeoverTokenFlag(s),
		NegatedBoolVar(&s.Takeover.SkipIdentityCheck, "takeover_identity_check", true,
			"Refuse to start if the role, principal or framework name differs from that of the Marathon that was "+
				"replaced"),
		NegatedBoolVar(&s.Takeover.SkipFenceUpdates, "takeover_fence_updates", true,
			"Keep the node in Marathon's ZooKeeper pointing at the leader; disable this after retiring Marathon"),
	}}
}

func takeoverTokenFlag(s *Settings) Flag {
	return StringVar(&s.Takeover.TokenFile, "takeover_token_file", "", "File with the DC/OS authentication token to send to Marathon")
}

func marathonCredentialFlags(s *Settings) Group {
	return Group{Name: "Marathon credentials", Flags: []Flag{takeoverTokenFlag(s)}}
}

func rehearseFlags(s *Settings) Group {
	return Group{Name: "Rehearsal", Flags: []Flag{
		StringVar(&s.Migration.URL, "from", "", "URL of Marathon, http(s)://[user:password@]host:port").Secret(),
		StringVar(&s.Migration.CAFile, "from_ca_file", "", "PEM file with additional CAs for Marathon's certificate"),
		StringVar(&s.ZooKeeperURL, "zk", "",
			"Marathon's ZooKeeper URL, needed if it contains credentials (default: the URL that Marathon reports)"),
		StringVar(&s.Mesos.Master, "master", "", "Mesos masters for the server (default: Marathon's --master)"),
		StringVar(&s.Migration.EtcdEndpoints, "etcd_endpoints", "", "etcd URLs to include in the printed server command"),
		BoolVar(&s.Migration.IsVerbose, "verbose", false, "List every app, pod, task and volume, and every difference in the responses"),
	}}
}

// masterCredentialFlags are the server's flags for authenticating to Mesos, for the commands that read Marathon.
func masterCredentialFlags(s *Settings) Group {
	return Group{Name: "Mesos credentials", Flags: []Flag{
		BoolVar(&s.MesosAuth.IsEnabled, "mesos_authentication", false,
			"Authenticate to Mesos with the principal and secret"),
		StringVar(&s.Mesos.Framework.Principal, "mesos_authentication_principal", "",
			"Marathon's principal (default: the principal that Mesos reports)"),
		StringVar(&s.MesosAuth.Secret, "mesos_authentication_secret", "", "Secret for Mesos authentication").Secret(),
		StringVar(&s.MesosAuth.SecretFile, "mesos_authentication_secret_file", "",
			"File that contains the secret for Mesos authentication"),
	}}
}

func revertFlags(s *Settings) Group {
	return Group{Name: "Revert", Flags: []Flag{
		StringVar(&s.Migration.URL, "to", "",
			"URL of Marathon, http(s)://[user:password@]host:port (default: the takeover's URL without "+
				"credentials)").Secret(),
		StringVar(&s.Migration.CAFile, "to_ca_file", "", "PEM file with additional CAs for Marathon's certificate"),
		StringVar(&s.Mesos.Master, "master", "", "Address of the Mesos masters (default: Marathon's --master)").Secret(),
		BoolVar(&s.IsDryRun, "dry_run", false, "Only list what would be interrupted, killed or destroyed"),
		BoolVar(&s.IsConfirmed, "yes", false, "Do not prompt for confirmation"),
		BoolVar(&s.Force, "force", false,
			"Continue even if Marathon could destroy or damage volumes, reject definitions or start duplicates of tasks"),
	}}
}

func importFlags(s *Settings) Group {
	return Group{Name: "Import", Flags: []Flag{
		StringVar(&s.Migration.URL, "from", "", "URL of the Marathon to import, http(s)://[user:password@]host:port").Secret(),
		StringVar(&s.Migration.CAFile, "from_ca_file", "", "PEM file with additional CAs to trust when Marathon uses HTTPS"),
		StringVar(&s.Mesos.Master, "mesos_url", "",
			"Mesos masters, in any form of the server's --master (default: the leader that Marathon reports)").Secret(),
		BoolVar(&s.Force, "force", false,
			"Overwrite an existing file, and import even if data would be lost"),
		unusedLoggingLevel,
	}}
}
