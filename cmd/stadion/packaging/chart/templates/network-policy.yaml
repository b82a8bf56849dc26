{{- if .Values.networkPolicy.enabled }}
{{- $servers := include "stadion.selector" (list . "server") | fromYaml | toJson }}
{{- if .Values.replicas }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "stadion.metadata" (list . "" "server") | nindent 2 }}
spec:
  podSelector: {matchLabels: {{ $servers }}}
  policyTypes: [Ingress, Egress]
  egress: [{}] # The servers reach the API server, health checks and webhooks, also where egress is denied by default.
  ingress:
    - from: [{podSelector: {matchLabels: {{ $servers }}}}]
    - from:
        - podSelector: {}
        # The steps of workflows send their output to the API.
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ .Values.apps.namespace | quote }}}}
        {{- range .Values.networkPolicy.from }}
        - {{ toJson . }}
        {{- end }}
      ports:
        - {port: 8443}
        {{- if include "stadion.hasHTTP" . }}
        - {port: 8080}
        {{- end }}
{{- end }}
{{- if .Values.gateway.enabled }}
{{- range $component, $gateway := include "stadion.gateways" . | fromYaml }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "stadion.metadata" (list $ (print "-" $component) $component) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "stadion.selector" (list $ $component) | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress: [{}]
  ingress:
    - ports:
        - {port: 5353}
        - {port: 5353, protocol: UDP}
        {{- range $gateway.ports }}
        - {port: {{ .targetPort }}, protocol: {{ .protocol }}}
        {{- end }}
    {{- with $.Values.networkPolicy.from }}
    - from: {{ toJson . }}
      ports: [{port: 9090}]
    {{- end }}
{{- end }}
{{- end }}
{{- if .Values.backup.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "stadion.metadata" (list . "-backup" "backup") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "stadion.selector" (list . "backup") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress: [{}]
{{- end }}
{{- end }}
