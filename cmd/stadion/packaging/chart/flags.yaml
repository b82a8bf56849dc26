# The flags that the values "flags" and "gateway.flags" accept. Run "make docs" instead of editing this file.
patterns:
  string: ''
  boolean: '^(true|false)$'
  whole number: '^[0-9]+$'
  number: '^[0-9]*\.?[0-9]+$'
  duration: '^([0-9]+|([0-9.]+(ms|s|m|h))+)$'
  duration with a unit: '^(0|([0-9.]+(ms|s|m|h))+)$'
server:
  master: string
  mesos_leader_ui_url: string
  framework_name: string
  failover_timeout: duration
  recover_framework: boolean
  checkpoint: boolean
  mesos_user: string
  mesos_role: string
  mesos_authentication: boolean
  mesos_authentication_principal: string
  mesos_authentication_secret: string
  mesos_authentication_secret_file: string
  mesos_heartbeat_interval: duration
  mesos_heartbeat_failure_threshold: whole number
  mesos_bridge_name: string
  default_network_name: string
  executor: string
  env_vars_prefix: string
  webui_url: string
  default_engine: string
  move_assumes: string
  kubeconfig: string
  kubernetes_namespace: string
  kubernetes_waiting_namespace: string
  kubernetes_default_image: string
  kubernetes_image: string
  kubernetes_image_pull_secrets: string
  kubernetes_users: string
  kubernetes_node_selector: string
  kubernetes_tolerations: string
  kubernetes_pod_patch_file: string
  kubernetes_restricted: boolean
  kubernetes_binding: string
  kubernetes_host_ports: string
  kubernetes_limits: string
  kubernetes_storage_class: string
  kubernetes_volume_retention: duration with a unit
  etcd_endpoints: string
  etcd_prefix: string
  etcd_username: string
  etcd_password_file: string
  etcd_ca_file: string
  etcd_cert_file: string
  etcd_key_file: string
  etcd_quota_bytes: whole number
  state_budget_bytes: whole number
  state_budget_user_percent: whole number
  etcd_lease_ttl: duration with a unit
  etcd_compaction: boolean
  backup_dir: string
  backup_interval: duration with a unit
  backup_retention: whole number
  backup_location: string
  zk: string
  zk_timeout: duration
  zk_session_timeout: duration
  zk_connection_timeout: duration
  zk_max_versions: whole number
  zk_compression: boolean
  zk_compression_threshold: whole number
  zk_max_node_size: whole number
  zk_operation_max_retries: whole number
  zk_operation_base_retry_sleep_ms: duration
  zk_operation_retry_timeout_ms: duration
  zk_max_concurrency: whole number
  storage_compaction_interval: duration
  storage_compaction_scan_batch_size: whole number
  group_versions_cache_size: whole number
  store_cache: boolean
  internal_store_backend: string
  leader_election_backend: string
  ha: boolean
  http_address: string
  http_port: whole number
  http: boolean
  https_address: string
  https_port: whole number
  ssl_cert_file: string
  ssl_key_file: string
  ssl_ca_file: string
  ssl_keystore_path: string
  ssl_keystore_password: string
  hostname: string
  external_url: string
  http_credentials: string
  http_credentials_file: string
  http_permissions_file: string
  token_max_days: whole number
  http_open_ping: boolean
  audit_log_file: string
  cluster_name: string
  ssl_client_ca_file: string
  http_realm: string
  task_exec: boolean
  http_compression: boolean
  http_max_concurrent_requests: whole number
  access_control_allow_origin: string
  event_stream_max_outstanding_messages: whole number
  event_subscriber: string
  http_endpoints: string
  assets_path: string
  leader_proxy_connection_timeout: duration
  leader_proxy_read_timeout: duration
  leader_proxy_max_open_connections: whole number
  leader_proxy_ssl_ignore_hostname: boolean
  enable_features: string
  deprecated_features: string
  initial_compat_version: string
  local_port_min: whole number
  local_port_max: whole number
  new_group_enforce_role: string
  accepted_resource_roles_default_behavior: string
  default_accepted_resource_roles: string
  max_apps: whole number
  max_running_deployments: whole number
  gpu_scheduling_behavior: string
  maintenance_mode: boolean
  draining_seconds: duration
  secrets_key_file: string
  secrets_dir: string
  secrets_provider: string
  secrets_refresh: duration with a unit
  secrets_in_process_arguments: boolean
  secrets_on_open_mesos: boolean
  vault_path: string
  vault_token_file: string
  vault_role_id_file: string
  vault_secret_id_file: string
  vault_auth_path: string
  alertmanager_url: string
  alerts_file: string
  mail_server: string
  mail_from: string
  mail_user: string
  mail_password: string
  mail_ssl: boolean
  slack_url: string
  mattermost_url: string
  oidc_issuer: string
  oidc_client_id: string
  oidc_client_secret_file: string
  oidc_username_claim: string
  oidc_groups_claim: string
  placement_strategy: string
  short_work_agents: string
  capacity_file: string
  launch_tokens: whole number
  launch_token_refresh_interval: duration
  max_instances_per_offer: whole number
  offer_matching_timeout: duration
  decline_offer_duration: duration
  min_revive_offers_interval: duration
  suppress_offers: boolean
  task_launch_confirm_timeout: duration
  task_launch_timeout: duration
  task_reservation_timeout: duration
  orphaned_volume_retention: duration with a unit
  safe_mode_timeout: duration with a unit
  task_lost_expunge_initial_delay: duration
  task_lost_expunge_interval: duration
  reconciliation_initial_delay: duration
  reconciliation_interval: duration
  scale_apps_initial_delay: duration
  scale_apps_interval: duration
  kill_chunk_size: whole number
  kill_delay: duration with a unit
  kill_retry_timeout: duration
  max_concurrent_marathon_health_checks: whole number
  max_parallel_offers: whole number
  max_queued_offers: whole number
  max_parallel_status_updates: whole number
  max_queued_status_updates: whole number
  task_operation_notification_timeout: duration
  mesos_offer_constraints: boolean
  min_mesos_offer_constraints_update_interval: duration
  autoscale_queries_file: string
  autoscale_interval: duration with a unit
  logging_level: string
  graceful_shutdown_timeout: duration
  on_elected_prepare_timeout: duration
  usage_interval: duration with a unit
  metrics_name_prefix: string
  metrics_prometheus: boolean
  metrics_statsd: boolean
  metrics_statsd_host: string
  metrics_statsd_port: whole number
  metrics_statsd_transmission_interval_ms: duration
  metrics_datadog: boolean
  metrics_datadog_protocol: string
  metrics_datadog_host: string
  metrics_datadog_port: whole number
  metrics_datadog_api_key: string
  metrics_datadog_transmission_interval_ms: duration
  metrics_histogram_reservoir_resetting_interval_ms: duration
  metrics_histogram_reservoir_reset_periodically: boolean
  metrics_histogram_reservoir_highest_trackable_value: whole number
  metrics_histogram_reservoir_significant_digits: whole number
  metrics_histogram_reservoir_resetting_chunks: whole number
  metrics: boolean
  logstash: string
  sentry: string
  sentry_tags: string
  plugin_dir: string
  plugin_conf: string
  max_queued_root_group_updates: whole number
  max_actor_startup_time: duration
  group_manager_request_timeout: duration
  launch_queue_request_timeout: duration
  deployment_manager_request_timeout: duration
  task_tracker_request_timeout: duration
  task_update_request_timeout: duration
  instance_tracker_num_parallel_updates: whole number
  instance_tracker_num_parallel_loads: whole number
  instance_tracker_update_queue_size: whole number
  app_info_module_execution_context_size: string
  default_info_service_execution_context_size: string
  group_manager_execution_context_size: string
  scheduler_actions_execution_context_size: string
  storage_execution_context_size: string
  killsPerBatch: whole number
  killBatchDuration: duration
  internal_version_caching: boolean
  http_event_callback_slow_consumer_timeout: string
  http_event_request_timeout: string
  reporter_graphite: string
  reporter_datadog: string
  metrics_averaging_window: string
  task_lost_expunge_gc: string
  save_tasks_to_launch_timeout: string
  minimum_viable_task_execution_duration: string
  gc_actor_scan_batch_size: string
  feature_akka_http_service_backend: boolean
  max_tasks_per_offer_cycle: string
  artifact_store: string
  max_tasks_per_offer: string
  revive_offers_for_new_apps: boolean
  revive_offers_repetitions: string
  tracing: boolean
  enable_tracing: boolean
  takeover_from: string
  takeover_force: boolean
  takeover_accept: string
  takeover_token_file: string
  takeover_identity_check: boolean
  takeover_fence_updates: boolean
  metronome_port: whole number
  chronos_port: whole number
  job_history_count: whole number
  mesos_task_cpu: number
  mesos_task_mem: number
  mesos_task_disk: number
  failure_retry: duration
  disable_after_failures: whole number
  job_history_limit: whole number
  http_notification_url: string
  http_notification_credentials: string
  task_epsilon: duration
  zk_hosts: string
  zk_path: string
  graphite_host_port: string
  graphite_group_prefix: string
  graphite_reporting_interval: string
  cassandra_contact_points: string
  cassandra_port: string
  cassandra_keyspace: string
  cassandra_table: string
  cassandra_stat_count_table: string
  cassandra_consistency: string
  cassandra_ttl: string
  cassandra_user: string
  cassandra_password: string
gateway:
  marathon: string
  marathon_auth_credential_file: string
  auth_credentials: string
  auth_token_file: string
  marathon_ca_cert: string
  group: string
  strict_mode: boolean
  traefik: boolean
  domain: string
  hosts: string
  vip_network: string
  unroutable_networks: string
  cert_dir: string
  hostname: string
  http: string
  https: string
  appid: string
  service_ports: boolean
  reserved_ports: string
  ssl_certs: string
  trusted_proxies: string
  accept_proxy: boolean
  response_timeout: duration with a unit
  drain_timeout: duration with a unit
  max_connections: whole number
  access_log: string
  sse: boolean
  haproxy_map: boolean
  health_check: boolean
  traefik_provider: string
  traefik_entrypoints: string
  dns: string
  dns_http: string
  dns_domain: string
  dns_ttl: duration with a unit
  resolvers: string
  mesos_dns: string
  consul: string
  in_cluster: boolean
  admin: string
  state_dir: string
  logging_level: string
