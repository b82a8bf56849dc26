{{- /*
The pod of a job's run has a finalizer that only a server removes. This hook removes it once the servers are gone. It runs after the
deletion, so that an image that cannot be pulled does not prevent the uninstallation.
*/}}
{{- if .Values.replicas }}
{{- $name := print (include "stadion.name" .) "-uninstall" }}
{{- $hook := dict "helm.sh/hook" "post-delete" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $keep := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Delete=false" }}
# The role is not part of the hook, which could not create it if the apps' namespace was deleted first.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Values.apps.namespace | quote }}
  labels: {{- include "stadion.labels" (list . "uninstall") | nindent 4 }}
  annotations: {{ toJson $keep }}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Values.apps.namespace | quote }}
  labels: {{- include "stadion.labels" (list . "uninstall") | nindent 4 }}
  annotations: {{ toJson $keep }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}]
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "stadion.metadata" (list . "-uninstall" "uninstall") | nindent 2 }}
  annotations: {{ toJson $hook }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "stadion.metadata" (list . "-uninstall" "uninstall") | nindent 2 }}
  annotations: {{ toJson $hook }}
spec:
  podSelector:
    matchLabels: {{- include "stadion.selector" (list . "uninstall") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress: [{}]
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "stadion.metadata" (list . "-uninstall" "uninstall") | nindent 2 }}
  annotations: {{ merge (dict "helm.sh/hook-weight" "1") $hook | toJson }}
spec:
  activeDeadlineSeconds: 120
  template:
    metadata:
      labels: {{- include "stadion.podLabels" (list . "uninstall") | nindent 8 }}
        sidecar.istio.io/inject: "false"
      annotations: {linkerd.io/inject: disabled}
    spec:
      {{- include "stadion.pod" . | nindent 6 }}
      restartPolicy: Never
      serviceAccountName: {{ $name }}
      containers:
        - name: uninstall
          {{- include "stadion.container" . | nindent 10 }}
          args: [member, "--remove_finalizers={{ .Values.apps.namespace }}"]
          resources: {{ toJson .Values.memberResources }}
{{- end }}
