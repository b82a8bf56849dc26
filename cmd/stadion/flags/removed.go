package flags

import (
	"fmt"
	"strings"
)

// Removed maps the name of each flag that Stadion no longer has to its replacement, or to the behavior that now applies.
var Removed = map[string]string{
	"alerts_link_url":             "use --external_url",
	"alerts_ops":                  "set ops in --alerts_file",
	"audit_mask":                  "the pattern of hidden names is fixed; use secrets for other confidential values",
	"capacity_webhook_file":       "set webhookUrl in --capacity_file",
	"daemon_launches":             "each daemon app has at most 100 launches in progress",
	"engine_of_group":             "add the /GROUP=ENGINE pairs to --default_engine",
	"etcd_early_takeover":         "a leader whose process has exited is always replaced without waiting for its lease",
	"etcd_max_txn_ops":            "transactions fit the default of etcd's --max-txn-ops, which must be at least 128",
	"gateway_consul":              "add gateway_consul to the server's --move_assumes",
	"gateway_installed":           "add gateway to the server's --move_assumes",
	"http_body_timeout":           "a request body may take 10 seconds, and one more second for every 4 KiB",
	"http_max_body_bytes":         "a request body may have 32 MiB; restore larger backups with --etcd_endpoints",
	"http_max_connections":        "the limit is 20,000 connections; --http_max_concurrent_requests limits requests",
	"http_max_header_bytes":       "the headers of a request may have 64 KiB",
	"http_write_timeout":          "a client may take 30 seconds to read each 64 KiB of a response",
	"job_history_total":           "all jobs together keep up to 200,000 runs, within --state_budget_bytes",
	"job_max_runs":                "scheduled runs are skipped while a job has 100 active runs",
	"job_server_url":              "use --external_url",
	"job_unreachable_timeout":     "an attempt fails when its agent has been unreachable for 15 minutes",
	"kubernetes_cpu_limits":       "add cpu to --kubernetes_limits",
	"kubernetes_disk_limits":      "add disk to --kubernetes_limits",
	"kubernetes_gpu_resource":     "GPUs are the resource nvidia.com/gpu, because Mesos supports only Nvidia's GPUs",
	"kubernetes_node_address":     "Stadion uses the InternalIP; the node label stadion.io/hostname sets another address",
	"kubernetes_stop_delay":       "use --kill_delay, which applies to both engines",
	"max_jobs":                    "a cluster may have up to 200,000 jobs, within --state_budget_bytes",
	"memory_limit_bytes":          "set the variable GOMEMLIMIT, or limit the memory of the server's container",
	"oidc_redirect_url":           "use --external_url, without /auth/callback",
	"oidc_scopes":                 "Stadion requests openid, email, profile, and groups if the provider lists it",
	"routed_containers":           "add routed_containers to the server's --move_assumes",
	"secrets_stale":               "launches use a cached value for 24 hours while its provider is unavailable",
	"takeover_ca_file":            "use --ssl_ca_file",
	"takeover_mesos_url":          "the server reads the tasks from the master in --master",
	"vault_kubernetes_token_file": "Stadion reads the token of its pod's service account from the standard path",
}

// checkRemoved returns an error that names the replacement if the name is that of a removed flag, in any spelling.
func checkRemoved(name string) error {
	name = strings.TrimPrefix(strings.ReplaceAll(name, "-", "_"), disablePrefix)
	if replacement, isRemoved := Removed[name]; isRemoved {
		return fmt.Errorf("the flag --%s has been removed: %s", name, replacement)
	}
	return nil
}
