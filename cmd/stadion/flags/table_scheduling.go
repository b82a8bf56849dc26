package flags

import "stadion/offers"

// MaintenanceFeature is the value of --enable_features that --maintenance_mode has replaced. That flag is on by default.
const MaintenanceFeature = "maintenance_mode"

// Features returns the values of --enable_features that have an effect.
func Features() []string {
	return []string{"vips", "task_killing", "external_volumes", "secrets", "gpu_resources"}
}

func appFlags(s *Settings) Group {
	return Group{Name: "Apps", Flags: []Flag{
		ListVar(&s.Features, "enable_features", "",
			"Comma-separated optional features to enable: vips, task_killing, external_volumes, secrets, "+
				"gpu_resources. A provider of secrets also enables secrets").OneOf(append(Features(), MaintenanceFeature)...),
		String("deprecated_features", "", "Stadion has no deprecated features to enable").Ignored(),
		StringVar(&s.InitialCompatVersion, "initial_compat_version", "1.11",
			"Marathon release (1.4 to 1.11) that a new cluster imitates; an existing cluster keeps its stored version"),

		IntVar(&s.Machine.Plan.PortMin, "local_port_min", 10000, "Lowest port to assign as a service port"),
		IntVar(&s.Machine.Plan.PortMax, "local_port_max", 20000,
			"Highest port to assign as a service port").Between(0, maxPort),
		StringVar(&s.NewGroupEnforceRole, "new_group_enforce_role", "off",
			"Default enforceRole setting of new top-level groups: off (not enforced) or top (enforced)").
			Keyword().OneOf("off", "top"),
		StringVar(&s.Machine.Offers.AcceptedRolesDefault, "accepted_resource_roles_default_behavior", "any",
			"Resources that apps without acceptedResourceRoles may use: any, unreserved or reserved").
			Keyword().OneOf("any", "unreserved", "reserved"),
		StringVar(&s.DefaultAcceptedRoles, "default_accepted_resource_roles", "",
			"Sets --accepted_resource_roles_default_behavior: * means unreserved, and the Mesos role means reserved").Differs(),

		Int("max_apps", 0, "Marathon 1.11 does not enforce this limit either").Ignored(),
		IntVar(&s.Machine.MaxRunningDeployments, "max_running_deployments", 100,
			"Maximum number of concurrent deployments. Additional deployments are rejected with status 403"),
		StringVar(&s.Machine.Offers.GPUBehavior, "gpu_scheduling_behavior", "restricted",
			"Whether agents with GPUs are kept for tasks that need GPUs (restricted) or run any task (unrestricted or undefined)").
			Keyword().OneOf("restricted", "unrestricted", "undefined"),
		BoolVar(&s.Machine.Offers.MaintenanceMode, "maintenance_mode", true,
			"Decline offers from agents that are in a maintenance window"),
		SecondsVar(&s.Machine.Offers.DrainingSeconds, "draining_seconds", 0,
			"Seconds before an agent's maintenance window to start declining its offers"),
	}}
}

func launchFlags(s *Settings) Group {
	return Group{Name: "Launching", Flags: []Flag{
		StringVar(&s.Machine.Offers.Placement, "placement_strategy", "",
			"Strategy for choosing among suitable agents: first, spread, binpack or random. By default, each "+
				"agent gets an even share of the app and of all instances. An app's STADION_PLACEMENT label takes precedence").
			OneOf(offers.Strategies...),
		StringVar(&s.ShortWorkAgents, "short_work_agents", "",
			"Attribute of the agents that are dedicated to jobs and workflows, as NAME:VALUE. Runs are placed only on "+
				"these agents, and these agents accept only runs"),
		StringVar(&s.CapacityFile, "capacity_file", "",
			"YAML file with the rules for recommending more or fewer Mesos agents, and the webhook that receives the "+
				"recommendations. It is reloaded when it changes"),

		IntVar(&s.Machine.LaunchTokens, "launch_tokens", 0,
			"Maximum number of launches per --launch_token_refresh_interval, or 0 for no limit (Marathon's default is "+
				"100)"),
		MillisecondsVar(&s.Machine.LaunchTokenRefreshMs, "launch_token_refresh_interval", 30000,
			"Milliseconds between refills of --launch_tokens"),
		IntVar(&s.Machine.Offers.MaxInstancesPerOffer, "max_instances_per_offer", 100,
			"Maximum number of instances to launch on one offer (Marathon's default is 5)"),
		MillisecondsVar(&s.Machine.OfferTimeoutMs, "offer_matching_timeout", 3000,
			"Milliseconds that an offer may be held before it is declined"),
		MillisecondsVar(&s.Machine.DeclineMs, "decline_offer_duration", 120000,
			"Milliseconds for which Mesos should not offer declined resources again"),
		MillisecondsVar(&s.Machine.MinReviveMs, "min_revive_offers_interval", 1000,
			"Minimum interval between requests to revive offers, in milliseconds (Marathon's default is 5000)"),
		BoolVar(&s.Machine.SuppressOffers, "suppress_offers", true,
			"Suppress offers while no instance is waiting to launch"),

		MillisecondsVar(&s.Machine.LaunchConfirmMs, "task_launch_confirm_timeout", 300000,
			"Milliseconds to wait for the first status update of a launched task before it is killed"),
		MillisecondsVar(&s.Machine.LaunchTimeoutMs, "task_launch_timeout", 300000,
			"Milliseconds a task may take to start before it is killed"),
		MillisecondsVar(&s.Machine.Offers.ReservationTimeoutMs, "task_reservation_timeout", 20000,
			"Milliseconds to wait for a new reservation to be offered before it is abandoned"),
		DurationVar(&s.Machine.OrphanRetentionMs, "orphaned_volume_retention", "0",
			"Time after which persistent volumes that belong to no instance are destroyed, or 0 to keep them "+
				"until a user destroys them. Each new leader restarts the period"),
		DurationVar(&s.Machine.SafeModeTimeoutMs, "safe_mode_timeout", "5m",
			"Time that safe mode may last after most instances or health checks fail at once, or 0 to disable "+
				"safe mode"),

		Milliseconds("task_lost_expunge_initial_delay", 300000,
			"Each unreachable instance is expunged according to its unreachableStrategy").Ignored(),
		Milliseconds("task_lost_expunge_interval", 30000,
			"Each unreachable instance is expunged according to its unreachableStrategy").Ignored(),
		MillisecondsVar(&s.Machine.UnknownGraceMs, "reconciliation_initial_delay", 15000,
			"Milliseconds after registering with Mesos during which a task reported as unknown is reconciled again "+
				"instead of being considered lost"),
		MillisecondsVar(&s.Machine.ReconcileIntervalMs, "reconciliation_interval", 600000,
			"Milliseconds between reconciliations of all tasks"),
		MillisecondsVar(&s.Machine.ScaleInitialMs, "scale_apps_initial_delay", 15000,
			"Milliseconds before the first periodic check that all apps have their target number of instances"),
		MillisecondsVar(&s.Machine.ScaleIntervalMs, "scale_apps_interval", 300000,
			"Milliseconds between checks that all apps have their target number of instances"),

		IntVar(&s.Machine.MaxKillsInFlight, "kill_chunk_size", 100, "Maximum number of task kills in progress at once"),
		killDelayFlag(s),
		MillisecondsVar(&s.Machine.KillRetryMs, "kill_retry_timeout", 30000,
			"Milliseconds to wait before retrying an unconfirmed kill"),
		IntVar(&s.MaxProbes, "max_concurrent_marathon_health_checks", 256,
			"Maximum number of health checks that the server runs concurrently"),

		Int("max_parallel_offers", 1, "Offers are matched by a single scheduler loop").Ignored(),
		Int("max_queued_offers", 1024, "Use --offer_matching_timeout to limit how long offers are held").Ignored(),
		Int("max_parallel_status_updates", 20, "Status updates are applied by a single scheduler loop").Ignored(),
		Int("max_queued_status_updates", 10000, "Mesos resends status updates until they are acknowledged").Ignored(),
		Milliseconds("task_operation_notification_timeout", 30000,
			"Each launch is saved before it is sent to Mesos").Ignored(),
		Bool("mesos_offer_constraints", false, "Stadion filters offers itself").Ignored(),
		Milliseconds("min_mesos_offer_constraints_update_interval", 1000, "Stadion filters offers itself").Ignored(),
	}}
}

func killDelayFlag(s *Settings) Flag {
	return DurationVar(&s.Machine.KillDelayMs, "kill_delay", "5s",
		"Time for which a task is shown as TASK_KILLING before it is killed, or 0 for no delay. The default applies only to "+
			"apps with routing labels, and yields to clients' requests. A value that you set applies to all apps with ports").
		recordSet(&s.Machine.IsKillDelaySet)
}
