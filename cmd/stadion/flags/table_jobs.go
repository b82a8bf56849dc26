package flags

import "strings"

func jobFlags(s *Settings) Group {
	return Group{Name: "Jobs", Flags: []Flag{
		IntVar(&s.HTTP.MetronomePort, "metronome_port", 0,
			"Additional port for Metronome clients (Metronome used 9000), or 0 to disable it").Between(0, maxPort),
		IntVar(&s.HTTP.ChronosPort, "chronos_port", 0,
			"Additional port for Chronos clients (Chronos used 4400), or 0 to disable it").Between(0, maxPort),
		IntVar(&s.Machine.Jobs.HistoryCount, "job_history_count", 1000,
			"Number of finished runs to keep per job, counted separately for successful and unsuccessful runs").AtLeast(1),
	}}
}

func chronosFlags(s *Settings) Group {
	return Group{Name: "Chronos", Flags: append([]Flag{
		FloatVar(&s.API.Chronos.CPUs, "mesos_task_cpu", 0.1, "Default number of CPUs for a Chronos job"),
		FloatVar(&s.API.Chronos.Mem, "mesos_task_mem", 128, "Default memory for a Chronos job in MiB").WithUnit("MiB"),
		FloatVar(&s.API.Chronos.Disk, "mesos_task_disk", 256,
			"Default disk space for a Chronos job in MiB").WithUnit("MiB"),
		MillisecondsVar(&s.Machine.Jobs.ChronosRetryMs, "failure_retry", 60000,
			"Milliseconds to wait before retrying a failed attempt of a Chronos job"),
		IntVar(&s.Machine.Jobs.ChronosDisableAfter, "disable_after_failures", 0,
			"Number of consecutive failed runs after which a Chronos job is disabled, or 0 to never disable jobs"),
		IntVar(&s.API.Chronos.HistoryLimit, "job_history_limit", 5,
			"Number of tasks to list in the statistics of a Chronos job").AtLeast(1),
		StringVar(&s.Notifications.URL, "http_notification_url", "",
			"URL to post the notifications of Chronos jobs to as JSON").Secret().Check(checkURL),
		StringVar(&s.Notifications.Credentials, "http_notification_credentials", "",
			"Credentials for --http_notification_url, as user:password. Prefer "+
				"MARATHON_HTTP_NOTIFICATION_CREDENTIALS, because other users can see the command line").Secret(),
		Seconds("task_epsilon", 60, "Set the epsilon field of each job instead").Ignored(),
	}, chronosBackendFlags()...)}
}

// chronosBackendFlags returns the flags with which Chronos connects to ZooKeeper, Cassandra and Graphite.
func chronosBackendFlags() []Flag {
	const historyHelp = "Stadion stores job history in etcd; see --job_history_count"
	var flags []Flag
	for _, backend := range []struct{ prefix, names, help string }{
		{"zk_", "hosts path", "Stadion stores its state in etcd; see --etcd_endpoints"},
		{"graphite_", "host_port group_prefix reporting_interval",
			"Use --metrics_statsd or /metrics/prometheus instead"},
		{"cassandra_", "contact_points port keyspace table stat_count_table consistency ttl user", historyHelp},
	} {
		for name := range strings.FieldsSeq(backend.names) {
			flags = append(flags, String(backend.prefix+name, "", backend.help).Ignored())
		}
	}
	return append(flags, String("cassandra_password", "", historyHelp).Secret().Ignored())
}
