# The defaults of the first chart, apart from its image. Do not add new values.
replicas: 3
image: {}
imagePullPolicy: IfNotPresent
imagePullSecrets: []
flags: {}
apps:
  namespace: marathon
  createNamespace: true
  podSecurity: baseline
  podPatches: {}
rbac:
  exec: true
  secrets: true
storage:
  size: 10Gi
  className: ""
usersSecret: ""
tlsSecret: ""
mountedSecrets: []
extraEnv: []
resources: {requests: {cpu: 250m, memory: 256Mi}}
memberResources: {requests: {cpu: 100m, memory: 128Mi}}
api:
  service: {type: ClusterIP, annotations: {}}
  ingress: {enabled: false, className: "", annotations: {}, hosts: [], tls: []}
  httpRoute: {enabled: false, parentRefs: [], hosts: []}
gateway:
  enabled: true
  flags: {}
  mountedSecrets: []
  replicas: 2
  resources: {requests: {cpu: 100m, memory: 128Mi}}
  service: {type: ClusterIP, annotations: {}}
  dnsClusterIP: ""
  ingress: {enabled: false, className: "", annotations: {}, hosts: [], tls: []}
  httpRoute: {enabled: false, parentRefs: [], hosts: []}
backup:
  enabled: false
  schedule: "17 * * * *"
  serviceAccountName: ""
  upload: {}
serviceMonitor: {enabled: false, labels: {}}
networkPolicy: {enabled: false, from: []}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podAnnotations: {}
podSecurityContext: {runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}
clusterDomain: cluster.local
