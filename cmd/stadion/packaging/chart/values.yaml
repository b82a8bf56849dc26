# The manual's page "Install Stadion in Kubernetes" explains these values.

# Number of servers. 3 needs three nodes. 1 is a trial on a single node, which can grow to 3 but not shrink again.
# 0 installs only the roles and the gateway, for servers that run outside the cluster.
replicas: 3

# By default, the pods run the image that was released with this chart.
image:
  repository: "" # Such as a mirror of that image
  tag: "" # TAG or TAG@DIGEST. If you set it, a new chart no longer changes the version.
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# Flags of "stadion server --help-all" without their dashes, such as {cluster_name: production, task_exec: true}.
# kubernetes_waiting_namespace names an existing namespace for placeholder pods, or "" for none. By default, the chart creates
# NAMESPACE-RELEASE-waiting, or NAMESPACE-waiting if the release is named like its namespace.
flags: {}

apps:
  namespace: marathon
  createNamespace: true # An uninstallation keeps the namespace and its pods.
  podSecurity: baseline # privileged (allows host ports), baseline or restricted
  podPatches: {} # The contents of --kubernetes_pod_patch_file

# The servers can also read all nodes, pods, volumes and Services of the cluster.
rbac:
  exec: true # Needed for the files of tasks and for --task_exec
  secrets: true # Needed to pass on the values from "stadion secret", --secrets_dir and Vault, and to hide configuration files

serviceAccount: {annotations: {}} # The servers' account

storage:
  size: 10Gi
  className: "" # The cluster's default class

# A Secret with further users: the key "users" has the format of htpasswd -B, and the key "permissions" says what they may do.
usersSecret: ""
# A Secret with your own certificate for the API, in the keys tls.crt, tls.key and ca.crt.
tlsSecret: ""
# Secrets with files for flags. Each appears at /secrets/NAME/KEY.
mountedSecrets: []
extraEnv: []

resources: {requests: {cpu: 250m, memory: 256Mi}}
memberResources: {requests: {cpu: 100m, memory: 128Mi}}

api:
  # Also accepts externalTrafficPolicy, loadBalancerClass and loadBalancerSourceRanges.
  service: {type: ClusterIP, annotations: {}}
  # Both lead to HTTPS, or to plain HTTP if flags.http is true.
  ingress: {enabled: false, className: "", annotations: {}, hosts: [], tls: []}
  # Some Gateways, such as Envoy's, end each response after 15 seconds. For streams and downloads, set timeouts: {request: 0s}.
  httpRoute: {enabled: false, parentRefs: [], hosts: [], timeouts: {}}

gateway:
  enabled: true
  # Flags of "stadion gateway --help". The defaults are {group: external, domain: localhost}.
  flags: {}
  mountedSecrets: []
  replicas: 2
  resources: {requests: {cpu: 100m, memory: 128Mi}}
  # Like api.service, but externalTrafficPolicy defaults to Local, so that allow lists and rate limits see the client's address.
  service: {type: ClusterIP, annotations: {}}
  # The service ports that the Service passes on, such as [10000, 10100-10110, 10053/udp].
  servicePorts: []
  # Port 443 of the Service. Each Secret has the keys tls.crt and tls.key. Without one, the certificate is self-signed.
  # With ingress.tls or httpRoute, Stadion assumes that HTTPS is served there instead.
  https: {enabled: false, tlsSecrets: []}
  # A second gateway for HAPROXY_GROUP=internal, whose Service is reachable only inside the cluster.
  internal: {enabled: false, servicePorts: []}
  dnsClusterIP: "" # Set this address only if the cluster's DNS forwards .mesos names and VIPs to it.
  # Without hosts, both pass all requests that no other route matches to the gateway.
  ingress: {enabled: false, className: "", annotations: {}, hosts: [], tls: []}
  # Some Gateways, such as Envoy's, end each response after 15 seconds. For streams and downloads, set timeouts: {request: 0s}.
  httpRoute: {enabled: false, parentRefs: [], hosts: [], timeouts: {}}

# Each server keeps hourly backups on its volume. flags.backup_upload copies them to S3, and this CronJob to other places.
backup:
  enabled: false
  schedule: "17 * * * *"
  serviceAccountName: ""
  upload: {} # A container that uploads /backup/stadion.tar.gz.age, which is encrypted with the backup.key in the Secret

# A ServiceMonitor for the servers, a PodMonitor for the gateways and the alerting rules, for the Prometheus Operator.
serviceMonitor: {enabled: false, labels: {}}

# Only the servers may reach etcd, and only the listed peers may reach the API and the gateway's status page.
# The namespaces of Stadion and of the apps can always reach the API.
networkPolicy: {enabled: false, from: []}

nodeSelector: {}
tolerations: []
affinity: {} # Replaces the rule that each server needs its own node
priorityClassName: ""
podLabels: {} # For the chart's pods. apps.podPatches labels the pods of apps.
podAnnotations: {}
podSecurityContext: {runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}
clusterDomain: cluster.local
