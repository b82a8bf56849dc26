# Runs three Stadion servers and their etcd. The servers run apps on the same cluster.
#   kubectl apply -f stadion.yaml
# "make image IMAGE=..." pushes Stadion's image to your registry and writes a copy of this file that names it.
# The API is at http://stadion.stadion:8080 inside the cluster. Configure users before you expose it.
apiVersion: v1
kind: Namespace
metadata:
  name: stadion # the servers and their state, which outlive the namespace of the apps
---
apiVersion: v1
kind: Namespace
metadata:
  name: marathon # the apps; nothing else belongs here
  labels:
    pod-security.kubernetes.io/enforce: privileged # host ports, host networks and host paths are refused below it
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: stadion
  namespace: stadion
---
# What is free on the nodes is what the pods of everybody leave.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: stadion
rules:
  - apiGroups: [""]
    resources: [nodes, pods, persistentvolumes, services] # Services for their node ports
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [kube-system] # its UID tells which cluster this is
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: stadion
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: stadion}
subjects: [{kind: ServiceAccount, name: stadion, namespace: stadion}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: stadion
  namespace: marathon
rules:
  - apiGroups: [""]
    resources: [pods, podtemplates]
    verbs: [get, list, watch, create, delete]
  - apiGroups: [""]
    resources: [pods] # to admit pods to their Service, and to take the finalizer from pods of jobs
    verbs: [patch]
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods/exec] # only to show the files of tasks, and for --task_exec
    verbs: [get, create]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices] # to add the instances on Mesos to the Services
    verbs: [list, watch, create, update, delete]
  - apiGroups: [""]
    resources: [secrets] # only to pass on the values from --secrets_dir and Vault
    verbs: [create, patch, delete]
  - apiGroups: [""]
    resources: [events] # to say why an app is waiting
    verbs: [create]
  - apiGroups: [metrics.k8s.io]
    resources: [pods] # only to show CPU and memory usage, which requires metrics-server
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: stadion
  namespace: marathon
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: stadion}
subjects: [{kind: ServiceAccount, name: stadion, namespace: stadion}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: stadion
  namespace: stadion
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch, create, delete]
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: stadion
  namespace: stadion
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: stadion}
subjects: [{kind: ServiceAccount, name: stadion, namespace: stadion}]
---
apiVersion: v1
kind: Service
metadata:
  name: etcd
  namespace: stadion
spec:
  clusterIP: None
  publishNotReadyAddresses: true # members find each other before they are ready
  selector: {app: etcd}
  ports: [{name: client, port: 2379}, {name: peer, port: 2380}]
---
# etcd asks for no password, and whoever writes there decides what runs.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: etcd
  namespace: stadion
spec:
  podSelector: {matchLabels: {app: etcd}}
  ingress: [{from: [{podSelector: {}}]}] # pods of this namespace
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
  namespace: stadion
spec:
  serviceName: etcd
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: etcd}}
  template:
    metadata: {labels: {app: etcd}}
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 1
              podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: etcd}}}
      containers:
        - name: etcd
          image: quay.io/coreos/etcd:v3.6.6
          env: [{name: NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
          command:
            - etcd
            - --name=$(NAME)
            - --data-dir=/data/etcd
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(NAME).etcd.stadion:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --initial-advertise-peer-urls=http://$(NAME).etcd.stadion:2380
            - --initial-cluster=etcd-0=http://etcd-0.etcd.stadion:2380,etcd-1=http://etcd-1.etcd.stadion:2380,etcd-2=http://etcd-2.etcd.stadion:2380
          readinessProbe: {httpGet: {path: /health, port: 2379}}
          resources: {requests: {cpu: 200m, memory: 512Mi}}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Gi}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: etcd
  namespace: stadion
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: etcd}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: stadion
  namespace: stadion
spec:
  replicas: 3
  selector: {matchLabels: {app: stadion}}
  template:
    metadata: {labels: {app: stadion}}
    spec:
      serviceAccountName: stadion
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 1
              podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: stadion}}}
      containers:
        - name: stadion
          image: stadion:latest
          imagePullPolicy: IfNotPresent
          env: [{name: ADDRESS, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
          args:
            - server
            - --kubeconfig=in-cluster
            - --etcd_endpoints=http://etcd-0.etcd.stadion:2379,http://etcd-1.etcd.stadion:2379,http://etcd-2.etcd.stadion:2379
            - --hostname=$(ADDRESS) # how standbys and the cluster reach this server
            - --kubernetes_waiting_namespace=stadion # shows autoscalers what finds no room
            - --kubernetes_default_image=busybox:1.37 # for apps that are a command alone
            - --kubernetes_image=stadion:latest # fetches what fetch and uris name
          ports: [{name: http, containerPort: 8080}]
          startupProbe: {httpGet: {path: /ping, port: http}, failureThreshold: 60, periodSeconds: 2}
          livenessProbe: {httpGet: {path: /ping, port: http}, timeoutSeconds: 5}
          readinessProbe: {httpGet: {path: /ping, port: http}}
          resources: {requests: {cpu: 200m, memory: 256Mi}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            capabilities: {drop: [ALL]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: stadion
  namespace: stadion
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: stadion}}
---
apiVersion: v1
kind: Service
metadata:
  name: stadion
  namespace: stadion
spec:
  selector: {app: stadion}
  ports: [{name: http, port: 8080, targetPort: http}]
