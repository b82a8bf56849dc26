{{- if .Values.replicas }}
{{- $name := include "stadion.name" . }}
{{- $selector := include "stadion.selector" (list . "server") | fromYaml | toJson }}
{{- $api := include "stadion.apiHost" . }}
{{- $peers := list }}
{{- range until (int .Values.replicas) }}
{{- $peers = append $peers (printf "%s-%d.%s" $name . (include "stadion.memberDomain" $)) }}
{{- end }}
apiVersion: v1
kind: Service
metadata: {{- include "stadion.metadata" (list . "" "server") | nindent 2 }}
  annotations: {{ toJson .Values.api.service.annotations }}
spec:
  {{- omit .Values.api.service "annotations" | toYaml | nindent 2 }}
  selector: {{ $selector }}
  ports:
    - {name: https, port: 8443, targetPort: https, appProtocol: https}
    {{- if include "stadion.hasHTTP" . }}
    - {name: http, port: 8080, targetPort: 8080}
    {{- end }}
---
# The members must find each other before they are ready.
apiVersion: v1
kind: Service
metadata: {{- include "stadion.metadata" (list . "-members" "members") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ $selector }}
  ports:
    - {name: https, port: 8443, targetPort: https}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "stadion.metadata" (list . "" "server") | nindent 2 }}
data:
  pod-patches.yaml: {{ toYaml .Values.apps.podPatches | quote }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "stadion.metadata" (list . "" "server") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ $selector }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "stadion.metadata" (list . "" "server") | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-members
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector: {matchLabels: {{ $selector }}}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.storage.size }}}}
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
  template:
    metadata:
      labels: {{- include "stadion.podLabels" (list . "server") | nindent 8 }}
        sidecar.istio.io/inject: "false"
        istio.io/dataplane-mode: none
      annotations:
        kubectl.kubernetes.io/default-container: server
        linkerd.io/inject: disabled
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "stadion.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      terminationGracePeriodSeconds: 75 # covers --graceful_shutdown_timeout and the member's handover
      {{- if .Values.affinity }}
      affinity: {{ toJson .Values.affinity }}
      {{- else }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {{ $selector }}}}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {topologyKey: topology.kubernetes.io/zone, labelSelector: {matchLabels: {{ $selector }}}}
      {{- end }}
      initContainers:
        # This sidecar runs etcd. It starts before the server and stops after it.
        - name: member
          restartPolicy: Always
          {{- include "stadion.container" . | nindent 10 }}
          args:
            - member
            - --namespace={{ .Release.Namespace }}
            - --secret={{ $name }}
            - --peers={{ join "," $peers }}
            - --service_names={{ $name }},{{ trimSuffix ".svc" $api }},{{ $api }},{{ $api }}.{{ .Values.clusterDomain }}
            {{- if .Values.tlsSecret }}
            - --api_ca_file=/tls/ca.crt
            {{- end }}
          {{- include "stadion.serverSettings" . | nindent 10 }}
          ports:
            - {name: etcd-client, containerPort: 2379}
            - {name: etcd-peer, containerPort: 2380}
          startupProbe: {tcpSocket: {port: 8081}, periodSeconds: 1, failureThreshold: 86400}
          readinessProbe: {httpGet: {path: /, port: 8081}, periodSeconds: 3, timeoutSeconds: 5}
          resources: {{ toJson .Values.memberResources }}
      containers:
        - name: server
          {{- include "stadion.container" . | nindent 10 }}
          args: [server]
          {{- include "stadion.serverSettings" . | nindent 10 }}
          ports:
            - {name: https, containerPort: 8443}
          readinessProbe: {httpGet: {path: /ping, port: https, scheme: HTTPS}, periodSeconds: 3, timeoutSeconds: 5}
          lifecycle: {preStop: {sleep: {seconds: 3}}} # keeps serving until kube-proxy has removed the pod
          resources: {{ toJson .Values.resources }}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        {{- with .Values.usersSecret }}
        - {name: users, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- with .Values.tlsSecret }}
        - {name: tls, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- with .Values.mountedSecrets }}{{ include "stadion.secretVolumes" . | trim | nindent 8 }}{{ end }}
{{- end }}
