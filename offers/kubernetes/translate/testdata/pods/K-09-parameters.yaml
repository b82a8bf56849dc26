metadata:
  annotations:
    MESOS_TASK_ID: prod_shop.instance-00000000-0000-0000-0000-000000000000._app.1
    cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    stadion.io/app: /prod/shop
    stadion.io/ignored: container.docker.parameters.log-driver, container.docker.parameters.log-opt
    task.stadion.io/app: prod_shop.instance-00000000-0000-0000-0000-000000000000._app.1
    team: shop
  labels:
    MESOS_TASK_ID: prod_shop.instance-00000000-0000-0000-0000-000000000000._app.1
    app.kubernetes.io/managed-by: stadion
    app.kubernetes.io/name: prod-shop
    app.kubernetes.io/part-of: prod
    stadion.io/app: zhtgo72dmvo7elgf
    stadion.io/framework: fw
    team: shop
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
    - /bin/sh
    - -c
    - server
    env:
    - name: HOST
      value: sample
    - name: LIBPROCESS_IP
      valueFrom:
        fieldRef:
          fieldPath: status.podIP
    - name: MARATHON_APP_DOCKER_IMAGE
      value: shop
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
    - name: PRICE
      value: 5$$
    image: docker.io/library/shop
    imagePullPolicy: IfNotPresent
    name: app
    resources:
      limits:
        memory: 160Mi
      requests:
        cpu: "1"
        memory: 128Mi
    securityContext:
      appArmorProfile:
        localhostProfile: shop
        type: Localhost
      capabilities:
        add:
        - NET_ADMIN
        - SYS_TIME
        drop:
        - ALL
      privileged: true
      readOnlyRootFilesystem: true
      runAsGroup: 0
      runAsUser: 1000
      seccompProfile:
        type: Unconfined
    stdin: true
    terminationMessagePolicy: FallbackToLogsOnError
    tty: true
    volumeMounts:
    - mountPath: /mnt/mesos/sandbox
      name: sandbox-0
    - mountPath: /run
      name: memory-1
    - mountPath: /etc/ssl
      name: host-2
      readOnly: true
    - mountPath: /data
      name: claim-3
    - mountPath: /cache
      name: scratch-4
    - mountPath: /dev/shm
      name: memory-5
    workingDir: /srv
  dnsConfig:
    nameservers:
    - 10.0.0.2
    searches:
    - example.org
  dnsPolicy: None
  enableServiceLinks: false
  hostAliases:
  - hostnames:
    - db
    - log
    ip: 10.0.0.1
  hostname: web
  imagePullSecrets:
  - name: registry
  restartPolicy: Never
  securityContext:
    supplementalGroups:
    - 44
    sysctls:
    - name: net.core.somaxconn
      value: "1024"
  shareProcessNamespace: true
  terminationGracePeriodSeconds: 3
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
      sizeLimit: 10Mi
    name: memory-1
  - hostPath:
      path: /etc/ssl
    name: host-2
  - name: claim-3
    persistentVolumeClaim:
      claimName: data
  - emptyDir: {}
    name: scratch-4
  - emptyDir:
      medium: Memory
      sizeLimit: 256Mi
    name: memory-5
status: {}
