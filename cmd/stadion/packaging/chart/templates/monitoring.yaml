{{- if .Values.serviceMonitor.enabled }}
{{- $name := include "stadion.name" . }}
{{- $labels := merge (include "stadion.labels" (list . "server") | fromYaml) .Values.serviceMonitor.labels }}
{{- $metadata := dict "name" $name "namespace" .Release.Namespace "labels" $labels }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{ toJson $metadata }}
spec:
  # The Service of the members also lists the servers that are not ready.
  selector:
    matchLabels: {{- include "stadion.selector" (list . "members") | nindent 6 }}
  jobLabel: app.kubernetes.io/name
  endpoints:
    - port: https
      scheme: https
      path: /metrics/prometheus
      params: {local: ["true"]}
      basicAuth:
        username: {name: {{ $name }}, key: metrics-user}
        password: {name: {{ $name }}, key: metrics-password}
      tlsConfig:
        serverName: {{ include "stadion.apiHost" . }}
        ca: {secret: {name: {{ include "stadion.caSecret" . | quote }}, key: ca.crt}}
{{- if .Values.gateway.enabled }}
---
# No Service exposes the admin port of the gateways, because it has no authentication.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{ toJson $metadata }}
spec:
  selector:
    matchLabels: {{ omit (include "stadion.selector" (list . "gateway") | fromYaml) "app.kubernetes.io/component" | toJson }}
    matchExpressions:
      - key: app.kubernetes.io/component
        operator: In
        values: {{ include "stadion.gateways" . | fromYaml | keys | sortAlpha | toJson }}
  podMetricsEndpoints: [{port: admin}]
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{ toJson $metadata }}
spec: {{- .Files.Get "alerts.yaml" | nindent 2 }}
{{- end }}
