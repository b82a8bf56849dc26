# Grants Stadion's servers, which run outside the cluster, the permissions that they need.
#   kubectl create namespace marathon
#   kubectl apply -f stadion-roles.yaml
# The namespace of the apps is not part of this file, so deleting the file's objects leaves the apps running.
apiVersion: v1
kind: Namespace
metadata:
  name: stadion # holds the service account, which the apps must not be able to use, and the placeholder pods
  labels:
    pod-security.kubernetes.io/enforce: baseline
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: stadion
  namespace: stadion
---
# The free capacity of a node depends on the pods of all namespaces.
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
