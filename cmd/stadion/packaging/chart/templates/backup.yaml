{{- if .Values.backup.enabled }}
{{- $name := include "stadion.name" . }}
{{- $restricted := dict "allowPrivilegeEscalation" false "capabilities" (dict "drop" (list "ALL")) }}
{{- $upload := merge (deepCopy .Values.backup.upload) (dict "name" "upload" "securityContext" $restricted) }}
{{- $_ := set $upload "volumeMounts" (append ($upload.volumeMounts | default list) (dict "name" "backup" "mountPath" "/backup")) }}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "stadion.metadata" (list . "-backup" "backup") | nindent 2 }}
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 1800 # A stuck run must not block the later ones.
      template:
        metadata:
          labels: {{- include "stadion.podLabels" (list . "backup") | nindent 12 }}
            sidecar.istio.io/inject: "false"
          annotations: {linkerd.io/inject: disabled}
        spec:
          {{- include "stadion.pod" . | nindent 10 }}
          restartPolicy: Never
          {{- with .Values.backup.serviceAccountName }}
          serviceAccountName: {{ quote . }}
          {{- else }}
          automountServiceAccountToken: false
          {{- end }}
          initContainers:
            - name: backup
              {{- include "stadion.container" . | nindent 14 }}
              args: [backup, /backup/stadion.tar.gz.age, --ca-file=/ca/ca.crt]
              env:
                - {name: STADION_URL, value: "https://{{ include "stadion.apiHost" . }}:8443"}
                - {name: STADION_USER, valueFrom: {secretKeyRef: {name: {{ $name }}, key: pod-user}}}
                - {name: STADION_PASSWORD, valueFrom: {secretKeyRef: {name: {{ $name }}, key: pod-password}}}
              resources: {requests: {cpu: 100m, memory: 64Mi}}
              volumeMounts:
                - {name: backup, mountPath: /backup}
                - {name: ca, mountPath: /ca, readOnly: true}
                - {name: key, mountPath: /etc/stadion, readOnly: true}
          containers:
            - {{ toJson $upload }}
          volumes:
            - {name: backup, emptyDir: {}}
            - {name: ca, secret: {secretName: {{ include "stadion.caSecret" . | quote }}, items: [{key: ca.crt, path: ca.crt}]}}
            - {name: key, secret: {secretName: {{ $name }}, items: [{key: backup.key, path: backup.key}]}}
{{- end }}
