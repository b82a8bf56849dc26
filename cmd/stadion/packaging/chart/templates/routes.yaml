{{- $name := include "stadion.name" . }}
{{- $apiPort := ternary 8443 8080 (empty (include "stadion.hasHTTP" .)) }}
{{- range list
  (dict "values" .Values.api "suffix" "" "component" "server" "port" $apiPort)
  (dict "values" .Values.gateway "suffix" "-gateway" "component" "gateway" "port" 80) }}
{{- $metadata := include "stadion.metadata" (list $ .suffix .component) }}
{{- $service := print $name .suffix }}
{{- $port := .port }}
{{- if .values.ingress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {{- $metadata | nindent 2 }}
  annotations: {{ toJson .values.ingress.annotations }}
spec:
  {{- with .values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with .values.ingress.tls }}
  tls: {{ toJson . }}
  {{- end }}
  rules:
    {{- range .values.ingress.hosts | default (list "") }}
    - http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: {{ $service }}, port: {number: {{ $port }}}}}}
      {{- with . }}
      host: {{ quote . }}
      {{- end }}
    {{- end }}
{{- end }}
{{- if .values.httpRoute.enabled }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{- $metadata | nindent 2 }}
spec:
  parentRefs: {{ toJson .values.httpRoute.parentRefs }}
  {{- with .values.httpRoute.hosts }}
  hostnames: {{ toJson . }}
  {{- end }}
  rules:
    - backendRefs: [{name: {{ $service }}, port: {{ $port }}}]
      {{- with .values.httpRoute.timeouts }}
      timeouts: {{ toJson . }}
      {{- end }}
{{- end }}
{{- end }}
