metadata:
  annotations:
    MESOS_TASK_ID: prod_shop.instance-00000000-0000-0000-0000-000000000000._app.1
    cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    stadion.io/app: /prod/shop
    task.stadion.io/app: prod_shop.instance-00000000-0000-0000-0000-000000000000._app.1
  labels:
    MESOS_TASK_ID: prod_shop.instance-00000000-0000-0000-0000-000000000000._app.1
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
  - args:
    - --debug
    env:
    - name: HOST
      value: sample
    - name: LIBPROCESS_IP
      valueFrom:
        fieldRef:
          fieldPath: status.podIP
    - name: MARATHON_APP_DOCKER_IMAGE
      value: nginx:1
    - name: MARATHON_APP_ENFORCE_GROUP_ROLE
      value: "FALSE"
    - name: MARATHON_APP_ID
      value: /prod/shop
    - name: MARATHON_APP_LABELS
    - name: MARATHON_APP_RESOURCE_CPUS
      value: "1.0"
    - name: MARATHON_APP_RESOURCE_DISK
      value: "0.0"
    - name: MARATHON_APP_RESOURCE_GPUS
      value: "0"
    - name: MARATHON_APP_RESOURCE_MEM
      value: "128.0"
    - name: MARATHON_APP_VERSION
      value: "2023-11-14T22:13:20.000Z"
    - name: MESOS_ALLOCATION_ROLE
      value: web
    - name: MESOS_CONTAINER_IP
      valueFrom:
        fieldRef:
          fieldPath: status.podIP
    - name: MESOS_CONTAINER_NAME
      valueFrom:
        fieldRef:
          fieldPath: metadata.name
    - name: MESOS_DIRECTORY
      value: /mnt/mesos/sandbox
    - name: MESOS_EXECUTOR_ID
      value: prod_shop.instance-00000000-0000-0000-0000-000000000000._app.1
    - name: MESOS_FRAMEWORK_ID
      value: fw
    - name: MESOS_SANDBOX
      value: /mnt/mesos/sandbox
    - name: MESOS_SLAVE_ID
      value: sample
    - name: MESOS_TASK_ID
      value: prod_shop.instance-00000000-0000-0000-0000-000000000000._app.1
    - name: PORT
      value: "21000"
    - name: PORT0
      value: "21000"
    - name: PORTS
      value: "21000"
    - name: PORT_80
      value: "21000"
    - name: PORT_HTTP
      value: "21000"
    image: docker.io/library/nginx:1
    imagePullPolicy: IfNotPresent
    lifecycle:
      preStop:
        sleep:
          seconds: 3
    name: app
    ports:
    - containerPort: 80
      hostPort: 21000
      name: port0
      protocol: TCP
    - containerPort: 80
      name: http
      protocol: TCP
    resources:
      limits:
        memory: 160Mi
      requests:
        cpu: "1"
        memory: 128Mi
    securityContext:
      seccompProfile:
        type: RuntimeDefault
    terminationMessagePolicy: FallbackToLogsOnError
    volumeMounts:
    - mountPath: /mnt/mesos/sandbox
      name: sandbox-0
  enableServiceLinks: false
  imagePullSecrets:
  - name: registry
  restartPolicy: Never
  securityContext:
    sysctls:
    - name: net.ipv4.ip_unprivileged_port_start
      value: "0"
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
status: {}
