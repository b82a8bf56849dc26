package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/user"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/manual"
	"stadion/cmd/stadion/server"
	"stadion/cmd/stadion/version"
	"stadion/core"
	"stadion/core/machine"
	"stadion/core/store"
	"stadion/leader"
	"stadion/marathonapi"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/forward"
	"stadion/marathonapi/metrics"
	"stadion/offers"
	"stadion/offers/kubernetes"
	"stadion/offers/mesos"
)

// knownFeatures lists the valid values of --enable_features.
var knownFeatures = map[string]bool{"vips": true, "task_killing": true, "external_volumes": true, "secrets": true,
	"gpu_resources": true}

// serverOptions converts flags to the options of a server. Its errors name the invalid flag and have the exit code
// exitFlag.
func serverOptions(f *flags.Values, log *zap.Logger) (server.Options, error) {
	o := server.Options{
		Log:            log,
		LogLevel:       logLevel,
		Metrics:        metricsOptions(f),
		Proxy:          proxyConfig(f),
		Manual:         manual.New(manualFiles, version.String()),
		MaxProbes:      f.Int("max_concurrent_marathon_health_checks"),
		PrepareTimeout: f.Duration("on_elected_prepare_timeout"),
		StopTimeout:    f.Duration("graceful_shutdown_timeout"),
	}
	enabled := map[string]bool{}
	for _, feature := range f.List("enable_features") {
		if !knownFeatures[feature] {
			return o, exitWith(exitFlag, "invalid value %q of --enable_features: "+
				"valid features are vips, task_killing, external_volumes, secrets, gpu_resources", feature)
		}
		enabled[feature] = true
	}
	if err := checkHTTPFlags(f); err != nil {
		return o, err
	}
	var err error
	if o.Access, err = accessOptions(f); err != nil {
		return o, err
	}
	if o.Store, err = storeOptions(f); err != nil {
		return o, err
	}
	o.Store.BackupLocation = f.String("backup_location")
	if o.Budget, err = budgetOptions(f); err != nil {
		return o, err
	}
	if o.UsageInterval, err = usageInterval(f); err != nil {
		return o, err
	}
	if o.Hostname, err = hostname(f); err != nil {
		return o, err
	}
	if o.Alerts, err = alertOptions(f); err != nil {
		return o, err
	}
	if o.Secrets, err = secretOptions(f, log); err != nil {
		return o, err
	}
	if o.Autoscale, err = autoscaleOptions(f); err != nil {
		return o, err
	}
	// The Kubernetes engine and the checks before a move share these patches, so that both see the file's current
	// contents after a reload.
	patches := &kubernetes.PodPatches{}
	if o.Engines, err = enabledEngines(f, o.Hostname, enabled, patches); err != nil {
		return o, err
	}
	if o.Takeover, err = takeoverOptions(f, o.Hostname); err != nil {
		return o, err
	}
	if o.Machine, err = machineConfig(f, enabled); err != nil {
		return o, err
	}
	if o.Machine.Offers.Secrets, err = secretPolicy(f); err != nil {
		return o, err
	}
	if err = chooseEngines(f, &o.Machine.Offers, o.Engines); err != nil {
		return o, err
	}
	o.Capacity, err = server.ReadCapacityFiles(f.String("capacity_file"), f.String("capacity_webhook_file"), &o.Machine.Offers)
	if err != nil {
		return o, err
	}
	o.API = apiConfig(f, o.Machine)
	o.API.DryRunFuncs = make(map[core.Engine]func(context.Context, core.RunSpec) error)
	for _, e := range o.Engines {
		if e.DryRun != nil {
			o.API.DryRunFuncs[e.Name] = e.DryRun
		}
	}
	if o.API.Move, err = moveConfig(f, patches); err != nil {
		return o, err
	}
	err = applyJobOptions(f, &o)
	return o, err
}

// checkHTTPFlags validates the ports, limits and TLS flags of the HTTP server.
func checkHTTPFlags(f *flags.Values) error {
	for _, name := range []string{"http_port", "https_port", "metronome_port", "chronos_port"} {
		if f.Int(name) > 65535 {
			return exitWith(exitFlag, "invalid value %q of --%s: expected a port", f.String(name), name)
		}
	}
	for _, name := range []string{"http_max_header_bytes", "http_max_body_bytes", "http_body_timeout",
		"http_write_timeout"} {
		if f.Int(name) == 0 {
			return exitWith(exitFlag, "invalid value 0 of --%s: expected a positive number", name)
		}
	}
	if cert, _ := certFiles(f); cert == "" && f.String("ssl_client_ca_file") != "" {
		return exitWith(exitFlag, "--ssl_client_ca_file requires --ssl_cert_file, "+
			"because client certificates need TLS")
	}
	return nil
}

// httpOptions returns the settings of the server's listeners.
func httpOptions(f *flags.Values) server.HTTP {
	cert, key := certFiles(f)
	return server.HTTP{Plain: f.Bool("http"), Address: f.String("http_address"), Port: f.Int("http_port"),
		Cert: cert, Key: key, TLSAddress: f.String("https_address"), TLSPort: f.Int("https_port"),
		MetronomePort: f.Int("metronome_port"), ChronosPort: f.Int("chronos_port"),
		ClientCAs: f.String("ssl_client_ca_file"),
		LeaderCAs: f.String("ssl_ca_file"), SkipLeaderHostCheck: f.Bool("leader_proxy_ssl_ignore_hostname"),
		MaxConnections: f.Int("http_max_connections"), MaxHeaderBytes: f.Int("http_max_header_bytes"),
		BodyTimeout: f.Duration("http_body_timeout"), WriteTimeout: f.Duration("http_write_timeout")}
}

// certFiles returns the PEM files with the server's certificate and key. Marathon's --ssl_keystore_path flag can point
// to a single PEM file that holds both.
func certFiles(f *flags.Values) (cert, key string) {
	cert = cmp.Or(f.String("ssl_cert_file"), f.String("ssl_keystore_path"))
	return cert, cmp.Or(f.String("ssl_key_file"), cert)
}

// maxTokenDays is the highest value of --token_max_days.
const maxTokenDays = 3650

func accessOptions(f *flags.Values) (server.Access, error) {
	a := server.Access{Credentials: f.String("http_credentials"), CredentialsFile: f.String("http_credentials_file"),
		PermissionsFile: f.String("http_permissions_file"), Realm: f.String("http_realm"), OpenPing: f.Bool("http_open_ping"),
		AuditFile: f.String("audit_log_file"), TokenMaxDays: f.Int("token_max_days")}
	if a.TokenMaxDays < 1 || a.TokenMaxDays > maxTokenDays {
		return a, exitWith(exitFlag, "--token_max_days must be between 1 and %d", maxTokenDays)
	}
	var err error
	if a.SSO, err = ssoOptions(f); err != nil {
		return a, err
	}
	noUsers := a.Credentials == "" && a.CredentialsFile == "" && a.SSO == nil
	if noUsers && a.PermissionsFile != "" {
		return a, exitWith(exitFlag, "--http_permissions_file requires "+
			"--http_credentials_file or --http_credentials, or single sign-on with --oidc_issuer")
	}
	if file := f.String("plugin_conf"); file != "" && noUsers && f.String("ssl_client_ca_file") == "" {
		if conf, err := os.ReadFile(file); err == nil && bytes.Contains(conf, []byte(authPluginPackage)) {
			return a, exitWith(exitFlag, "--plugin_conf %s configures an authentication plugin. "+
				"Stadion does not support plugins, so the API would be unprotected; "+
				"set --http_credentials_file, or remove --plugin_conf", file)
		}
	}
	if a.AuditMask, err = regexp.Compile(f.String("audit_mask")); err != nil {
		return a, exitWith(exitFlag, "invalid value of --audit_mask: %w", err)
	}
	return a, nil
}

// authPluginPackage is the Java package of the interfaces that Marathon's authentication and authorization plugins implement.
const authPluginPackage = "mesosphere.marathon.plugin.auth."

// budgetOptions reads the limits of the stored state and of the server's memory.
func budgetOptions(f *flags.Values) (server.Budget, error) {
	b := server.Budget{State: f.Int("state_budget_bytes"), UserPercent: f.Int("state_budget_user_percent"),
		EtcdQuota: f.Int("etcd_quota_bytes"), Memory: f.Int("memory_limit_bytes")}
	if b.UserPercent < 1 || b.UserPercent > 100 {
		return b, exitWith(exitFlag, "invalid value %d of --state_budget_user_percent: expected 1 to 100", b.UserPercent)
	}
	const smallest, largest = 1 << 20, 1 << 50
	for _, name := range []string{"state_budget_bytes", "etcd_quota_bytes", "memory_limit_bytes"} {
		if n := f.Int(name); n != 0 && (n < smallest || n > largest) {
			return b, exitWith(exitFlag, "invalid value %d of --%s: expected 0 or a number of bytes from %d to %d", n,
				name, smallest, largest)
		}
	}
	return b, nil
}

// storeOptions returns the etcd settings. It does not require endpoints, so callers must check for them.
func storeOptions(f *flags.Values) (server.Store, error) {
	o := server.Store{Prefix: f.String("etcd_prefix"), MaxTxnOps: f.Int("etcd_max_txn_ops"),
		LeaseTTL: f.Duration("etcd_lease_ttl"), EarlyTakeover: f.Bool("etcd_early_takeover"),
		Compaction: f.Bool("etcd_compaction")}
	if zk := f.String("zk"); zk != "" && !f.IsSet("etcd_prefix") {
		if _, rest, ok := strings.Cut(strings.TrimPrefix(zk, "zk://"), "/"); ok && rest != "" {
			o.Prefix = path.Clean("/" + rest)
		}
	}
	if !strings.HasPrefix(o.Prefix, "/") {
		return o, exitWith(exitFlag, "invalid value %q of --etcd_prefix: expected an absolute path", o.Prefix)
	}
	password, err := readSecretFile(f, "etcd_password_file")
	if err != nil {
		return o, err
	}
	if (f.String("etcd_username") == "") != (password == "") {
		return o, exitWith(exitFlag, "--etcd_username and --etcd_password_file must be set together")
	}
	files := leader.TLSFiles{CA: f.String("etcd_ca_file"), Cert: f.String("etcd_cert_file"), Key: f.String("etcd_key_file")}
	tls, err := files.Config()
	if err != nil {
		return o, exitWith(exitFlag, "configure TLS for etcd: %w", err)
	}
	o.Etcd = leader.EtcdConfig{Endpoints: f.List("etcd_endpoints"), TLS: tls, Username: f.String("etcd_username"),
		Password: password, Timeout: f.Duration("zk_connection_timeout")}
	return o, nil
}

// hostname returns the host name that other machines use to reach this server.
func hostname(f *flags.Values) (string, error) {
	if host := f.String("hostname"); host != "" {
		return host, nil
	}
	host, err := os.Hostname()
	if err != nil {
		return "", exitWith(exitFlag, "cannot determine the host name; set --hostname: %w", err)
	}
	return host, nil
}

// chooseEngines configures the available engines, the default engine, and the engine of each group.
func chooseEngines(f *flags.Values, cfg *offers.Config, engines []server.Engine) error {
	if len(engines) > 0 {
		cfg.Engines = nil
	}
	for _, e := range engines {
		cfg.Engines = append(cfg.Engines, offers.Engine{Name: e.Name, Unsupported: e.Unsupported})
		if e.PolicyOf != nil {
			cfg.PolicyOf = e.PolicyOf
		}
		if e.Name == kubernetes.EngineName {
			cfg.ExtraHostPorts = map[core.Engine]func(core.RunSpec) []int{e.Name: kubernetes.ExtraHostPorts}
		}
	}
	parseEngine := func(flag, name string) (core.Engine, error) {
		if e := core.ParseEngine(name); cfg.HasEngine(e) {
			return e, nil
		}
		return "", exitWith(exitFlag, "invalid value of --%s: engine %q is not enabled (enabled engines: %s); "+
			"enable engines with --master and --kubeconfig", flag, name, strings.Join(cfg.EngineNames(), ", "))
	}
	cfg.DefaultEngine = cfg.Engines[0].Name
	var err error
	if name := f.String("default_engine"); name != "" {
		if cfg.DefaultEngine, err = parseEngine("default_engine", name); err != nil {
			return err
		}
	}
	cfg.EngineOfGroup = make(map[core.PathID]core.Engine)
	for _, pair := range f.List("engine_of_group") {
		group, name, _ := strings.Cut(pair, "=")
		id, err := core.ParsePath(group, core.Root)
		if err != nil || id == core.Root {
			return exitWith(exitFlag, "invalid value of --engine_of_group: expected /GROUP=ENGINE, got %q", pair)
		}
		if cfg.EngineOfGroup[id], err = parseEngine("engine_of_group", name); err != nil {
			return err
		}
	}
	return nil
}

// enabledEngines returns the engines that --master and --kubeconfig enable.
func enabledEngines(f *flags.Values, host string, enabled map[string]bool, patches *kubernetes.PodPatches) (
	out []server.Engine, err error) {
	if f.String("master") != "" {
		cfg, err := mesosConfig(f, host, enabled)
		if err != nil {
			return nil, err
		}
		if err := cfg.Validate(); err != nil {
			return nil, exitWith(exitFlag, "invalid value of --master or a related flag: %w", err)
		}
		out = append(out, server.Engine{Name: core.Mesos,
			New: func(l server.Leadership, sink func(offers.Event)) server.Driver {
				cfg := cfg
				cfg.Log, cfg.Framework.WebUIURL = l.Log, cmp.Or(cfg.Framework.WebUIURL, "http://"+l.Address)
				return mesos.New(cfg, sink)
			}})
	}
	if f.String("kubeconfig") != "" {
		cfg, err := serverKubernetesConfig(f)
		if err != nil {
			return nil, err
		}
		// Ignore the error, because machineConfig parses the same flag and reports it.
		cfg.ShortWorkAgents, _ = offers.ParseShortWorkAgents(f.String("short_work_agents"))
		cfg.Recover, cfg.Patches = f.Bool("recover_framework"), patches
		if file := f.String("kubeconfig"); file != inCluster {
			cfg.Kubeconfig = file
		}
		if err := cfg.Validate(); err != nil {
			return nil, exitWith(exitFlag, "invalid value of --kubeconfig or a related flag: %w", err)
		}
		out = append(out, server.Engine{Name: kubernetes.EngineName,
			Unsupported: cfg.Checker(), DryRun: cfg.DryRunner(),
			PolicyOf: cfg.Patches.PolicyOf, PolicyFile: f.String("kubernetes_pod_patch_file"), LoadPolicies: cfg.Patches.Load,
			New: func(l server.Leadership, sink func(offers.Event)) server.Driver {
				cfg := cfg
				cfg.Log, cfg.Address, cfg.Store, cfg.Extend, cfg.Specs = l.Log, l.Address, l.Store, l.Extend, l.Specs
				cfg.Waiting, cfg.MesosEndpoints = l.Waiting, l.MesosEndpoints
				cfg.Revisions = l.Revisions
				return kubernetes.New(cfg, sink)
			}})
	}
	return out, nil
}

func kubernetesConfig(f *flags.Values) (kubernetes.Config, error) {
	c := kubernetes.DefaultConfig()
	c.Namespace, c.WaitingNamespace = f.String("kubernetes_namespace"), f.String("kubernetes_waiting_namespace")
	c.DefaultImage, c.HelperImage = f.String("kubernetes_default_image"), f.String("kubernetes_image")
	c.ImagePullSecrets = f.List("kubernetes_image_pull_secrets")
	c.NodeAddress, c.NodeSelector = f.String("kubernetes_node_address"), f.String("kubernetes_node_selector")
	c.Tolerations, c.DirectBinding = f.List("kubernetes_tolerations"), f.String("kubernetes_binding") == "direct"
	c.CPULimits, c.DiskLimits = f.Bool("kubernetes_cpu_limits"), f.Bool("kubernetes_disk_limits")
	c.StorageClass, c.VolumeRetention = f.String("kubernetes_storage_class"), f.Duration("kubernetes_volume_retention")
	c.GPUResource, c.StopDelay = f.String("kubernetes_gpu_resource"), f.Duration("kubernetes_stop_delay")
	c.Restricted, c.Patches = f.Bool("kubernetes_restricted"), &kubernetes.PodPatches{}
	if file := f.String("kubernetes_pod_patch_file"); file != "" {
		if err := c.Patches.Load(file); err != nil {
			return c, exitWith(exitFlag, "invalid value of --kubernetes_pod_patch_file: %w", err)
		}
	}
	c.DefaultUser = f.String("mesos_user")
	for _, entry := range f.List("kubernetes_users") {
		if err := c.AddUser(entry); err != nil {
			return c, exitWith(exitFlag, "invalid value of --kubernetes_users: %w", err)
		}
	}
	r := &c.HostPorts
	if _, err := fmt.Sscanf(f.String("kubernetes_host_ports"), "%d-%d", &r.Begin, &r.End); err != nil || r.Begin < 1 ||
		r.End < r.Begin || r.End >= kubernetes.FirstNodePort {
		return c, exitWith(exitFlag, "invalid value of --kubernetes_host_ports: expected FIRST-LAST; "+
			"ports above %d are reserved for Kubernetes Services", kubernetes.FirstNodePort-1)
	}
	return c, requireOneOf(f, "kubernetes_binding", "scheduler", "direct")
}

// inCluster is the value of --kubeconfig for a server that runs inside the Kubernetes cluster.
const inCluster = "in-cluster"

func mesosConfig(f *flags.Values, host string, enabled map[string]bool) (mesos.Config, error) {
	secret := ""
	if f.Bool("mesos_authentication") {
		secret = f.String("mesos_authentication_secret")
	}
	if fileSecret, err := readSecretFile(f, "mesos_authentication_secret_file"); err != nil {
		return mesos.Config{}, err
	} else if fileSecret != "" && f.Bool("mesos_authentication") {
		secret = fileSecret
	}
	capabilities := []string{"PARTITION_AWARE", "REGION_AWARE", "MULTI_ROLE"}
	if enabled["task_killing"] {
		capabilities = append(capabilities, "TASK_KILLING_STATE")
	}
	if enabled["gpu_resources"] {
		capabilities = append(capabilities, "GPU_RESOURCES")
	}
	cfg := mesos.Config{Master: f.String("master"), Secret: secret, Recover: f.Bool("recover_framework"),
		HeartbeatFailures: f.Int("mesos_heartbeat_failure_threshold"),
		Framework: mesos.FrameworkInfo{Name: f.String("framework_name"), User: mesosUser(f), Hostname: host,
			WebUIURL:  f.String("webui_url"),
			Principal: f.String("mesos_authentication_principal"), FailoverTimeout: float64(f.Int("failover_timeout")),
			Checkpoint: f.Bool("checkpoint"), Capabilities: capabilities}}
	if err := cfg.ConfigureTLS(os.Getenv); err != nil {
		return cfg, exitWith(exitFlag, "configure TLS for Mesos: %w", err)
	}
	return cfg, nil
}

func machineConfig(f *flags.Values, enabled map[string]bool) (machine.Config, error) {
	c := machine.DefaultConfig()
	for name, allowed := range map[string][]string{
		"accepted_resource_roles_default_behavior": {"any", "unreserved", "reserved"},
		"gpu_scheduling_behavior":                  {"restricted", "unrestricted"},
		"new_group_enforce_role":                   {"off", "top"},
	} {
		if err := requireOneOf(f, name, allowed...); err != nil {
			return c, err
		}
	}
	if f.String("placement_strategy") != offers.PlaceDefault {
		if err := requireOneOf(f, "placement_strategy", offers.Strategies...); err != nil {
			return c, err
		}
	}
	if lo, hi := f.Int("local_port_min"), f.Int("local_port_max"); lo > hi || hi > 65535 {
		return c, exitWith(exitFlag, "invalid range of service ports: --local_port_min %d, --local_port_max %d", lo, hi)
	}
	c.Offers = offers.Config{
		Engines:              c.Offers.Engines,
		Principal:            f.String("mesos_authentication_principal"),
		DefaultExecutor:      f.String("executor"),
		EnvPrefix:            f.String("env_vars_prefix"),
		BridgeName:           f.String("mesos_bridge_name"),
		AcceptedRolesDefault: acceptedRolesDefault(f),
		GPUBehavior:          f.String("gpu_scheduling_behavior"),
		MaintenanceMode:      f.Bool("maintenance_mode"),
		DrainingSeconds:      f.Int("draining_seconds"),
		MaxInstancesPerOffer: max(f.Int("max_instances_per_offer"), 1),
		ReservationTimeoutMs: f.Int64("task_reservation_timeout"),
		Placement:            f.String("placement_strategy"),
	}
	var err error
	if c.Offers.ShortWorkAgents, err = offers.ParseShortWorkAgents(f.String("short_work_agents")); err != nil {
		return c, exitWith(exitFlag, "invalid value of --short_work_agents: %w", err)
	}
	if err := c.InitialCompatVersion.UnmarshalText([]byte(f.String("initial_compat_version"))); err != nil {
		return c, exitWith(exitFlag, "invalid --initial_compat_version: %v", err)
	}
	c.Plan.PortMin, c.Plan.PortMax = f.Int("local_port_min"), f.Int("local_port_max")
	c.Plan.MaxApps = f.Int("max_apps")
	c.Plan.NewGroupEnforceRole = f.String("new_group_enforce_role") == "top"
	c.MesosRole, c.Features = f.String("mesos_role"), enabled
	c.MaxRows = max(min(store.NestedOps(f.Int("etcd_max_txn_ops")), maxBatchRows)-reservedTxnOps, 1)
	c.MaxRunningDeployments = f.Int("max_running_deployments")
	c.MaxVersions = f.Int("zk_max_versions")
	c.MaxKillsInFlight = max(f.Int("kill_chunk_size"), 1)
	c.KillDelayMs = f.Int64("kill_delay")
	if f.String("kubeconfig") != "" {
		c.EndpointDelayMs = f.Int64("kubernetes_stop_delay")
	}
	c.DaemonLaunches = f.Int("daemon_launches")
	c.LaunchTokens = f.Int("launch_tokens")
	c.LaunchTokenRefreshMs = f.Int64("launch_token_refresh_interval")
	c.DeclineMs = f.Int64("decline_offer_duration")
	c.OfferTimeoutMs = f.Int64("offer_matching_timeout")
	c.MinReviveMs = f.Int64("min_revive_offers_interval")
	c.SuppressOffers = f.Bool("suppress_offers")
	c.KillRetryMs = f.Int64("kill_retry_timeout")
	c.LaunchConfirmMs = f.Int64("task_launch_confirm_timeout")
	c.LaunchTimeoutMs = f.Int64("task_launch_timeout")
	c.ReconcileIntervalMs = f.Int64("reconciliation_interval")
	c.ScaleInitialMs = f.Int64("scale_apps_initial_delay")
	c.ScaleIntervalMs = f.Int64("scale_apps_interval")
	c.UnknownGraceMs = f.Int64("reconciliation_initial_delay")
	c.SafeModeTimeoutMs = f.Int64("safe_mode_timeout")
	c.OrphanRetentionMs = f.Int64("orphaned_volume_retention")
	return c, nil
}

// apiConfig returns the configuration of the API.
func apiConfig(f *flags.Values, m machine.Config) marathonapi.Config {
	return marathonapi.Config{
		Definitions: definitions.Config{
			MesosRole:           m.MesosRole,
			DefaultNetworkName:  f.String("default_network_name"),
			MesosBridgeName:     f.String("mesos_bridge_name"),
			Features:            m.Features,
			NewGroupEnforceRole: m.Plan.NewGroupEnforceRole,
			Engines:             m.Offers.EngineNames(),
		},
		Plan:            m.Plan,
		Offers:          m.Offers,
		Engine:          m.Offers.Engines[0].Name,
		OrphanRetention: f.Duration("orphaned_volume_retention"),
		ClusterName:     f.String("cluster_name"),
		HTTPPort:        f.Int("http_port"),
		HTTPSPort:       f.Int("https_port"),
		Exec:            f.Bool("task_exec"),
		NoCompression:   !f.Bool("http_compression"),
		AllowOrigins:    f.List("access_control_allow_origin"),
		MaxConcurrent:   f.Int("http_max_concurrent_requests"),
		MaxBody:         f.Int64("http_max_body_bytes"),
		EventBacklog:    f.Int("event_stream_max_outstanding_messages"),
		Version:         version.MarathonAPI,
		BuildRef:        version.String(),
		Flags:           f.WithoutSecrets(),
		NoPrometheus:    !f.Bool("metrics_prometheus"),
	}
}

// proxyConfig returns the configuration of the proxy through which a standby forwards requests to the leader.
func proxyConfig(f *flags.Values) forward.Config {
	return forward.Config{MaxConnections: f.Int("leader_proxy_max_open_connections"),
		ConnectTimeout: f.Duration("leader_proxy_connection_timeout"),
		ReadTimeout:    f.Duration("leader_proxy_read_timeout")}
}

const datadogAPI = "https://api.datadoghq.com/api/v1/series"

func metricsOptions(f *flags.Values) server.Metrics {
	m := server.Metrics{Prefix: f.String("metrics_name_prefix"), Targets: map[string]metrics.Target{}}
	if f.Bool("metrics_histogram_reservoir_reset_periodically") {
		m.ResetInterval = max(f.Duration("metrics_histogram_reservoir_resetting_interval_ms"), time.Second)
	}
	for flag, name := range map[string]string{"metrics_statsd": "StatsD", "metrics_datadog": "DataDog"} {
		if f.Bool(flag) {
			m.Targets[name] = metrics.Target{Address: f.String(flag+"_host") + ":" + f.String(flag+"_port"),
				Interval: max(f.Duration(flag+"_transmission_interval_ms"), time.Second)}
		}
	}
	if t, on := m.Targets["DataDog"]; on && f.String("metrics_datadog_protocol") == "api" {
		t.APIURL, t.APIKey = datadogAPI, f.String("metrics_datadog_api_key")
		m.Targets["DataDog"] = t
	}
	return m
}

// maxBatchRows limits the number of rows in a batch of writes, even if etcd allows more. Larger batches would add
// little throughput and would delay small changes.
const maxBatchRows = 1024

// reservedTxnOps is the number of operations per transaction that do not count toward the row limit of a batch. One
// operation writes the sequence number. The others leave room for the rows of the batch's last event, which the state
// machine adds after it has checked the batch size.
const reservedTxnOps = 8

func requireOneOf(f *flags.Values, name string, allowed ...string) error {
	if v := f.String(name); !slices.Contains(allowed, v) {
		return exitWith(exitFlag, "invalid value %q of --%s: expected one of %s", v, name, strings.Join(allowed, ", "))
	}
	return nil
}

// readSecretFile reads a secret from the file that a flag names. It returns "" if the flag is not set.
func readSecretFile(f *flags.Values, name string) (string, error) {
	file := f.String(name)
	if file == "" {
		return "", nil
	}
	b, err := os.ReadFile(file)
	if err != nil {
		return "", exitWith(exitFlag, "--%s: %w", name, err)
	}
	return strings.TrimRight(string(b), "\r\n"), nil
}

// mesosUser returns the default user for tasks: the value of --mesos_user, or else the user of this process.
func mesosUser(f *flags.Values) string {
	if u, err := user.Current(); err == nil && f.String("mesos_user") == "" {
		return u.Username
	}
	return f.String("mesos_user")
}

// serverKubernetesConfig returns the Kubernetes settings of a server. Tasks get the same default user as on Mesos,
// which is --mesos_user or else the user of this process.
//
// A server that runs inside the cluster without Mesos does not fall back to the user of this process, because that
// account exists only in the server's own image.
func serverKubernetesConfig(f *flags.Values) (kubernetes.Config, error) {
	cfg, err := kubernetesConfig(f)
	if err != nil {
		return cfg, err
	}
	cfg.EnvPrefix = f.String("env_vars_prefix")
	if cfg.Secrets, err = secretPolicy(f); err != nil || f.String("kubeconfig") == inCluster && f.String("master") == "" {
		return cfg, err
	}
	if err := cfg.SetDefaultUser(mesosUser(f)); err != nil {
		return cfg, exitWith(exitFlag, "invalid value of --mesos_user: %w", err)
	}
	return cfg, nil
}

// acceptedRolesDefault returns which resources an app without acceptedResourceRoles may use. If
// --accepted_resource_roles_default_behavior is not set, the value is derived from the older
// --default_accepted_resource_roles, as in Marathon 1.9.
func acceptedRolesDefault(f *flags.Values) string {
	const flag = "accepted_resource_roles_default_behavior"
	switch roles := strings.TrimSpace(f.String("default_accepted_resource_roles")); {
	case f.IsSet(flag) || roles == "":
		return f.String(flag)
	case roles == "*":
		return "unreserved"
	case roles == f.String("mesos_role"):
		return "reserved"
	}
	return "any"
}
