package flags

import "time"

func loggingLevelFlag(s *Settings) Flag {
	return StringVar(&s.LoggingLevel, "logging_level", "info", "Log level: off, error, warn, info, debug, trace or all").
		Keyword().OneOf("off", "fatal", "error", "warn", "info", "debug", "trace", "all")
}

func processFlags(s *Settings) Group {
	return Group{Name: "Process", Flags: []Flag{
		loggingLevelFlag(s),
		MillisecondsVar(&s.StopTimeout, "graceful_shutdown_timeout", 45000, "Milliseconds to wait for a graceful shutdown"),
		MillisecondsVar(&s.PrepareTimeout, "on_elected_prepare_timeout", 180000,
			"Milliseconds a newly elected leader may take to become ready"),
		DurationVar(&s.UsageInterval, "usage_interval", "15s",
			"Time between measurements of the CPU and memory usage of instances; 0 disables them").
			checkDuration("0, or 100ms to 1m", func(d time.Duration) bool { return d == 0 || isPollingInterval(d) }),
		testSettingsFlag(s),

		StringVar(&s.Metrics.Prefix, "metrics_name_prefix", "marathon", "Prefix of metric names"),
		NegatedBoolVar(&s.API.NoPrometheus, "metrics_prometheus", true, "Serve Prometheus metrics at /metrics/prometheus"),
		StringVar(&s.Metrics.PrometheusFile, "prometheus_file", "",
			"YAML file with the URL of a Prometheus that scrapes this cluster. Charts then reach back 30 days and across failovers. "+
				"It is reloaded when it changes"),
		BoolVar(&s.StatsD.IsEnabled, "metrics_statsd", false, "Send metrics to StatsD"),
		StringVar(&s.StatsD.Host, "metrics_statsd_host", "localhost", "Host of the StatsD server"),
		IntVar(&s.StatsD.Port, "metrics_statsd_port", 8125, "Port of the StatsD server"),
		MillisecondsVar(&s.StatsD.Interval, "metrics_statsd_transmission_interval_ms", 10000,
			"Milliseconds between reports to StatsD"),

		BoolVar(&s.Datadog.IsEnabled, "metrics_datadog", false, "Send metrics to Datadog"),
		StringVar(&s.Datadog.Protocol, "metrics_datadog_protocol", "udp",
			"Protocol for sending metrics to Datadog: udp (to the agent) or api (to the HTTP API)"),
		StringVar(&s.Datadog.Host, "metrics_datadog_host", "localhost", "Host of the Datadog agent"),
		IntVar(&s.Datadog.Port, "metrics_datadog_port", 8125, "Port of the Datadog agent"),
		StringVar(&s.Datadog.APIKey, "metrics_datadog_api_key", "",
			"Datadog API key. Prefer MARATHON_METRICS_DATADOG_API_KEY, because other users can see the command line").Secret(),
		MillisecondsVar(&s.Datadog.Interval, "metrics_datadog_transmission_interval_ms", 10000,
			"Milliseconds between reports to Datadog"),

		MillisecondsVar(&s.Metrics.ResetInterval, "metrics_histogram_reservoir_resetting_interval_ms", 5000,
			"Milliseconds between resets of the samples in histograms and timers"),
		BoolVar(&s.ResetsHistograms, "metrics_histogram_reservoir_reset_periodically", true,
			"Reset the samples in histograms and timers periodically. If disabled, they cover the lifetime of the "+
				"process"),
		Int("metrics_histogram_reservoir_highest_trackable_value", 3600000000000,
			"Histograms have no upper limit").Ignored(),
		Int("metrics_histogram_reservoir_significant_digits", 3, "Histograms store exact samples").Ignored(),
		Int("metrics_histogram_reservoir_resetting_chunks", 0, "All samples of a histogram are reset at once").Ignored(),
		Bool("metrics", true, "Metrics are always collected").Ignored(),

		String("logstash", "", "Stadion logs to standard error; use a log collector to forward the logs").Ignored(),
		String("sentry", "", "Stadion logs to standard error; use a log collector to forward the logs").Ignored(),
		String("sentry_tags", "", "Stadion logs to standard error; use a log collector to forward the logs").Ignored(),
		String("plugin_dir", "", "Stadion does not support plugins").Ignored(),
		StringVar(&s.PluginConf, "plugin_conf", "", "Stadion does not support plugins").Ignored(),
		Int("max_queued_root_group_updates", 500, "The scheduler's request queue has its own limit").Ignored(),
		Milliseconds("max_actor_startup_time", 10000, "Stadion does not use Akka actors").Ignored(),
		Milliseconds("group_manager_request_timeout", 10000, "Stadion does not use Akka actors").Ignored(),
		Milliseconds("launch_queue_request_timeout", 3000, "Stadion does not use Akka actors").Ignored(),
		Milliseconds("deployment_manager_request_timeout", 1000, "Stadion does not use Akka actors").Ignored(),
		Milliseconds("task_tracker_request_timeout", 10000, "Stadion does not use Akka actors").Ignored(),
		Milliseconds("task_update_request_timeout", 10000, "Stadion does not use Akka actors").Ignored(),
		Int("instance_tracker_num_parallel_updates", 16,
			"Instance updates are applied by a single scheduler loop").Ignored(),
		Int("instance_tracker_num_parallel_loads", 16, "Stored instances are always loaded in parallel").Ignored(),
		Int("instance_tracker_update_queue_size", 4096,
			"Instance updates are applied by a single scheduler loop").Ignored(),
		String("app_info_module_execution_context_size", "", "Stadion has no thread pools to configure").Ignored(),
		String("default_info_service_execution_context_size", "", "Stadion has no thread pools to configure").Ignored(),
		String("group_manager_execution_context_size", "", "Stadion has no thread pools to configure").Ignored(),
		String("scheduler_actions_execution_context_size", "", "Stadion has no thread pools to configure").Ignored(),
		String("storage_execution_context_size", "", "Stadion has no thread pools to configure").Ignored(),
		Int("killsPerBatch", 100, "Use --kill_chunk_size instead").Ignored(),
		Milliseconds("killBatchDuration", 10000, "Use --kill_chunk_size instead").Ignored(),
		Bool("internal_version_caching", true, "Stadion keeps its entire state in memory").Ignored(),
	}}
}

var obsoleteMarathonFlags = Group{Name: "Removed before Marathon 1.11", Flags: []Flag{
	String("http_event_callback_slow_consumer_timeout", "", "Each event callback has a timeout of 10 seconds").Ignored(),
	String("http_event_request_timeout", "", "Each event callback has a timeout of 10 seconds").Ignored(),
	String("reporter_graphite", "", "Use --metrics_statsd with a StatsD server that writes to Graphite instead").Ignored(),
	String("reporter_datadog", "", "Use --metrics_datadog instead").Secret().Ignored(),
	String("metrics_averaging_window", "", "Use --metrics_histogram_reservoir_resetting_interval_ms instead").Ignored(),
	String("task_lost_expunge_gc", "", "Use unreachableStrategy.expungeAfterSeconds in the definitions instead").Ignored(),
	String("save_tasks_to_launch_timeout", "", "Each launch is saved before it is sent to Mesos").Ignored(),
	String("minimum_viable_task_execution_duration", "", "Use backoffSeconds and backoffFactor in the definitions instead").Ignored(),
	String("gc_actor_scan_batch_size", "", "Use --zk_max_versions to limit the stored versions").Ignored(),
	Bool("feature_akka_http_service_backend", false, "Stadion does not use Akka").Ignored(),
	String("max_tasks_per_offer_cycle", "", "Use --launch_tokens instead").Ignored(),
	String("artifact_store", "", "Use the fetch field of app definitions instead").Ignored(),
	String("max_tasks_per_offer", "", "Use --max_instances_per_offer instead").Ignored(),
	Bool("revive_offers_for_new_apps", true,
		"Offers are revived automatically when instances are waiting to launch").Ignored(),
	String("revive_offers_repetitions", "",
		"Offers are revived automatically when instances are waiting to launch").Ignored(),
	Bool("tracing", false, "Use --logging_level debug instead").Ignored(),
	Bool("enable_tracing", false, "Use --logging_level debug instead").Ignored(),
}}
