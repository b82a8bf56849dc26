package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"stadion/core"
	"stadion/marathonapi/auth"
)

// kind is the type of a flag's value.
type kind int8

const (
	text kind = iota
	number
	toggle  // boolean, set with --name or --disable_name
	millis  // milliseconds
	decimal // a number with a fraction
)

// use describes how Stadion handles a flag.
type use int8

const (
	kept    use = iota // works as described in its help
	mapped             // differs from Marathon; setting it logs a warning
	ignored            // accepted but has no effect; setting it logs a warning
)

// flagRow is one row of the flag table.
type flagRow struct {
	name, def string
	kind      kind
	use       use
	group     string
	help      string // for mapped and ignored flags, also the text of the warning
}

// flagTable holds the flags of the server, except for jobFlags and takeoverFlags.
var flagTable = []flagRow{
	{"master", "", text, kept, "mesos",
		"Address of the Mesos masters: host:port[,host:port], http(s)://…, zk://…/mesos or file://PATH"},
	{"mesos_leader_ui_url", "", text, kept, "mesos", "URL of the Mesos web UI, reported in /v2/info"},
	{"framework_name", "marathon", text, kept, "mesos", "Framework name to register with Mesos"},
	{"failover_timeout", "604800", number, kept, "mesos",
		"Seconds that Mesos keeps tasks running while no server is connected"},
	{"recover_framework", "false", toggle, kept, "mesos",
		"Register as a new framework and relaunch all tasks, instead of exiting, if Mesos has removed the framework " +
			"or the Kubernetes cluster is a different one"},
	{"checkpoint", "true", toggle, kept, "mesos",
		"Enable task checkpointing, so that tasks survive a restart of the Mesos agent"},
	{"mesos_user", "", text, kept, "mesos", "Default user to run tasks as (default: the user that runs this process)"},
	{"mesos_role", "*", text, kept, "mesos", "Default Mesos role of apps and pods"},
	{"mesos_authentication", "false", toggle, kept, "mesos", "Authenticate to Mesos with the principal and secret"},
	{"mesos_authentication_principal", "", text, kept, "mesos",
		"Mesos principal of the framework; required for persistent volumes"},
	{"mesos_authentication_secret", "", text, mapped, "mesos",
		"Secret for Mesos authentication. Other users of this machine can see it, so prefer " +
			"--mesos_authentication_secret_file"},
	{"mesos_authentication_secret_file", "", text, kept, "mesos", "File that contains the secret for Mesos authentication"},
	{"mesos_heartbeat_interval", "15000", millis, ignored, "mesos",
		"Stadion uses the heartbeat interval that the Mesos master reports"},
	{"mesos_heartbeat_failure_threshold", "5", number, kept, "mesos",
		"Number of missed heartbeats after which the server reconnects to Mesos"},
	{"mesos_bridge_name", "mesos-bridge", text, kept, "mesos",
		"Name of the CNI network that MESOS containers use in bridge mode"},
	{"default_network_name", "", text, kept, "mesos", "Network name to use for container networks that do not specify one"},
	{"executor", "//cmd", text, kept, "mesos", "Executor for apps that do not specify one"},
	{"env_vars_prefix", "", text, kept, "mesos", "Prefix for the PORT… and HOST environment variables of tasks"},
	{"webui_url", "", text, kept, "mesos", "Web UI URL to register with Mesos (default: http://hostname:port)"},

	{"default_engine", "", text, kept, "engines",
		"Engine for apps that do not select one: mesos or kubernetes (default: mesos if --master is set)"},
	{"engine_of_group", "", text, kept, "engines",
		"Engine for the apps in each group, such as /team=kubernetes,/team/db=mesos. An app's STADION_ENGINE label " +
			"takes precedence"},

	{"kubeconfig", "", text, kept, "kubernetes",
		"Kubeconfig file of the cluster to run apps on, or in-cluster for the cluster that this server runs in"},
	{"kubernetes_namespace", "marathon", text, kept, "kubernetes",
		"Namespace to run apps in; each Stadion installation needs its own"},
	{"kubernetes_waiting_namespace", "", text, kept, "kubernetes",
		"Namespace for placeholder pods, which make an autoscaler add nodes when instances do not fit (default: no " +
			"placeholder pods)"},
	{"kubernetes_default_image", "", text, kept, "kubernetes",
		"Image for apps that do not specify one. If it is not set, those apps are not launched"},
	{"kubernetes_image", "", text, kept, "kubernetes", "Stadion image that pods use to fetch artifacts"},
	{"kubernetes_image_pull_secrets", "", text, kept, "kubernetes",
		"Comma-separated names of Secrets with registry credentials"},
	{"kubernetes_users", "", text, kept, "kubernetes",
		"Numeric IDs for the user names in definitions, such as web=1001,batch=1002"},
	{"kubernetes_node_address", "InternalIP", text, kept, "kubernetes",
		"Type of node address that load balancers and health checks connect to"},
	{"kubernetes_node_selector", "kubernetes.io/os=linux", text, kept, "kubernetes",
		"Label selector for the nodes that may run apps"},
	{"kubernetes_tolerations", "", text, kept, "kubernetes", "Comma-separated keys of the node taints that apps tolerate"},
	{"kubernetes_binding", "scheduler", text, kept, "kubernetes",
		"How pods are bound to the chosen nodes: scheduler (by the Kubernetes scheduler) or direct (only if no other " +
			"workloads use the nodes)"},
	{"kubernetes_host_ports", "21000-29999", text, kept, "kubernetes", "Range from which dynamic host ports are assigned"},
	{"kubernetes_cpu_limits", "false", toggle, kept, "kubernetes", "Enforce each task's cpus value as a CPU limit"},
	{"kubernetes_disk_limits", "false", toggle, kept, "kubernetes",
		"Enforce each task's disk value as a limit, and evict tasks that exceed it"},
	{"kubernetes_gpu_resource", "nvidia.com/gpu", text, kept, "kubernetes",
		"Name of the Kubernetes resource that represents GPUs"},
	{"kubernetes_storage_class", "", text, kept, "kubernetes",
		"Storage class for persistent volumes (default: the cluster's default class)"},
	{"kubernetes_volume_retention", "604800000", millis, kept, "kubernetes",
		"Milliseconds to keep a persistent volume after it is destroyed, or 0 to delete it immediately"},
	{"kubernetes_stop_delay", "3000", millis, kept, "kubernetes",
		"Milliseconds between removing an instance from its Service and sending SIGTERM, so that proxies can stop " +
			"routing to it"},

	{"etcd_endpoints", "", text, kept, "store", "Comma-separated etcd URLs"},
	{"etcd_prefix", "/marathon", text, kept, "store", "Prefix of all keys in etcd"},
	{"etcd_username", "", text, kept, "store", "User name for etcd authentication"},
	{"etcd_password_file", "", text, kept, "store", "File that contains the password for etcd authentication"},
	{"etcd_ca_file", "", text, kept, "store", "PEM file with the CAs that verify etcd's certificate"},
	{"etcd_cert_file", "", text, kept, "store", "PEM file with the client certificate for etcd"},
	{"etcd_key_file", "", text, kept, "store", "PEM file with the private key of the client certificate for etcd"},
	{"etcd_max_txn_ops", "128", number, kept, "store",
		"Maximum number of operations per transaction; must not exceed etcd's --max-txn-ops"},
	{"etcd_quota_bytes", "0", number, kept, "store",
		"Value of etcd's --quota-backend-bytes. 0 uses the quota that etcd 3.6 or later reports, and otherwise 2 GiB"},
	{"state_budget_bytes", "0", number, kept, "store",
		"Maximum size of all apps, pods, jobs and their history in bytes. 0 uses 1/8 of the memory limit or 1/3 of " +
			"etcd's quota, whichever is smaller"},
	{"state_budget_user_percent", "50", number, kept, "store",
		"Percentage of the state budget available to a user whose permissions cover only some groups"},
	{"etcd_lease_ttl", "10", number, kept, "store",
		"Lifetime of the leader's lease in seconds. An unresponsive leader is replaced when its lease expires"},
	{"etcd_compaction", "true", toggle, kept, "store",
		"Compact the history of the entire etcd cluster every few minutes. Disable this if etcd is shared and has its " +
			"own compaction"},
	{"etcd_early_takeover", "true", toggle, kept, "store",
		"Replace a leader whose process has exited without waiting for its lease to expire"},
	{"backup_location", "", text, kept, "store",
		"Location (file:// URI) of the backup that is written before stored data is migrated"},
	{"zk", "", text, mapped, "store",
		"Marathon's ZooKeeper URL. Stadion stores its state in etcd (--etcd_endpoints) and uses this URL only for the " +
			"default --etcd_prefix and to lock Marathon out during a takeover"},
	{"zk_timeout", "10000", millis, ignored, "store", "Requests to etcd have their own timeout"},
	{"zk_session_timeout", "10000", millis, mapped, "store",
		"Use --etcd_lease_ttl to set how quickly an unresponsive leader is replaced"},
	{"zk_connection_timeout", "10000", millis, kept, "store", "Milliseconds to wait for a connection to etcd at startup"},
	{"zk_max_versions", "50", number, kept, "store", "Number of versions to keep of each app, each pod and the root group"},
	{"zk_compression", "true", toggle, ignored, "store", "Stored values are compressed automatically"},
	{"zk_compression_threshold", "65536", number, ignored, "store", "Stored values are compressed automatically"},
	{"zk_max_node_size", "1024000", number, ignored, "store",
		"Each definition is limited to 512 KiB, and the root group has no separate limit"},
	{"zk_operation_max_retries", "5", number, ignored, "store", "Writes are retried until their outcome is known"},
	{"zk_operation_base_retry_sleep_ms", "10", number, ignored, "store", "Writes are retried until their outcome is known"},
	{"zk_operation_retry_timeout_ms", "10000", number, ignored, "store", "Writes are retried until their outcome is known"},
	{"zk_max_concurrency", "32", number, ignored, "store", "Stadion runs one transaction at a time"},
	{"storage_compaction_interval", "30", number, ignored, "store", "Old versions are removed automatically"},
	{"storage_compaction_scan_batch_size", "32", number, ignored, "store", "Old versions are removed automatically"},
	{"group_versions_cache_size", "1000", number, ignored, "store", "Stadion keeps its entire state in memory"},
	{"store_cache", "true", toggle, ignored, "store", "Stadion keeps its entire state in memory"},
	{"internal_store_backend", "zk", text, ignored, "store", "Stadion always stores its state in etcd"},
	{"leader_election_backend", "curator", text, ignored, "store", "Stadion always uses etcd for leader election"},
	{"ha", "true", toggle, ignored, "store",
		"Leader election is always enabled, and a single server becomes the leader immediately"},

	{"http_address", "", text, kept, "http",
		"Address to listen on for HTTP (default: all interfaces, or 127.0.0.1 for stadion dev)"},
	{"http_port", "8080", number, kept, "http", "Port to listen on for HTTP, or 0 for any free port"},
	{"http", "true", toggle, kept, "http", "Serve plain HTTP without TLS"},
	{"https_address", "", text, kept, "http",
		"Address to listen on for HTTPS (default: all interfaces, or 127.0.0.1 for stadion dev)"},
	{"https_port", "8443", number, kept, "http",
		"Port to listen on for HTTPS if a certificate is configured, or 0 for any free port"},
	{"ssl_cert_file", "", text, kept, "http", "PEM file with the server's certificate chain; reloaded when it changes"},
	{"ssl_key_file", "", text, kept, "http", "PEM file with the server's private key (default: the certificate file)"},
	{"ssl_ca_file", "", text, kept, "http",
		"PEM file with additional CAs to trust when forwarding requests to the leader over HTTPS"},
	{"ssl_keystore_path", "", text, mapped, "http",
		"PEM file with the server's certificate and private key. Java keystores are not supported; see --ssl_cert_file"},
	{"ssl_keystore_password", "", text, ignored, "http", "Stadion reads private keys from unencrypted PEM files"},
	{"hostname", "", text, kept, "http",
		"Host name at which clients and other servers reach this server (default: the machine's host name)"},
	{"http_credentials", "", text, kept, "http", "Credentials for HTTP basic authentication, as user:password"},
	{"http_credentials_file", "", text, kept, "http",
		"File of users for HTTP basic authentication, with one user:bcrypt-hash per line, as written by htpasswd -B"},
	{"http_permissions_file", "", text, kept, "http",
		"File of permissions, with lines of the form \"user permission[,permission] [/id]\"; see " +
			"marathonapi/auth/rights.md (default: all users have all permissions)"},
	{"http_open_ping", "false", toggle, kept, "http", "Allow requests to /ping without authentication"},
	{"audit_log_file", "", text, kept, "http",
		"File to append the audit log to, with one JSON line per change (default: the server log)"},
	{"cluster_name", "", text, kept, "http",
		"Display name of this cluster, such as production. The web UI and the CLI show it before they stop instances"},
	{"audit_mask", auth.DefaultMask, text, kept, "http",
		"Regular expression for the names of environment variables and labels whose values are hidden in the audit log"},
	{"ssl_client_ca_file", "", text, kept, "http",
		"PEM file with client CAs. HTTPS clients must present a certificate signed by one of them"},
	{"http_realm", "Mesosphere", text, kept, "http", "Realm for HTTP basic authentication"},
	{"task_exec", "false", toggle, kept, "http",
		"Allow users with the exec permission to run commands in tasks; enabled by default in stadion dev"},
	{"http_compression", "true", toggle, kept, "http", "Compress HTTP responses with gzip"},
	{"http_max_concurrent_requests", "0", number, kept, "http",
		"Maximum number of concurrent requests, or 0 for no limit. Additional requests get status 503"},
	{"http_max_connections", "20000", number, kept, "http",
		"Maximum number of open connections, or 0 for no limit. Additional connections wait"},
	{"http_max_header_bytes", "65536", number, kept, "http",
		"Maximum size of the request headers in bytes. Larger requests get status 431"},
	{"http_max_body_bytes", "33554432", number, kept, "http",
		"Maximum request body size in bytes. Larger requests get status 413"},
	{"http_body_timeout", "10000", millis, kept, "http",
		"Milliseconds to wait for a request body, extended by one second for every 4 KiB received"},
	{"http_write_timeout", "30000", millis, kept, "http",
		"Milliseconds to wait for a client to read each 64 KiB of a response"},
	{"access_control_allow_origin", "", text, kept, "http",
		"Comma-separated origins that may send cross-origin (CORS) requests"},
	{"event_stream_max_outstanding_messages", "1024", number, kept, "http",
		"Maximum number of events to buffer for a slow event stream client"},
	{"assets_path", "", text, ignored, "http", "The web UI is built into the binary"},
	{"leader_proxy_connection_timeout", "5000", millis, kept, "http",
		"Milliseconds that a standby server waits for a connection to the leader"},
	{"leader_proxy_read_timeout", "10000", millis, kept, "http",
		"Milliseconds that a standby server waits for a response from the leader"},
	{"leader_proxy_max_open_connections", "1024", number, kept, "http",
		"Maximum number of connections from a standby server to the leader"},
	{"leader_proxy_ssl_ignore_hostname", "false", toggle, kept, "http",
		"Skip host name verification of the leader's certificate when forwarding requests"},

	{"enable_features", "", text, kept, "apps",
		"Comma-separated optional features to enable: vips, task_killing, external_volumes, secrets, gpu_resources"},
	{"deprecated_features", "", text, ignored, "apps", "Stadion has no deprecated features to enable"},
	{"initial_compat_version", "1.11", text, kept, "apps",
		"Marathon release (1.4 to 1.11) that a new cluster imitates; an existing cluster keeps its stored version"},
	{"local_port_min", "10000", number, kept, "apps", "Lowest port to assign as a service port"},
	{"local_port_max", "20000", number, kept, "apps", "Highest port to assign as a service port"},
	{"new_group_enforce_role", "off", text, kept, "apps",
		"Default enforceRole setting of new top-level groups: off (not enforced) or top (enforced)"},
	{"accepted_resource_roles_default_behavior", "any", text, kept, "apps",
		"Resources that apps without acceptedResourceRoles may use: any, unreserved or reserved"},
	{"default_accepted_resource_roles", "", text, mapped, "apps",
		"Sets --accepted_resource_roles_default_behavior: * means unreserved, and the Mesos role means reserved"},
	{"max_apps", "0", number, mapped, "apps",
		"Maximum number of apps, or 0 for no limit. Marathon 1.11 ignores this flag, but Stadion enforces it"},
	{"max_running_deployments", "100", number, kept, "apps",
		"Maximum number of concurrent deployments. Additional deployments are rejected with status 403"},
	{"gpu_scheduling_behavior", "restricted", text, kept, "apps",
		"Whether agents with GPUs are kept for tasks that need GPUs (restricted) or run any task (unrestricted)"},
	{"maintenance_mode", "true", toggle, kept, "apps", "Decline offers from agents that are in a maintenance window"},
	{"draining_seconds", "0", number, kept, "apps",
		"Seconds before an agent's maintenance window to start declining its offers"},

	{"placement_strategy", "first", text, kept, "launching",
		"Strategy for choosing among suitable agents: first, spread, binpack or random. An app's STADION_PLACEMENT " +
			"label takes precedence"},
	{"launch_tokens", "0", number, kept, "launching",
		"Maximum number of launches per --launch_token_refresh_interval, or 0 for no limit (Marathon's default is 100)"},
	{"launch_token_refresh_interval", "30000", millis, kept, "launching",
		"Milliseconds between refills of --launch_tokens"},
	{"max_instances_per_offer", "100", number, kept, "launching",
		"Maximum number of instances to launch on one offer (Marathon's default is 5)"},
	{"offer_matching_timeout", "3000", millis, kept, "launching",
		"Milliseconds that an offer may be held before it is declined"},
	{"decline_offer_duration", "120000", millis, kept, "launching",
		"Milliseconds for which Mesos should not offer declined resources again"},
	{"min_revive_offers_interval", "1000", millis, kept, "launching",
		"Minimum interval between requests to revive offers, in milliseconds (Marathon's default is 5000)"},
	{"suppress_offers", "true", toggle, kept, "launching", "Suppress offers while no instance is waiting to launch"},
	{"task_launch_confirm_timeout", "300000", millis, kept, "launching",
		"Milliseconds to wait for the first status update of a launched task before it is killed"},
	{"task_launch_timeout", "300000", millis, kept, "launching",
		"Milliseconds a task may take to start before it is killed"},
	{"task_reservation_timeout", "20000", millis, kept, "launching",
		"Milliseconds to wait for a new reservation to be offered before it is abandoned"},
	{"orphaned_volume_retention", "604800000", millis, kept, "launching",
		"Milliseconds to keep persistent volumes that belong to no instance, or 0 to destroy them immediately, as " +
			"Marathon does. GET /v2/volumes lists them"},
	{"safe_mode_timeout", "300000", millis, kept, "launching",
		"Milliseconds that safe mode may last after most instances or health checks fail at once, or 0 to disable safe mode"},
	{"task_lost_expunge_initial_delay", "300000", millis, ignored, "launching",
		"Each unreachable instance is expunged according to its unreachableStrategy"},
	{"task_lost_expunge_interval", "30000", millis, ignored, "launching",
		"Each unreachable instance is expunged according to its unreachableStrategy"},
	{"reconciliation_initial_delay", "15000", millis, kept, "launching",
		"Milliseconds after registering with Mesos during which a task reported as unknown is reconciled again " +
			"instead of being considered lost"},
	{"reconciliation_interval", "600000", millis, kept, "launching", "Milliseconds between reconciliations of all tasks"},
	{"scale_apps_initial_delay", "15000", millis, kept, "launching",
		"Milliseconds before the first periodic check that all apps have their target number of instances"},
	{"scale_apps_interval", "300000", millis, kept, "launching",
		"Milliseconds between checks that all apps have their target number of instances"},
	{"kill_chunk_size", "100", number, kept, "launching", "Maximum number of task kills in progress at once"},
	{"kill_retry_timeout", "30000", millis, kept, "launching", "Milliseconds to wait before retrying an unconfirmed kill"},
	{"max_concurrent_marathon_health_checks", "256", number, kept, "launching",
		"Maximum number of health checks that the server runs concurrently"},
	{"max_parallel_offers", "1", number, ignored, "launching", "Offers are matched by a single scheduler loop"},
	{"max_queued_offers", "1024", number, ignored, "launching",
		"Use --offer_matching_timeout to limit how long offers are held"},
	{"max_parallel_status_updates", "20", number, ignored, "launching",
		"Status updates are applied by a single scheduler loop"},
	{"max_queued_status_updates", "10000", number, ignored, "launching",
		"Mesos resends status updates until they are acknowledged"},
	{"task_operation_notification_timeout", "30000", millis, ignored, "launching",
		"Each launch is saved before it is sent to Mesos"},
	{"mesos_offer_constraints", "false", toggle, ignored, "launching", "Stadion filters offers itself"},
	{"min_mesos_offer_constraints_update_interval", "1000", millis, ignored, "launching", "Stadion filters offers itself"},

	{"memory_limit_bytes", "0", number, kept, "process",
		"Memory that the server may use in bytes. 0 uses the smallest of GOMEMLIMIT, the container's limit, " +
			"RLIMIT_DATA and the machine's memory"},
	{"logging_level", "info", text, kept, "process", "Log level: off, error, warn, info, debug, trace or all"},
	{"graceful_shutdown_timeout", "45000", millis, kept, "process", "Milliseconds to wait for a graceful shutdown"},
	{"on_elected_prepare_timeout", "180000", millis, kept, "process",
		"Milliseconds a newly elected leader may take to become ready"},
	{"metrics_name_prefix", "marathon", text, kept, "process", "Prefix of metric names"},
	{"metrics_prometheus", "true", toggle, kept, "process", "Serve Prometheus metrics at /metrics/prometheus"},
	{"metrics_statsd", "false", toggle, kept, "process", "Send metrics to StatsD"},
	{"metrics_statsd_host", "localhost", text, kept, "process", "Host of the StatsD server"},
	{"metrics_statsd_port", "8125", number, kept, "process", "Port of the StatsD server"},
	{"metrics_statsd_transmission_interval_ms", "10000", millis, kept, "process", "Milliseconds between reports to StatsD"},
	{"metrics_datadog", "false", toggle, kept, "process", "Send metrics to Datadog"},
	{"metrics_datadog_protocol", "udp", text, kept, "process",
		"Protocol for sending metrics to Datadog: udp (to the agent) or api (to the HTTP API)"},
	{"metrics_datadog_host", "localhost", text, kept, "process", "Host of the Datadog agent"},
	{"metrics_datadog_port", "8125", number, kept, "process", "Port of the Datadog agent"},
	{"metrics_datadog_api_key", "", text, kept, "process",
		"Datadog API key. Prefer MARATHON_METRICS_DATADOG_API_KEY, because other users can see the command line"},
	{"metrics_datadog_transmission_interval_ms", "10000", millis, kept, "process",
		"Milliseconds between reports to Datadog"},
	{"metrics_histogram_reservoir_resetting_interval_ms", "5000", millis, kept, "process",
		"Milliseconds between resets of the samples in histograms and timers"},
	{"metrics_histogram_reservoir_reset_periodically", "true", toggle, kept, "process",
		"Reset the samples in histograms and timers periodically. If disabled, they cover the lifetime of the process"},
	{"metrics_histogram_reservoir_highest_trackable_value", "3600000000000", number, ignored, "process",
		"Histograms have no upper limit"},
	{"metrics_histogram_reservoir_significant_digits", "3", number, ignored, "process", "Histograms store exact samples"},
	{"metrics_histogram_reservoir_resetting_chunks", "0", number, ignored, "process",
		"All samples of a histogram are reset at once"},
	{"metrics", "true", toggle, ignored, "process", "Metrics are always collected"},
	{"logstash", "", text, ignored, "process", "Stadion logs to standard error; use a log collector to forward the logs"},
	{"sentry", "", text, ignored, "process", "Stadion logs to standard error; use a log collector to forward the logs"},
	{"sentry_tags", "", text, ignored, "process",
		"Stadion logs to standard error; use a log collector to forward the logs"},
	{"plugin_dir", "", text, ignored, "process", "Stadion does not support plugins"},
	{"plugin_conf", "", text, ignored, "process", "Stadion does not support plugins"},
	{"max_queued_root_group_updates", "500", number, ignored, "process", "The scheduler's request queue has its own limit"},
	{"max_actor_startup_time", "10000", millis, ignored, "process", "Stadion does not use Akka actors"},
	{"group_manager_request_timeout", "10000", millis, ignored, "process", "Stadion does not use Akka actors"},
	{"launch_queue_request_timeout", "3000", millis, ignored, "process", "Stadion does not use Akka actors"},
	{"deployment_manager_request_timeout", "1000", millis, ignored, "process", "Stadion does not use Akka actors"},
	{"task_tracker_request_timeout", "10000", millis, ignored, "process", "Stadion does not use Akka actors"},
	{"task_update_request_timeout", "10000", millis, ignored, "process", "Stadion does not use Akka actors"},
	{"instance_tracker_num_parallel_updates", "16", number, ignored, "process",
		"Instance updates are applied by a single scheduler loop"},
	{"instance_tracker_num_parallel_loads", "16", number, ignored, "process",
		"Stored instances are always loaded in parallel"},
	{"instance_tracker_update_queue_size", "4096", number, ignored, "process",
		"Instance updates are applied by a single scheduler loop"},
	{"app_info_module_execution_context_size", "", text, ignored, "process", "Stadion has no thread pools to configure"},
	{"default_info_service_execution_context_size", "", text, ignored, "process",
		"Stadion has no thread pools to configure"},
	{"group_manager_execution_context_size", "", text, ignored, "process", "Stadion has no thread pools to configure"},
	{"scheduler_actions_execution_context_size", "", text, ignored, "process", "Stadion has no thread pools to configure"},
	{"storage_execution_context_size", "", text, ignored, "process", "Stadion has no thread pools to configure"},
	{"killsPerBatch", "100", number, ignored, "process", "Use --kill_chunk_size instead"},
	{"killBatchDuration", "10000", number, ignored, "process", "Use --kill_chunk_size instead"},
	{"internal_version_caching", "true", toggle, ignored, "process", "Stadion keeps its entire state in memory"},

	{"event_subscriber", "", text, ignored, "removed before Marathon 1.11",
		"HTTP callbacks are not supported; subscribe to /v2/events instead"},
	{"http_endpoints", "", text, ignored, "removed before Marathon 1.11",
		"HTTP callbacks are not supported; subscribe to /v2/events instead"},
	{"artifact_store", "", text, ignored, "removed before Marathon 1.11", "Use the fetch field of app definitions instead"},
	{"max_tasks_per_offer", "", text, ignored, "removed before Marathon 1.11", "Use --max_instances_per_offer instead"},
	{"revive_offers_for_new_apps", "true", toggle, ignored, "removed before Marathon 1.11",
		"Offers are revived automatically when instances are waiting to launch"},
	{"revive_offers_repetitions", "", text, ignored, "removed before Marathon 1.11",
		"Offers are revived automatically when instances are waiting to launch"},
	{"tracing", "false", toggle, ignored, "removed before Marathon 1.11", "Use --logging_level debug instead"},
	{"enable_tracing", "false", toggle, ignored, "removed before Marathon 1.11", "Use --logging_level debug instead"},
}

// flagSet holds the flags of one subcommand, parsed from the command line and the environment.
type flagSet struct {
	fs   *pflag.FlagSet
	rows map[string]flagRow
	// wants is the name of the subcommand's positional argument, if it has one, and operand is its value.
	wants, operand string
}

// newFlagSet returns a flagSet for the rows. Each toggle also gets a --disable_ flag.
func newFlagSet(command string, rows []flagRow) *flagSet {
	s := &flagSet{fs: pflag.NewFlagSet(command, pflag.ContinueOnError), rows: make(map[string]flagRow, len(rows))}
	s.fs.SortFlags = false
	for _, r := range rows {
		s.rows[r.name] = r
		if r.kind != toggle {
			s.fs.String(r.name, r.def, r.help)
			continue
		}
		s.fs.Bool(r.name, r.def == "true", r.help)
		s.fs.Bool("disable_"+r.name, false, "Disable --"+r.name)
		_ = s.fs.MarkHidden("disable_" + r.name)
	}
	if _, isServer := s.rows["failover_timeout"]; isServer {
		s.addShortFlags()
	}
	s.fs.Usage = func() {}
	return s
}

// hint returns advice to append to the error for an unknown flag: the closest valid flag, and how to list all flags.
func (s *flagSet) hint(err error) string {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return ""
	}
	best, nearest := "", 3
	s.fs.VisitAll(func(f *pflag.Flag) {
		if d := core.Edits(unknown.GetSpecifiedName(), f.Name); d < nearest && len(f.Name) > 1 {
			best, nearest = f.Name, d
		}
	})
	all := fmt.Sprintf("stadion %s --help lists all flags", s.fs.Name())
	if best != "" {
		return fmt.Sprintf("; did you mean --%s? %s", best, all)
	}
	return "; " + all
}

// fallbackEnv maps the environment variables that Marathon reads in addition to MARATHON_<NAME> to their flags.
var fallbackEnv = map[string]string{"MESOSPHERE_HTTP_CREDENTIALS": "http_credentials",
	"MESOSPHERE_KEYSTORE_PATH": "ssl_keystore_path",
	"MESOSPHERE_KEYSTORE_PASS": "ssl_keystore_password"}

// parse reads the flags from the arguments and the environment. Apart from pflag.ErrHelp, its errors name the invalid
// flag and have exit code 112.
func (s *flagSet) parse(args []string, environ []string) error {
	if err := s.parseArguments(args); err != nil {
		if err == pflag.ErrHelp {
			return err
		}
		return exitWith(exitFlag, "invalid command line: %v%s", err, s.hint(err))
	}
	if s.wants != "" {
		if optional := s.wants[0] == '['; s.fs.NArg() > 1 || s.fs.NArg() == 0 && !optional {
			return exitWith(exitFlag, "invalid command line: expected %s", s.wants)
		}
		s.operand = s.fs.Arg(0)
	} else if s.fs.NArg() > 0 {
		return exitWith(exitFlag, "invalid command line: unexpected argument %q", s.fs.Arg(0))
	}
	for _, kv := range environ {
		if err := s.fromEnv(kv); err != nil {
			return err
		}
	}
	for _, kv := range environ {
		key, value, _ := strings.Cut(kv, "=")
		if f := s.fs.Lookup(fallbackEnv[key]); f != nil && !f.Changed {
			if err := s.fs.Set(f.Name, value); err != nil {
				return exitWith(exitFlag, "invalid value of %s: %v", key, err)
			}
		}
	}
	for name := range s.rows {
		if err := s.check(name); err != nil {
			return err
		}
	}
	return s.lowerKeywords()
}

// fromEnv applies an environment variable of the form MARATHON_<NAME>=value. An empty value enables a toggle.
func (s *flagSet) fromEnv(kv string) error {
	key, value, _ := strings.Cut(kv, "=")
	name, ours := strings.CutPrefix(key, "MARATHON_")
	if !ours || strings.HasPrefix(name, "APP_") {
		return nil
	}
	name = strings.ToLower(name)
	f := s.fs.Lookup(name)
	if f == nil {
		return nil // unknown variables may belong to other software, such as a supervisor
	}
	if f.Changed {
		return exitWith(exitFlag, "flag --%s is given twice: on the command line and as %s", name, key)
	}
	if f.Value.Type() == "bool" && value == "" {
		value = "true"
	}
	if err := s.fs.Set(name, value); err != nil {
		return exitWith(exitFlag, "invalid value of %s: %v", key, err)
	}
	return nil
}

// check verifies that a numeric flag holds a non-negative number of the correct kind.
func (s *flagSet) check(name string) error {
	r := s.rows[name]
	if r.kind == text || r.kind == toggle {
		return nil
	}
	v := s.text(name)
	n, err := strconv.ParseFloat(v, 64)
	if err != nil || n < 0 || r.kind != decimal && n != float64(int64(n)) {
		return exitWith(exitFlag, "invalid value %q of --%s: expected a number that is not negative", v, name)
	}
	return nil
}

func (s *flagSet) text(name string) string {
	return s.fs.Lookup(name).Value.String()
}

func (s *flagSet) int(name string) int {
	n, _ := strconv.ParseFloat(s.text(name), 64) // checked by parse
	return int(n)
}

func (s *flagSet) int64(name string) int64 { return int64(s.int(name)) }

// duration returns the value of a flag that is given in milliseconds.
func (s *flagSet) duration(name string) time.Duration {
	return time.Duration(s.int(name)) * time.Millisecond
}

// on returns the value of a toggle. --disable_name takes precedence over --name.
func (s *flagSet) on(name string) bool {
	return s.text(name) == "true" && s.text("disable_"+name) != "true"
}

// list returns the comma-separated elements of a flag, with whitespace trimmed and empty elements removed.
func (s *flagSet) list(name string) []string {
	var out []string
	for _, w := range strings.Split(s.text(name), ",") {
		if w = strings.TrimSpace(w); w != "" {
			out = append(out, w)
		}
	}
	return out
}

// secretFlags lists the flags whose values the API never returns.
var secretFlags = map[string]bool{"mesos_authentication_secret": true, "http_credentials": true,
	"ssl_keystore_password": true, "takeover_from": true, "takeover_mesos_url": true,
	"metrics_datadog_api_key": true, "mail_password": true, "slack_url": true, "mattermost_url": true,
	"http_notification_url": true, "http_notification_credentials": true, "cassandra_password": true}

// values returns the values of all flags except secretFlags, for /v2/info and /config.
func (s *flagSet) values() map[string]any {
	out := make(map[string]any, len(s.rows))
	for name, r := range s.rows {
		switch {
		case secretFlags[name]:
		case r.kind == toggle:
			out[name] = s.on(name)
		case r.kind == number || r.kind == millis:
			out[name] = s.int(name)
		case r.kind == text && s.text(name) == "" && name != "enable_features":
			out[name] = nil
		default:
			out[name] = s.text(name)
		}
	}
	return out
}

// given reports whether the user set the flag.
func (s *flagSet) given(name string) bool { return s.fs.Changed(name) }

// fill applies defaults to the flags that the user did not set.
func (s *flagSet) fill(defaults map[string]string) error {
	for name, value := range defaults {
		if s.given(name) {
			continue
		}
		if err := s.fs.Set(name, value); err != nil {
			return fmt.Errorf("default of --%s: %w", name, err)
		}
	}
	return nil
}

// warnings returns a warning for each flag that is set but is ignored or differs from Marathon.
func (s *flagSet) warnings() []string {
	var out []string
	for _, r := range serverRows() {
		if r.use == kept || s.fs.Lookup(r.name) == nil ||
			!s.given(r.name) && (r.kind != toggle || !s.given("disable_"+r.name)) {
			continue
		}
		verb := "has no effect"
		if r.use == mapped {
			verb = "differs from Marathon"
		}
		out = append(out, fmt.Sprintf("--%s %s: %s", r.name, verb, r.help))
	}
	return out
}

// usage prints the help of a subcommand, with its flags in groups.
func usage(command, about string, rows []flagRow) {
	fmt.Fprintf(os.Stdout, "stadion %s: %s\n\nEvery flag can also be set with the environment variable MARATHON_<NAME>.\n"+
		"Default values are shown in brackets.\n", command, about)
	group := ""
	for _, r := range rows {
		if r.group != group {
			group = r.group
			fmt.Fprintf(os.Stdout, "\n%s\n", strings.ToUpper(group))
		}
		name := "--" + r.name
		if r.kind == toggle {
			name = "--[disable_]" + r.name
		}
		note := ""
		if r.use == ignored {
			note = "(no effect) "
		}
		def := ""
		if r.def != "" {
			def = " [" + r.def + "]"
		}
		fmt.Fprintf(os.Stdout, "  %-44s %s%s%s\n", name, note, r.help, def)
	}
}
