metadata:
  annotations:
    cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    stadion.io/app: /prod/shop
    task.stadion.io/app: prod_shop.instance-00000000-0000-0000-0000-000000000000._app.1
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
    - /bin/sh
    - -c
    - trap 'trap "" TERM INT QUIT; stadion_stopping=1; kill -s TERM 0' TERM INT QUIT;
      exec 3<&0; (trap - INT QUIT; exec /bin/sh -c "$$1" <&3 3<&-) & wait $$! 2>/dev/null;
      set -- $$?; [ -z "$$stadion_stopping" ] || { wait $$! 2>/dev/null; set -- $$?;
      }; exit $$1
    - sh
    - server
    env:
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
    - name: PASSWORD
      valueFrom:
        secretKeyRef:
          key: password
          name: database
    - name: USER
      value: shop
    image: docker.io/library/debian:12
    imagePullPolicy: IfNotPresent
    name: app
    resources:
      limits:
        memory: 160Mi
      requests:
        cpu: "1"
        memory: 128Mi
    volumeMounts:
    - mountPath: /mnt/mesos/sandbox
      name: sandbox-0
    - mountPath: /etc/ssl
      name: host-1
      readOnly: true
    - mountPath: /music
      name: claim-2
    - mountPath: /mnt/mesos/sandbox/films
      name: claim-3
      readOnly: true
    - mountPath: /var/log/shop
      name: sandbox-0
      subPath: log
    - mountPath: /dev/shm
      name: memory-4
    - mountPath: /mnt/mesos/sandbox/tls/key.pem
      name: secret-5
      readOnly: true
      subPath: key.pem
    workingDir: /mnt/mesos/sandbox
  dnsPolicy: ClusterFirstWithHostNet
  enableServiceLinks: false
  hostNetwork: true
  imagePullSecrets:
  - name: registry
  restartPolicy: Never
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
  - hostPath:
      path: /etc/ssl
    name: host-1
  - name: claim-2
    persistentVolumeClaim:
      claimName: music
  - name: claim-3
    persistentVolumeClaim:
      claimName: films
  - emptyDir:
      medium: Memory
    name: memory-4
  - name: secret-5
    secret:
      secretName: tls
status: {}
