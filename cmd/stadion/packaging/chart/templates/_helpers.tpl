{{/* The prefix of all names. The limit leaves room for the suffixes of CronJobs and of a StatefulSet's revisions. */}}
{{- define "stadion.name" -}}
{{ ternary .Release.Name (printf "%s-stadion" .Release.Name) (contains "stadion" .Release.Name) | trunc 44 | trimSuffix "-" }}
{{- end }}

{{/* The labels that select the pods of a component. The argument is a list of the root context and the component. */}}
{{- define "stadion.selector" -}}
app.kubernetes.io/name: stadion
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* All labels of a component, with the same argument. */}}
{{- define "stadion.labels" -}}
{{- $chart := (first .).Chart -}}
{{ include "stadion.selector" . }}
app.kubernetes.io/version: {{ $chart.AppVersion | replace "+" "_" | quote }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
helm.sh/chart: {{ printf "%s-%s" $chart.Name $chart.Version | replace "+" "_" }}
{{- end }}

{{/* The labels of a component's pods, with the same argument. podLabels cannot replace the labels that select the pods. */}}
{{- define "stadion.podLabels" -}}
{{ merge (include "stadion.labels" . | fromYaml) ((first .).Values.podLabels | default dict) | toYaml }}
{{- end }}

{{/* The metadata of an object. The argument is a list of the root context, the suffix of the name and the component. */}}
{{- define "stadion.metadata" -}}
name: {{ include "stadion.name" (first .) }}{{ index . 1 }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "stadion.labels" . | nindent 2 }}
{{- end }}

{{- define "stadion.apiHost" -}}
{{ include "stadion.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The domain below which each server's pod has its name. */}}
{{- define "stadion.memberDomain" -}}
{{ include "stadion.name" . }}-members.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The namespace of the placeholder pods, or empty without them. The default is unique to the release. */}}
{{- define "stadion.waitingNamespace" -}}
{{- $prefix := list .Release.Namespace .Release.Name | uniq | join "-" | replace "." "-" | trunc 55 -}}
{{ dig "kubernetes_waiting_namespace" (print $prefix "-waiting") (.Values.flags | default dict) }}
{{- end }}

{{/* The Secret whose key ca.crt verifies the API. */}}
{{- define "stadion.caSecret" -}}
{{ .Values.tlsSecret | default (include "stadion.name" .) }}
{{- end }}

{{/* "true" if the servers also serve plain HTTP, and otherwise empty. */}}
{{- define "stadion.hasHTTP" -}}
{{ if eq (toString .Values.flags.http) "true" }}true{{ end }}
{{- end }}

{{/* A flag's value as on the command line. JSON keeps large numbers from getting an exponent. */}}
{{- define "stadion.flagValue" -}}
{{ if kindIs "string" . }}{{ . }}{{ else if kindIs "slice" . }}{{ join "," . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* A flag's value for a container's arguments or variables, in which Kubernetes expands $(NAME) and turns $$ into $. */}}
{{- define "stadion.escapedFlagValue" -}}
{{ include "stadion.flagValue" . | replace "$" "$$" }}
{{- end }}

{{/* The fields that all pods share. They meet the Pod Security level "restricted". */}}
{{- define "stadion.pod" -}}
{{- $required := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") -}}
enableServiceLinks: false
securityContext: {{ merge (deepCopy .Values.podSecurityContext) $required | toJson }}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{/* Stadion's image. The released digest applies only to the released name, because a copy can have another digest. */}}
{{- define "stadion.image" -}}
{{- if kindIs "string" .Values.image }}
  {{- fail "image is now image.repository and image.tag; if you did not set it, upgrade once with --reset-then-reuse-values" }}
{{- end }}
{{- $image := index .Chart.Annotations "stadion.io/image" }}
{{- if or .Values.image.repository .Values.image.tag }}
  {{- $parts := splitList "@" $image | first | splitList ":" }}
  {{- $repository := .Values.image.repository | default (initial $parts | join ":") }}
  {{- $image = printf "%s:%s" $repository (.Values.image.tag | default (last $parts)) }}
{{- end }}
{{- $image }}
{{- end }}

{{/* The fields that all containers with Stadion's image share. */}}
{{- define "stadion.container" -}}
image: {{ include "stadion.image" . | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}

{{/* The mounts and the volumes for a list of Secrets. */}}
{{- define "stadion.secretMounts" }}
{{- range $n, $name := . }}
- {name: secret-{{ $n }}, mountPath: /secrets/{{ $name }}, readOnly: true}
{{- end }}
{{- end }}

{{- define "stadion.secretVolumes" }}
{{- range $n, $name := . }}
- {name: secret-{{ $n }}, secret: {secretName: {{ quote $name }}}}
{{- end }}
{{- end }}

{{/* The variables and mounts of both containers of a server's pod, so that "stadion recover" works in either. */}}
{{- define "stadion.serverSettings" -}}
{{- $files := "/data/etc/stadion" }}
{{- $ca := "/data/var/lib/stadion/ca.crt" }}
{{- $pem := print $files "/machine.pem" }}
{{- $hasTLS := not (empty .Values.tlsSecret) }}
{{- $flags := dict
  "backup_dir" "/data/var/lib/stadion/backups"
  "etcd_ca_file" $ca
  "etcd_cert_file" $pem
  "etcd_endpoints" (print "file://" $files "/etcd-endpoints")
  "etcd_key_file" $pem
  "external_url" (printf "https://%s:8443" (include "stadion.apiHost" .))
  "hostname" (print "$(POD_NAME)." (include "stadion.memberDomain" .))
  "http" false
  "http_credentials_file" (print $files "/shared/users")
  "http_open_ping" true
  "http_permissions_file" (print $files "/shared/permissions")
  "kubeconfig" "in-cluster"
  "kubernetes_image" (include "stadion.image" .)
  "kubernetes_namespace" .Values.apps.namespace
  "kubernetes_restricted" (eq .Values.apps.podSecurity "restricted")
  "kubernetes_waiting_namespace" (include "stadion.waitingNamespace" .)
  "mesos_user" "nobody"
  "secrets_key_file" (print $files "/secrets.key")
  "ssl_ca_file" (ternary "/tls/ca.crt" $ca $hasTLS)
  "ssl_cert_file" (ternary "/tls/tls.crt" $pem $hasTLS)
  "ssl_key_file" (ternary "/tls/tls.key" $pem $hasTLS) }}
{{- if and .Values.gateway.enabled (not .Values.gateway.dnsClusterIP) }}
{{- $_ := set $flags "kubernetes_dns_service" (printf "%s-dns.%s.svc.%s" (include "stadion.name" .) .Release.Namespace .Values.clusterDomain) }}
{{- end }}
{{- /* The gateway confirms the removal of each task. Only the load balancers of an existing Mesos cluster need a delay. */}}
{{- if and .Values.gateway.enabled (not .Values.flags.master) (not .Values.flags.takeover_from) }}
{{- $_ := set $flags "kill_delay" "0" }}
{{- end }}
{{- if .Values.apps.podPatches }}{{ $_ := set $flags "kubernetes_pod_patch_file" "/config/pod-patches.yaml" }}{{ end }}
{{- range $name, $value := .Values.flags }}{{ $_ := set $flags $name (include "stadion.escapedFlagValue" $value) }}{{ end -}}
env:
  - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: STADION_CONFIG, value: {{ $files }}/cli.yaml}
  {{- range .Values.extraEnv }}
  - {{ toJson . }}
  {{- end }}
  {{- range $name, $value := $flags }}
  - {name: MARATHON_{{ upper $name }}, value: {{ include "stadion.flagValue" $value | quote }}}
  {{- end }}
volumeMounts:
  - {name: data, mountPath: /data}
  - {name: config, mountPath: /config, readOnly: true}
  {{- if .Values.usersSecret }}
  - {name: users, mountPath: /users, readOnly: true}
  {{- end }}
  {{- if $hasTLS }}
  - {name: tls, mountPath: /tls, readOnly: true}
  {{- end }}
  {{- with .Values.mountedSecrets }}{{ include "stadion.secretMounts" . | trim | nindent 2 }}{{ end }}
{{- end }}
