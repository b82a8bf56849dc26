# Prometheus alert rules for Stadion. Metrics without "stadion" in their name are the same as in Marathon 1.11.
# Each runbook annotation is a path in the manual, which every Stadion server serves.
# The severity is critical if requests fail, failed tasks may not be replaced or the state is at risk. Otherwise, it is warning.
groups:
  - name: stadion
    rules:
      - alert: StadionWithoutLeader
        expr: max(marathon_leadership_duration_gauge_seconds) == 0 or absent(marathon_leadership_duration_gauge_seconds)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "There is no leader. Tasks keep running, but nothing is scheduled."
          runbook: /docs/reference-reasons#stadionwithoutleader
      - alert: StadionDeploymentsPileUp
        expr: marathon_deployments_active_gauge > 50
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} deployments are running. See GET /v2/deployments?embed=stall for the reasons."
          runbook: /docs/reference-reasons#stadiondeploymentspileup
      - alert: StadionDeploymentsDismissed
        expr: rate(marathon_deployments_dismissed_counter[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Changes are being rejected because too many deployments are running.
          runbook: /docs/reference-reasons#stadiondeploymentsdismissed
      - alert: StadionInstancesStaged
        expr: marathon_instances_staged_gauge > 10
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tasks are staged but not yet running."
          runbook: /docs/reference-reasons#stadioninstancesstaged
      - alert: StadionNoOffers
        # The Mesos counter always exists. The Kubernetes counter exists only if that engine is configured.
        expr: >-
          sum(rate(marathon_mesos_offers_incoming_counter[10m]))
          + (sum(rate(marathon_kubernetes_offers_incoming_counter[10m])) or vector(0)) == 0
          and sum(marathon_stadion_queue_specs_gauge) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Instances are waiting to launch, but no engine is sending offers."
          runbook: /docs/reference-reasons#stadionnooffers
      - alert: StadionSafeMode
        expr: marathon_stadion_safe_mode_gauge > 0
        labels: {severity: critical}
        annotations:
          summary: An engine is in safe mode and some tasks are not being replaced. See GET /v2/safemode.
          runbook: /docs/reference-reasons#stadionsafemode
      - alert: StadionStrandedInstances
        expr: marathon_stadion_instances_stranded_gauge > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} instances run on an engine that the leader is not configured for. Restore --master or --kubeconfig."
          runbook: /docs/reference-reasons#stadionstrandedinstances
      - alert: StadionOutdatedInstances
        expr: marathon_stadion_instances_outdated_gauge > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} instances run an outdated configuration, and no deployment is replacing them."
          runbook: /docs/reference-reasons#stadionoutdatedinstances
      - alert: StadionServerErrors
        expr: marathon_http_responses_5xx_rate_meter_m1_rate > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The API is returning 5xx errors.
          runbook: /docs/reference-reasons#stadionservererrors
      - alert: StadionRequestsPileUp
        expr: marathon_http_requests_active_gauge > 100
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} requests are in progress."
          runbook: /docs/reference-reasons#stadionrequestspileup
      - alert: StadionStoreUnavailable
        expr: marathon_stadion_store_unavailable_gauge > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "etcd is not accepting writes. Tasks keep running, but changes are delayed or rejected."
          runbook: /docs/reference-reasons#stadionstoreunavailable
      - alert: StadionStoreFull
        expr: marathon_stadion_store_full_gauge > 0
        labels: {severity: critical}
        annotations:
          summary: 'etcd is full, so failed tasks are not replaced. See "Recovering from a full etcd" in the manual.'
          runbook: /docs/reference-reasons#stadionstorefull
      - alert: StadionStoreAlmostFull
        expr: marathon_stadion_store_file_gauge_bytes > 0.8 * (marathon_stadion_store_quota_gauge_bytes > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The database file of etcd is close to its quota. Defragment etcd or raise the quota.
          runbook: /docs/reference-reasons#stadionstorealmostfull
      - alert: StadionStateBudgetAlmostExhausted
        expr: marathon_stadion_state_size_gauge_bytes > 0.8 * (marathon_stadion_state_budget_gauge_bytes > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The state is close to its budget. Run "stadion cluster" to see the largest groups.'
          runbook: /docs/reference-reasons#stadionstatebudgetalmostexhausted
      - alert: StadionFilesRefused
        expr: marathon_stadion_files_refused_gauge > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A changed credentials, permissions or certificate file is invalid, so its previous contents are still in use. See the log."
          runbook: /docs/reference-reasons#stadionfilesrefused
      - alert: StadionVolumesOrphaned
        expr: marathon_stadion_volumes_orphaned_gauge > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} persistent volumes are orphaned. Reuse or destroy them. See GET /v2/volumes."
          runbook: /docs/reference-reasons#stadionvolumesorphaned
      - alert: StadionLaunchesOverdue
        expr: marathon_instances_launch_overdue_gauge > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tasks did not reach TASK_RUNNING in time and are being relaunched."
          runbook: /docs/reference-reasons#stadionlaunchesoverdue
      - alert: StadionKillsLinger
        expr: marathon_instances_inflight_kill_attempts_gauge > 2 * marathon_instances_inflight_kills_gauge and marathon_instances_inflight_kills_gauge > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Kill requests are being retried without a response. Check the agents of the affected tasks.
          runbook: /docs/reference-reasons#stadionkillslinger
      - alert: StadionGatewayStale
        # The leader's metric covers registered gateways. A gateway's own metric also covers one that cannot register.
        expr: marathon_stadion_gateways_stale_gauge > 0 or stadion_gateway_api_stale > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'A gateway has outdated routes, has rejected credentials or reaches no task, or marathon-lb is unreadable. Run "stadion cluster".'
          runbook: /docs/reference-reasons#stadiongatewaystale
      - alert: StadionTokenExpiring
        expr: marathon_stadion_tokens_expiring_gauge > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} API tokens that are in use expire within 14 days. Run "stadion cluster" to see the next one.'
          runbook: /docs/reference-reasons#stadiontokenexpiring
      - alert: StadionRedundancyLost
        expr: max by (job) (marathon_stadion_problems_redundancy_gauge) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A server or an etcd member is down or cut off. Run "stadion cluster".'
          runbook: /docs/reference-reasons#stadionredundancylost
      - alert: StadionTooFewServers
        expr: max by (job) (marathon_stadion_problems_too_few_servers_gauge) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The cluster has too few servers to survive the failure of one. Run "stadion cluster".'
          runbook: /docs/reference-reasons#stadiontoofewservers
      - alert: StadionDiskSpaceLow
        expr: max by (job) (marathon_stadion_problems_disk_gauge) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of a server is almost full. Run "stadion cluster".'
          runbook: /docs/reference-reasons#stadiondiskspacelow
      - alert: StadionMachineCloned
        expr: max by (job) (marathon_stadion_problems_clone_gauge) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Two machines use the same identity. Run "stadion cluster".'
          runbook: /docs/reference-reasons#stadionmachinecloned
      - alert: StadionBackupFailing
        expr: max by (job) (marathon_stadion_problems_backup_gauge) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A scheduled backup has failed or is overdue. Run "stadion cluster".'
          runbook: /docs/reference-reasons#stadionbackupfailing
      - alert: StadionCertificateExpiring
        expr: max by (job) (marathon_stadion_problems_certificate_gauge) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A certificate of a server or a gateway expires soon or has expired. Run "stadion cluster".'
          runbook: /docs/reference-reasons#stadioncertificateexpiring
      - alert: StadionServersDiffer
        expr: max by (job) (marathon_stadion_problems_configuration_gauge) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The clocks, versions or settings of the servers differ, or a file is invalid. Run "stadion cluster".'
          runbook: /docs/reference-reasons#stadionserversdiffer
      - alert: StadionMachineProblem
        expr: max by (job) (marathon_stadion_problems_machine_gauge) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A machine service is silent or reports a problem. Run "stadion cluster".'
          runbook: /docs/reference-reasons#stadionmachineproblem
      - alert: StadionVaultUnavailable
        expr: max by (job) (marathon_stadion_problems_vault_gauge) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Vault is sealed or unreachable, or rejects the login. Run "stadion cluster".'
          runbook: /docs/reference-reasons#stadionvaultunavailable
      - alert: StadionGatewayProblem
        expr: max by (job) (marathon_stadion_problems_gateway_gauge) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A gateway cannot use a certificate, a port or a file, so sites may be down. Run "stadion cluster".'
          runbook: /docs/reference-reasons#stadiongatewayproblem
      - alert: StadionClusterProblem
        expr: max by (job) (marathon_stadion_problems_scheduler_gauge) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The leader reports a problem of its engines, tasks or storage. Run "stadion cluster".'
          runbook: /docs/reference-reasons#stadionclusterproblem
      - alert: StadionAppDown
        # The aggregation removes the label "instance", which changes with the leader.
        expr: >-
          max by (job, app) (marathon_stadion_app_instances_healthy) == 0
          and max by (job, app) (marathon_stadion_app_instances_desired) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.app }} has no healthy instance. Run "stadion why {{ $labels.app }}".'
          runbook: /docs/reference-reasons#stadionappdown
      - alert: StadionGatewayErrors
        # Requests for unknown hosts have no app. The minimum count keeps single errors of a quiet app from firing the alert.
        expr: >-
          (sum by (app) (increase(stadion_gateway_errors_total{app!=""}[5m])) >= 10)
          / sum by (app) (increase(stadion_gateway_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests for {{ $labels.app }} fail at the gateways."
          runbook: /docs/reference-reasons#stadiongatewayerrors
      - alert: StadionGatewayCertificateExpiring
        expr: stadion_gateway_certificates_expiring > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} certificates of the gateway {{ $labels.instance }} expire soon or have expired."
          runbook: /docs/reference-reasons#stadiongatewaycertificateexpiring
      - alert: StadionWritesSlow
        # The duration exceeds the range, so that one slow write in a quiet cluster does not fire the alert.
        expr: >-
          histogram_quantile(0.75, sum by (job, le) (
          rate(marathon_debug_persistence_operations_store_duration_histogram_seconds_bucket[10m]))) > 0.25
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A quarter of the writes to etcd take more than 250 ms. Check the disks and the network of its members."
          runbook: /docs/reference-reasons#stadionwritesslow
      - alert: StadionBackupOld
        expr: time() - max by (job) (marathon_stadion_backup_timestamp_seconds) > 26 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The newest scheduled backup of all servers is {{ $value | humanizeDuration }} old. Run "stadion cluster".'
          runbook: /docs/reference-reasons#stadionbackupold
