{{- /* This file renders nothing. It rejects the mistakes that the schema cannot express. */}}
{{- $known := .Files.Get "flags.yaml" | fromYaml }}
{{- range $section := list
  (dict "path" "flags" "given" .Values.flags "known" $known.server "command" "server --help-all")
  (dict "path" "gateway.flags" "given" .Values.gateway.flags "known" $known.gateway "command" "gateway --help") }}
  {{- range $name, $value := .given }}
    {{- $text := include "stadion.flagValue" $value }}
    {{- $kind := get $section.known $name }}
    {{- if not $kind }}
      {{- fail (printf "%s.%s is not a flag; \"stadion %s\" lists the flags" $section.path $name $section.command) }}
    {{- else if not (regexMatch (get $known.patterns $kind) $text) }}
      {{- fail (printf "invalid value %q of %s.%s: expected %s" $text $section.path $name $kind) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $replaced := dict "kubernetes_namespace" "apps.namespace" "ssl_cert_file" "tlsSecret" "ssl_key_file" "tlsSecret"
  "http_credentials_file" "usersSecret" "http_permissions_file" "usersSecret" "kubernetes_restricted" "apps.podSecurity" }}
{{- $fixed := list "hostname" "http_port" "https_port" "http_open_ping" "ssl_client_ca_file"
  "etcd_endpoints" "etcd_ca_file" "etcd_cert_file" "etcd_key_file" }}
{{- range $name, $_ := .Values.flags }}
  {{- if hasKey $replaced $name }}
    {{- fail (printf "flags.%s cannot be set; use the value %s" $name (get $replaced $name)) }}
  {{- else if has $name $fixed }}
    {{- fail (printf "flags.%s cannot be set, because the chart's pods and probes depend on it; remove it" $name) }}
  {{- end }}
{{- end }}
{{- range $name := list "http" "admin" "dns" "state_dir" "in_cluster" }}
  {{- if hasKey $.Values.gateway.flags $name }}
    {{- fail (printf "gateway.flags.%s cannot be set, because the chart's Services and probes depend on it; remove it" $name) }}
  {{- end }}
{{- end }}

{{- if eq .Values.apps.namespace .Release.Namespace }}
  {{- fail "apps.namespace must differ from the namespace of the release, because apps could otherwise read the servers' keys" }}
{{- end }}
{{- if and (not .Values.replicas) .Values.gateway.enabled (not .Values.gateway.flags.marathon) }}
  {{- fail "with replicas=0, set gateway.flags.marathon to the URLs of your servers, or set gateway.enabled=false" }}
{{- end }}
{{- if and .Values.backup.enabled (not .Values.backup.upload.image) }}
  {{- fail "backup.upload must be a container with an image, which uploads /backup/stadion.tar.gz.age" }}
{{- end }}

{{- /* An uploader from version 0.1.0 may find no file and still succeed, and its operator may not have saved the key. */}}
{{- $upload := toJson .Values.backup.upload }}
{{- $isOutdated := or (not (contains "/backup/stadion.tar.gz.age" $upload)) (regexMatch `stadion\.tar\.gz[^.]` $upload) }}
{{- if and .Values.backup.enabled $isOutdated }}
  {{- $rule := "backup.upload must name /backup/stadion.tar.gz.age in its command, args or env, and must not name stadion.tar.gz" }}
  {{- fail (printf "%s; keep a copy of the chart's Secret, whose backup.key decrypts that file" $rule) }}
{{- end }}

{{- /* lookup finds nothing in a new installation, and under "helm template". */}}
{{- with and .Values.replicas (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "stadion.name" .)) }}
  {{- if gt (int .status.readyReplicas) (int $.Values.replicas) }}
    {{- fail "replicas cannot be lowered, because the remaining server would have no quorum; keep replicas=3" }}
  {{- end }}
  {{- $size := (first .spec.volumeClaimTemplates).spec.resources.requests.storage }}
  {{- if ne $size (toString $.Values.storage.size) }}
    {{- fail (printf "storage.size cannot be changed; keep storage.size=%s, and resize the claims with kubectl" $size) }}
  {{- end }}
{{- end }}

{{- $needServers := dict "backup" .Values.backup "serviceMonitor" .Values.serviceMonitor
  "api.ingress" .Values.api.ingress "api.httpRoute" .Values.api.httpRoute }}
{{- range $path, $option := $needServers }}
  {{- if and $option.enabled (not $.Values.replicas) }}
    {{- fail (printf "%s.enabled requires servers; set replicas to 1 or 3" $path) }}
  {{- end }}
{{- end }}
{{- range $kind := list "ingress" "httpRoute" }}
  {{- $api := get $.Values.api $kind }}
  {{- if and $api.enabled (not $api.hosts) }}
    {{- fail (printf "api.%s.hosts must name the host of the API" $kind) }}
  {{- end }}
  {{- if and (get $.Values.gateway $kind).enabled (not $.Values.gateway.enabled) }}
    {{- fail (printf "gateway.%s.enabled requires gateway.enabled" $kind) }}
  {{- end }}
{{- end }}
{{- range $path := list "api" "gateway" }}
  {{- $route := (get $.Values $path).httpRoute }}
  {{- if and $route.enabled (not $route.parentRefs) }}
    {{- fail (printf "%s.httpRoute.parentRefs must name a Gateway" $path) }}
  {{- end }}
{{- end }}
