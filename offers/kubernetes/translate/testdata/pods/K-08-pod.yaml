metadata:
  annotations:
    cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    stadion.io/app: /prod/shop
    task.stadion.io/web: prod_shop.instance-00000000-0000-0000-0000-000000000000.web.1
    task.stadion.io/writer: prod_shop.instance-00000000-0000-0000-0000-000000000000.writer.1
  labels:
    app.kubernetes.io/managed-by: stadion
    app.kubernetes.io/name: prod-shop
    app.kubernetes.io/part-of: prod
    stadion.io/app: zhtgo72dmvo7elgf
    stadion.io/framework: fw
  name: prod-shop-nqdovh2loeovzjqw
  namespace: marathon
spec:
  affinity:
    nodeAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - preference:
          matchFields:
          - key: metadata.name
            operator: In
            values:
            - node1
        weight: 100
  automountServiceAccountToken: false
  containers:
  - env:
    - name: ENDPOINT_HTTP
      value: "80"
    - name: ENDPOINT_STATS
      value: "9000"
    - name: EP_CONTAINER_HTTP
      value: "80"
    - name: EP_CONTAINER_STATS
      value: "9000"
    - name: EP_HOST_HTTP
      value: "21000"
    - name: EP_HOST_STATS
      value: "21001"
    - name: HOST
      value: sample
    - name: LIBPROCESS_IP
      valueFrom:
        fieldRef:
          fieldPath: status.podIP
    - name: MARATHON_APP_ENFORCE_GROUP_ROLE
      value: "FALSE"
    - name: MARATHON_APP_ID
      value: /prod/shop
    - name: MARATHON_APP_LABELS
    - name: MARATHON_APP_VERSION
      value: "2023-11-14T22:13:20.000Z"
    - name: MARATHON_CONTAINER_ID
      value: web
    - name: MARATHON_CONTAINER_RESOURCE_CPUS
      value: "0.5"
    - name: MARATHON_CONTAINER_RESOURCE_DISK
      value: "10.0"
    - name: MARATHON_CONTAINER_RESOURCE_GPUS
      value: "0"
    - name: MARATHON_CONTAINER_RESOURCE_MEM
      value: "64.0"
    - name: MESOS_ALLOCATION_ROLE
      value: web
    - name: MESOS_CONTAINER_IP
      valueFrom:
        fieldRef:
          fieldPath: status.podIP
    - name: MESOS_DIRECTORY
      value: /mnt/mesos/sandbox
    - name: MESOS_EXECUTOR_ID
      value: instance-prod_shop.00000000-0000-0000-0000-000000000000
    - name: MESOS_FRAMEWORK_ID
      value: fw
    - name: MESOS_SANDBOX
      value: /mnt/mesos/sandbox
    - name: MESOS_SLAVE_ID
      value: sample
    - name: MESOS_TASK_ID
      value: prod_shop.instance-00000000-0000-0000-0000-000000000000.web.1
    - name: TOKEN
      valueFrom:
        secretKeyRef:
          key: token
          name: api
    image: docker.io/library/nginx
    imagePullPolicy: Always
    lifecycle:
      preStop:
        sleep:
          seconds: 3
    livenessProbe:
      failureThreshold: 3
      httpGet:
        path: /
        port: 80
        scheme: HTTP
      periodSeconds: 10
      timeoutSeconds: 5
    name: web
    ports:
    - containerPort: 80
      hostPort: 21000
      name: port0
      protocol: TCP
    - containerPort: 80
      name: http
      protocol: TCP
    readinessProbe:
      failureThreshold: 1
      httpGet:
        path: /
        port: 80
        scheme: HTTP
      periodSeconds: 10
      timeoutSeconds: 5
    resources:
      limits:
        memory: 96Mi
      requests:
        cpu: 500m
        ephemeral-storage: 10Mi
        memory: 64Mi
    securityContext:
      runAsGroup: 0
      runAsUser: 0
      seccompProfile:
        type: Unconfined
    startupProbe:
      failureThreshold: 5
      httpGet:
        path: /
        port: 80
        scheme: HTTP
      initialDelaySeconds: 2
      periodSeconds: 10
      timeoutSeconds: 5
    volumeMounts:
    - mountPath: /mnt/mesos/sandbox
      name: sandbox-0
    - mountPath: /usr/share/nginx/html
      name: shared-1
      readOnly: true
    - mountPath: /dev/shm
      name: memory-2
    - mountPath: /etc/key
      name: secret-3
      readOnly: true
      subPath: key
  - command:
    - /bin/sh
    - -c
    - trap 'trap "" TERM INT QUIT; stadion_stopping=1; kill -s TERM 0' TERM INT QUIT;
      exec 3<&0; (trap - INT QUIT; exec /bin/sh -c "$$1" <&3 3<&-) & wait $$! 2>/dev/null;
      set -- $$?; [ -z "$$stadion_stopping" ] || { wait $$! 2>/dev/null; set -- $$?;
      }; exit $$1
    - sh
    - while true; do date > pages/index.html; sleep 1; done
    env:
    - name: ENDPOINT_HTTP
      value: "80"
    - name: ENDPOINT_STATS
      value: "9000"
    - name: EP_CONTAINER_HTTP
      value: "80"
    - name: EP_CONTAINER_STATS
      value: "9000"
    - name: EP_HOST_HTTP
      value: "21000"
    - name: EP_HOST_STATS
      value: "21001"
    - name: HOST
      value: sample
    - name: LIBPROCESS_IP
      valueFrom:
        fieldRef:
          fieldPath: status.podIP
    - name: MARATHON_APP_ENFORCE_GROUP_ROLE
      value: "FALSE"
    - name: MARATHON_APP_ID
      value: /prod/shop
    - name: MARATHON_APP_LABELS
    - name: MARATHON_APP_VERSION
      value: "2023-11-14T22:13:20.000Z"
    - name: MARATHON_CONTAINER_ID
      value: writer
    - name: MARATHON_CONTAINER_RESOURCE_CPUS
      value: "0.1"
    - name: MARATHON_CONTAINER_RESOURCE_DISK
      value: "0.0"
    - name: MARATHON_CONTAINER_RESOURCE_GPUS
      value: "0"
    - name: MARATHON_CONTAINER_RESOURCE_MEM
      value: "32.0"
    - name: MESOS_ALLOCATION_ROLE
      value: web
    - name: MESOS_CONTAINER_IP
      valueFrom:
        fieldRef:
          fieldPath: status.podIP
    - name: MESOS_DIRECTORY
      value: /mnt/mesos/sandbox
    - name: MESOS_EXECUTOR_ID
      value: instance-prod_shop.00000000-0000-0000-0000-000000000000
    - name: MESOS_FRAMEWORK_ID
      value: fw
    - name: MESOS_SANDBOX
      value: /mnt/mesos/sandbox
    - name: MESOS_SLAVE_ID
      value: sample
    - name: MESOS_TASK_ID
      value: prod_shop.instance-00000000-0000-0000-0000-000000000000.writer.1
    image: docker.io/library/debian:12
    imagePullPolicy: IfNotPresent
    lifecycle:
      preStop:
        sleep:
          seconds: 3
    name: writer
    ports:
    - containerPort: 9000
      hostPort: 21001
      name: port1-udp
      protocol: UDP
    - containerPort: 9000
      name: stats
      protocol: UDP
    resources:
      limits:
        memory: 64Mi
      requests:
        cpu: 100m
        memory: 32Mi
    securityContext:
      runAsGroup: 1000
      runAsUser: 1000
      seccompProfile:
        type: Unconfined
    volumeMounts:
    - mountPath: /mnt/mesos/sandbox
      name: sandbox-4
    - mountPath: /mnt/mesos/sandbox/pages
      name: shared-1
    - mountPath: /mnt/mesos/sandbox/data
      name: claim-5
    - mountPath: /logs
      name: host-6
    - mountPath: /dev/shm
      name: memory-7
    workingDir: /mnt/mesos/sandbox
  enableServiceLinks: false
  hostIPC: true
  imagePullSecrets:
  - name: registry
  initContainers:
  - args:
    - fetch
    - /mnt/mesos/sandbox
    - '[{"value":"http://example.org/a.zip","executable":false,"extract":true}]'
    env:
    - name: STADION_FETCH_KEEP_MODES
      value: "true"
    image: stadion:1
    imagePullPolicy: IfNotPresent
    name: stadion-fetch-0
    resources:
      limits:
        memory: 128Mi
      requests:
        cpu: 100m
        memory: 32Mi
    securityContext:
      runAsGroup: 1000
      runAsUser: 1000
    terminationMessagePolicy: FallbackToLogsOnError
    volumeMounts:
    - mountPath: /mnt/mesos/sandbox
      name: sandbox-4
  restartPolicy: Never
  securityContext:
    fsGroup: 1000
    fsGroupChangePolicy: OnRootMismatch
  shareProcessNamespace: true
  terminationGracePeriodSeconds: 11
  tolerations:
  - effect: NoExecute
    key: node.kubernetes.io/not-ready
    operator: Exists
  - effect: NoExecute
    key: node.kubernetes.io/unreachable
    operator: Exists
  - effect: NoSchedule
    key: stadion.io/role
    operator: Equal
    value: web
  volumes:
  - emptyDir: {}
    name: sandbox-0
  - emptyDir: {}
    name: shared-1
  - emptyDir:
      medium: Memory
      sizeLimit: 32Mi
    name: memory-2
  - name: secret-3
    secret:
      secretName: tls
  - emptyDir: {}
    name: sandbox-4
  - name: claim-5
    persistentVolumeClaim:
      claimName: prod-shop-2lzlo3s2lrl6hzsg
  - hostPath:
      path: /var/log
    name: host-6
  - emptyDir:
      medium: Memory
      sizeLimit: 16Mi
    name: memory-7
status: {}
