package main

import (
	"net"
	"net/mail"
	"net/url"
	"strconv"
	"strings"

	"stadion/cmd/stadion/server"
	"stadion/core"
	"stadion/core/machine"
	"stadion/marathonapi/chronos"
	"stadion/marathonapi/workflows"
)

// jobFlags holds the flags for jobs, including those inherited from Chronos.
var jobFlags = append([]flagRow{
	{"metronome_port", "0", number, kept, "jobs", "one more port, for clients of Metronome (9000); 0: none"},
	{"chronos_port", "0", number, kept, "jobs", "one more port, for clients of Chronos (4400); 0: none"},
	{"max_jobs", "200000", number, kept, "jobs", "jobs and workflows in all"},
	{"job_max_runs", "100", number, kept, "jobs",
		"waiting and running runs of a job from which its schedule is skipped"},
	{"job_history_count", "1000", number, kept, "jobs", "successful runs, and other ended runs, kept per job"},
	{"job_history_total", "200000", number, kept, "jobs",
		"ended runs kept over all jobs; the last 10 of either result stay with each"},
	{"job_unreachable_timeout", "900000", millis, kept, "jobs",
		"until an attempt whose agent is out of reach has failed"},
	{"job_server_url", "", text, kept, "jobs",
		"where tasks of workflows reach any of the servers; default: the one that launched them"},

	{"mesos_task_cpu", "0.1", decimal, kept, "chronos", "cpus of jobs that name none"},
	{"mesos_task_mem", "128", decimal, kept, "chronos", "MiB of memory of jobs that name none"},
	{"mesos_task_disk", "256", decimal, kept, "chronos", "MiB of disk of jobs that name none"},
	{"failure_retry", "60000", millis, kept, "chronos", "between the attempts of a run"},
	{"disable_after_failures", "0", number, kept, "chronos", "failed runs in a row that disable a job; 0: none do"},
	{"job_history_limit", "5", number, kept, "chronos", "tasks that the statistics of a job list"},
	{"mail_server", "", text, kept, "chronos",
		"host:port by which owners are told of failed, disabled and deleted jobs"},
	{"mail_from", "", text, kept, "chronos", "sender of those mails"},
	{"mail_user", "", text, kept, "chronos", "user at the mail server"},
	{"mail_password", "", text, kept, "chronos", "its password; prefer the environment form"},
	{"mail_ssl", "false", toggle, kept, "chronos", "the mail server speaks TLS from the first byte"},
	{"slack_url", "", text, kept, "chronos", "web hook that is told the same"},
	{"mattermost_url", "", text, kept, "chronos", "web hook that is told the same"},
	{"http_notification_url", "", text, kept, "chronos", "URL to which the same is posted as JSON"},
	{"http_notification_credentials", "", text, kept, "chronos", "user:password for it; prefer the environment form"},
	{"task_epsilon", "60", number, ignored, "chronos", "give the job an epsilon"},
}, formerChronosFlags()...)

func formerChronosFlags() (rows []flagRow) {
	for _, of := range []struct{ prefix, names, instead string }{
		{"zk_", "hosts path", "state lives in etcd, at --etcd_endpoints"},
		{"cassandra_", "contact_points port keyspace table stat_count_table consistency ttl user password",
			"history lives in etcd, see --job_history_count"},
		{"graphite_", "host_port group_prefix reporting_interval", "see --metrics_statsd and /metrics/prometheus"},
	} {
		for name := range strings.FieldsSeq(of.names) {
			rows = append(rows, flagRow{of.prefix + name, "", text, ignored, "chronos", of.instead})
		}
	}
	return rows
}

// jobOptions applies jobFlags to o and validates them.
func jobOptions(f *flagSet, o *server.Options) error {
	o.Machine.Jobs = machine.JobConfig{MaxJobs: f.int("max_jobs"), MaxRuns: f.int("job_max_runs"),
		HistoryCount: f.int("job_history_count"), HistoryTotal: f.int("job_history_total"),
		UnreachableMs:       f.duration("job_unreachable_timeout").Milliseconds(),
		ChronosRetryMs:      f.duration("failure_retry").Milliseconds(),
		ChronosDisableAfter: f.int("disable_after_failures")}
	if base := f.text("job_server_url"); base != "" {
		o.Machine.Jobs.OutputURL = strings.TrimSuffix(base, "/") + workflows.OutputPath
	}
	amount := func(name string) core.Num {
		n, _ := strconv.ParseFloat(f.text(name), 64) // checked by parse
		return core.Num(n)
	}
	o.API.Chronos = chronos.Config{CPUs: amount("mesos_task_cpu"), Mem: amount("mesos_task_mem"),
		Disk: amount("mesos_task_disk"), User: mesosUser(f), HistoryLimit: f.int("job_history_limit")}
	o.Notifications = chronos.Notifications{MailServer: f.text("mail_server"), MailFrom: f.text("mail_from"),
		MailUser: f.text("mail_user"), MailPassword: f.text("mail_password"), MailTLS: f.on("mail_ssl"),
		SlackURL: f.text("slack_url"), MattermostURL: f.text("mattermost_url"), URL: f.text("http_notification_url"),
		Credentials: f.text("http_notification_credentials"), Cluster: f.text("cluster_name")}
	return checkJobFlags(f)
}

func checkJobFlags(f *flagSet) error {
	for _, name := range []string{"job_max_runs", "job_history_count", "job_history_limit"} {
		if f.int(name) == 0 {
			return exitWith(exitFlag, "invalid value 0 of --%s: expected a positive number", name)
		}
	}
	for _, name := range []string{"job_server_url", "slack_url", "mattermost_url", "http_notification_url"} {
		u, err := url.Parse(f.text(name))
		if f.text(name) != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
			return exitWith(exitFlag, "invalid value of --%s: expected http://… or https://…", name)
		}
	}
	if f.text("mail_server") == "" {
		return nil
	}
	if _, _, err := net.SplitHostPort(f.text("mail_server")); err != nil {
		return exitWith(exitFlag, "invalid value %q of --mail_server: expected host:port", f.text("mail_server"))
	}
	if _, err := mail.ParseAddress(f.text("mail_from")); err != nil {
		return exitWith(exitFlag, "--mail_server needs an address in --mail_from")
	}
	return nil
}
