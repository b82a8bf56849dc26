{{- $name := include "stadion.name" . }}
{{- $labels := include "stadion.labels" (list . "server") }}
{{- $subjects := list (dict "kind" "ServiceAccount" "name" $name "namespace" .Release.Namespace) | toJson }}
{{- $clusterName := printf "%s:%s" $name .Release.Namespace }}
{{- if .Values.apps.createNamespace }}
apiVersion: v1
kind: Namespace
metadata:
  name: {{ .Values.apps.namespace | quote }}
  labels:
    pod-security.kubernetes.io/enforce: {{ .Values.apps.podSecurity }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "stadion.metadata" (list . "" "server") | nindent 2 }}
  {{- with (.Values.serviceAccount).annotations }}
  annotations: {{ toJson . }}
  {{- end }}
{{- if not .Values.replicas }}
---
# Servers outside the cluster need a token that does not expire. Kubernetes fills it in, and revokes it when the servers move in.
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata: {{- include "stadion.metadata" (list . "-token" "server") | nindent 2 }}
  annotations: {kubernetes.io/service-account.name: {{ $name }}}
{{- end }}
---
# The free capacity of a node depends on the pods of all namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $clusterName }}
  labels: {{- $labels | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes, pods, persistentvolumes, services] # Services for their node ports
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [kube-system] # its UID identifies the cluster
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $clusterName }}
  labels: {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $clusterName }}}
subjects: {{ $subjects }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Values.apps.namespace | quote }}
  labels: {{- $labels | nindent 4 }}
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
  {{- if .Values.rbac.exec }}
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [get, create]
  {{- end }}
  - apiGroups: [""]
    resources: [persistentvolumeclaims, services]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices] # to add the instances on Mesos to the Services
    verbs: [list, watch, create, update, delete]
  {{- if .Values.rbac.secrets }}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create, patch, delete]
  {{- end }}
  - apiGroups: [""]
    resources: [events] # to report releases, and why an app is waiting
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
  name: {{ $name }}
  namespace: {{ .Values.apps.namespace | quote }}
  labels: {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: {{ $subjects }}
{{- with include "stadion.waitingNamespace" . }}
{{- if not (hasKey $.Values.flags "kubernetes_waiting_namespace") }}
---
# The servers create pods only in namespaces with a Pod Security level, so that their token cannot take over a node.
apiVersion: v1
kind: Namespace
metadata:
  name: {{ quote . }}
  labels:
    pod-security.kubernetes.io/enforce: restricted
  annotations: # A new installation would fail while the namespace is being deleted.
    helm.sh/resource-policy: keep
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-waiting
  namespace: {{ quote . }}
  labels: {{- $labels | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [pods] # placeholder pods, for which an autoscaler adds nodes
    verbs: [list, watch, create, delete]
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-waiting
  namespace: {{ quote . }}
  labels: {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-waiting}
subjects: {{ $subjects }}
{{- end }}
{{- if .Values.replicas }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "stadion.metadata" (list . "" "server") | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [secrets] # Kubernetes cannot limit this verb to one name
    verbs: [create]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ $name }}]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "stadion.metadata" (list . "" "server") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: {{ $subjects }}
{{- end }}
