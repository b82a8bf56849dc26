metadata:
  annotations:
    cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    stadion.io/app: /prod/shop
    task.stadion.io/proxy: prod_shop.instance-00000000-0000-0000-0000-000000000000.proxy.1
    task.stadion.io/server: prod_shop.instance-00000000-0000-0000-0000-000000000000.server.1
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
  - command:
    - server
    - --port
    - $$PORT
    env:
    - name: ENDPOINT_ADMIN
      value: "21000"
    - name: ENDPOINT_API
      value: "8080"
    - name: EP_HOST_ADMIN
      value: "21000"
    - name: EP_HOST_API
      value: "8080"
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
      value: server
    - name: MARATHON_CONTAINER_RESOURCE_CPUS
      value: "0.5"
    - name: MARATHON_CONTAINER_RESOURCE_DISK
      value: "0.0"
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
      value: prod_shop.instance-00000000-0000-0000-0000-000000000000.server.1
    image: docker.io/library/debian:12
    imagePullPolicy: IfNotPresent
    lifecycle:
      preStop:
        sleep:
          seconds: 3
    livenessProbe:
      exec:
        command:
        - check
        - $$HOME
      failureThreshold: 3
      periodSeconds: 10
      timeoutSeconds: 5
    name: server
    ports:
    - containerPort: 8080
      hostPort: 8080
      name: port0
      protocol: TCP
    readinessProbe:
      exec:
        command:
        - check
        - $$HOME
      failureThreshold: 1
      periodSeconds: 10
      timeoutSeconds: 5
    resources:
      limits:
        memory: 96Mi
      requests:
        cpu: 500m
        memory: 64Mi
    startupProbe:
      exec:
        command:
        - check
        - $$HOME
      failureThreshold: 5
      initialDelaySeconds: 2
      periodSeconds: 10
      timeoutSeconds: 5
    terminationMessagePolicy: FallbackToLogsOnError
    volumeMounts:
    - mountPath: /mnt/mesos/sandbox
      name: sandbox-0
    - mountPath: /dev/shm
      name: memory-1
    workingDir: /mnt/mesos/sandbox
  - args:
    - --debug
    env:
    - name: ENDPOINT_ADMIN
      value: "21000"
    - name: ENDPOINT_API
      value: "8080"
    - name: EP_HOST_ADMIN
      value: "21000"
    - name: EP_HOST_API
      value: "8080"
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
      value: proxy
    - name: MARATHON_CONTAINER_RESOURCE_CPUS
      value: "0.5"
    - name: MARATHON_CONTAINER_RESOURCE_DISK
      value: "0.0"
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
      value: prod_shop.instance-00000000-0000-0000-0000-000000000000.proxy.1
    image: docker.io/library/envoy:1
    imagePullPolicy: IfNotPresent
    lifecycle:
      preStop:
        sleep:
          seconds: 3
    livenessProbe:
      failureThreshold: 1
      periodSeconds: 1
      tcpSocket:
        host: 127.0.0.1
        port: 21000
      timeoutSeconds: 1
    name: proxy
    ports:
    - containerPort: 21000
      hostPort: 21000
      name: port1
      protocol: TCP
    readinessProbe:
      failureThreshold: 1
      periodSeconds: 1
      tcpSocket:
        host: 127.0.0.1
        port: 21000
      timeoutSeconds: 1
    resources:
      limits:
        memory: 96Mi
      requests:
        cpu: 500m
        memory: 64Mi
    startupProbe:
      failureThreshold: 1
      periodSeconds: 1
      tcpSocket:
        host: 127.0.0.1
        port: 21000
      timeoutSeconds: 1
    terminationMessagePolicy: FallbackToLogsOnError
    volumeMounts:
    - mountPath: /mnt/mesos/sandbox
      name: sandbox-2
    - mountPath: /dev/shm
      name: memory-1
  dnsPolicy: ClusterFirstWithHostNet
  enableServiceLinks: false
  hostNetwork: true
  imagePullSecrets:
  - name: registry
  restartPolicy: Never
  shareProcessNamespace: true
  terminationGracePeriodSeconds: 6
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
  - emptyDir:
      medium: Memory
    name: memory-1
  - emptyDir: {}
    name: sandbox-2
status: {}
