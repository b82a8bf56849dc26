{{- if .Values.gateway.enabled }}
{{- $name := include "stadion.name" . }}
{{- $selector := include "stadion.selector" (list . "gateway") | fromYaml | toJson }}
apiVersion: v1
kind: Service
metadata: {{- include "stadion.metadata" (list . "-dns" "gateway") | nindent 2 }}
  {{- if not .Values.gateway.dnsClusterIP }}
  # Running pods have this Service's address in their resolv.conf, so it must survive a reinstallation.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    {{- with .Values.gateway.flags.dns_domain }}
    # The servers give this Service to the pods that mention a name in this domain.
    stadion.io/dns-domain: {{ quote . }}
    {{- end }}
  {{- end }}
spec:
  {{- with .Values.gateway.dnsClusterIP }}
  clusterIP: {{ quote . }}
  {{- end }}
  selector: {{ $selector }}
  ports:
    - {name: dns, port: 53, targetPort: dns, protocol: UDP}
    - {name: dns-tcp, port: 53, targetPort: dns-tcp}
{{- range $component, $gateway := include "stadion.gateways" . | fromYaml }}
{{- with $ }}
{{- $selector := include "stadion.selector" (list . $component) | fromYaml | toJson }}
{{- if $gateway.flags.group }}
---
apiVersion: v1
kind: Service
metadata: {{- include "stadion.metadata" (list . (print "-" $component) $component) | nindent 2 }}
  annotations: {{ toJson $gateway.service.annotations }}
spec:
  {{- omit $gateway.service "annotations" | toYaml | nindent 2 }}
  {{- if and (ne $gateway.service.type "ClusterIP") (not $gateway.service.externalTrafficPolicy) }}
  externalTrafficPolicy: Local # Otherwise, every client has a node's address, which the gateway trusts.
  {{- end }}
  selector: {{ $selector }}
  ports:
    {{- range $gateway.ports }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "stadion.metadata" (list . (print "-" $component) $component) | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector: {matchLabels: {{ $selector }}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "stadion.metadata" (list . (print "-" $component) $component) | nindent 2 }}
spec:
  replicas: {{ .Values.gateway.replicas }}
  selector: {matchLabels: {{ $selector }}}
  template:
    metadata:
      labels: {{- include "stadion.podLabels" (list . $component) | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "stadion.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 45 # covers --drain_timeout
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ $selector }}}}
      containers:
        - name: gateway
          {{- include "stadion.container" . | nindent 10 }}
          args:
            - gateway
            {{- range $flag, $value := $gateway.flags }}
            - {{ printf "--%s=%s" $flag (include "stadion.escapedFlagValue" $value) | quote }}
            {{- end }}
          {{- if .Values.replicas }}
          env:
            - {name: API_USER, valueFrom: {secretKeyRef: {name: {{ $name }}, key: gateway-user}}}
            - {name: API_PASSWORD, valueFrom: {secretKeyRef: {name: {{ $name }}, key: gateway-password}}}
            - {name: MARATHON_AUTH_CREDENTIALS, value: "$(API_USER):$(API_PASSWORD)"}
          {{- end }}
          ports:
            - {name: http, containerPort: 8080}
            - {name: dns, containerPort: 5353, protocol: UDP}
            - {name: dns-tcp, containerPort: 5353}
            - {name: admin, containerPort: 9090}
          readinessProbe: {httpGet: {path: /_haproxy_health_check, port: admin}, periodSeconds: 2, timeoutSeconds: 5}
          lifecycle: {preStop: {sleep: {seconds: 5}}} # keeps serving until kube-proxy has removed the pod
          resources: {{ toJson .Values.gateway.resources }}
          volumeMounts:
            - {name: state, mountPath: /state}
            {{- if .Values.replicas }}
            - {name: ca, mountPath: /ca, readOnly: true}
            {{- end }}
            {{- with $gateway.secrets }}{{ include "stadion.secretMounts" . | trim | nindent 12 }}{{ end }}
      volumes:
        - {name: state, emptyDir: {}}
        {{- if .Values.replicas }}
        - {name: ca, secret: {secretName: {{ include "stadion.caSecret" . | quote }}, items: [{key: ca.crt, path: ca.crt}]}}
        {{- end }}
        {{- with $gateway.secrets }}{{ include "stadion.secretVolumes" . | trim | nindent 8 }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
