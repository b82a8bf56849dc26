# /shop/web
# not exported: role: use a namespace with a ResourceQuota
# not exported: host networking: each pod has its own IP address, and localhost is not the node
# not exported: the Secret registry: it must exist in the namespace marathon
# not exported: STADION_AUTOSCALE: the target query:requests, which needs a metrics adapter
# not exported: route 10.0.0.1: an Ingress does not allow this host or path
# not exported: route shop.example/a//b: an Ingress does not allow this host or path
# not exported: route shop.example: its port is not a TCP port of the container
# not exported: a label kind: Injected
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: shop-web-q3rry4j7k6b2r7j7
  name: shop-web-q3rry4j7k6b2r7j7
spec:
  selector:
    matchLabels:
      app.kubernetes.io/instance: shop-web-q3rry4j7k6b2r7j7
  strategy:
    rollingUpdate:
      maxSurge: 20%
      maxUnavailable: 50%
    type: RollingUpdate
  template:
    metadata:
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
        team: shop
      labels:
        app.kubernetes.io/instance: shop-web-q3rry4j7k6b2r7j7
        app.kubernetes.io/name: shop-web-q3rry4j7k6b2r7j7
        app.kubernetes.io/part-of: shop
        team: shop
    spec:
      automountServiceAccountToken: false
      containers:
      - command:
        - /bin/sh
        - -c
        - trap 'trap "" TERM INT QUIT; stadion_stopping=1; kill -s TERM 0' TERM INT QUIT; exec 3<&0; (trap - INT QUIT; exec /bin/sh -c "$$1" <&3 3<&-) & wait $$! 2>/dev/null; set -- $$?; [ -z "$$stadion_stopping" ] || { wait $$! 2>/dev/null; set -- $$?; }; exit $$1
        - sh
        - exec server $$PORT0
        env:
        - name: HOST
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: LIBPROCESS_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: MARATHON_APP_ID
          value: /shop/web
        - name: MARATHON_APP_LABELS
          value: STADION_AUTOSCALE TEAM
        - name: MARATHON_APP_LABEL_STADION_AUTOSCALE
          value: 2-20 cpu=70% query:requests=100
        - name: MARATHON_APP_LABEL_TEAM
          value: shop
        - name: MARATHON_APP_RESOURCE_CPUS
          value: "1.0"
        - name: MARATHON_APP_RESOURCE_DISK
          value: "0.0"
        - name: MARATHON_APP_RESOURCE_GPUS
          value: "0"
        - name: MARATHON_APP_RESOURCE_MEM
          value: "128.0"
        - name: MESOS_CONTAINER_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: MESOS_DIRECTORY
          value: /mnt/mesos/sandbox
        - name: MESOS_EXECUTOR_ID
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: MESOS_SANDBOX
          value: /mnt/mesos/sandbox
        - name: MESOS_SLAVE_ID
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: MESOS_TASK_ID
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: PORT
          value: "21000"
        - name: PORT0
          value: "21000"
        - name: PORTS
          value: "21000"
        - name: PORT_10000
          value: "21000"
        - name: PORT_HTTP
          value: "21000"
        image: docker.io/library/debian:12
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            sleep:
              seconds: 3
        livenessProbe:
          failureThreshold: 4
          httpGet:
            httpHeaders:
            - name: Host
              value: localhost:21000
            path: /health
            port: 21000
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        name: app
        ports:
        - containerPort: 21000
          name: http
          protocol: TCP
        readinessProbe:
          failureThreshold: 1
          httpGet:
            httpHeaders:
            - name: Host
              value: localhost:21000
            path: /health
            port: 21000
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          limits:
            memory: 160Mi
          requests:
            cpu: "1"
            memory: 128Mi
        startupProbe:
          failureThreshold: 10
          httpGet:
            httpHeaders:
            - name: Host
              value: localhost:21000
            path: /health
            port: 21000
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /mnt/mesos/sandbox
          name: sandbox-0
        - mountPath: /dev/shm
          name: memory-1
        workingDir: /mnt/mesos/sandbox
      enableServiceLinks: false
      imagePullSecrets:
      - name: registry
      restartPolicy: Always
      shareProcessNamespace: true
      terminationGracePeriodSeconds: 6
      volumes:
      - emptyDir: {}
        name: sandbox-0
      - emptyDir:
          medium: Memory
        name: memory-1
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: shop-web-q3rry4j7k6b2r7j7
  name: web-shop
spec:
  ports:
  - name: http
    port: 10000
    protocol: TCP
    targetPort: http
  - name: ingress-9000
    port: 9000
    protocol: TCP
    targetPort: 9000
  selector:
    app.kubernetes.io/instance: shop-web-q3rry4j7k6b2r7j7
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  labels:
    app.kubernetes.io/name: shop-web-q3rry4j7k6b2r7j7
  name: shop-web-q3rry4j7k6b2r7j7.internal
spec:
  ingressClassName: internal
  rules:
  - host: shop.example
    http:
      paths:
      - backend:
          service:
            name: web-shop
            port:
              number: 10000
        path: /
        pathType: Prefix
      - backend:
          service:
            name: web-shop
            port:
              number: 9000
        path: /admin
        pathType: Exact
  tls:
  - hosts:
    - shop.example
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  labels:
    app.kubernetes.io/name: shop-web-q3rry4j7k6b2r7j7
  name: shop-web-q3rry4j7k6b2r7j7.nginx
spec:
  ingressClassName: nginx
  rules:
  - host: shop.example
    http:
      paths:
      - backend:
          service:
            name: web-shop
            port:
              number: 10000
        path: /
        pathType: Prefix
  tls:
  - hosts:
    - shop.example
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: shop-web-q3rry4j7k6b2r7j7
  name: shop-web-q3rry4j7k6b2r7j7.budget
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/instance: shop-web-q3rry4j7k6b2r7j7
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  labels:
    app.kubernetes.io/name: shop-web-q3rry4j7k6b2r7j7
  name: shop-web-q3rry4j7k6b2r7j7
spec:
  maxReplicas: 20
  metrics:
  - resource:
      name: cpu
      target:
        averageUtilization: 70
        type: Utilization
    type: Resource
  minReplicas: 2
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: shop-web-q3rry4j7k6b2r7j7
---
# /shop-web
# not exported: container.portMappings.hostPort: the port is not opened on the node; use the Service
# not exported: dependencies: make the app wait for them at startup
# not exported: role: use a namespace with a ResourceQuota
# not exported: constraint rack LIKE r[1-3]
# not exported: constraint @engine IS mesos
# not exported: the Secret registry: it must exist in the namespace marathon
# not exported: nested subdomains of the route *.shop.example: a wildcard in an Ingress matches one level
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: shop-web-gvmu737xnjbftivx
  name: shop-web-gvmu737xnjbftivx
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/instance: shop-web-gvmu737xnjbftivx
  strategy:
    type: Recreate
  template:
    metadata:
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
      labels:
        app.kubernetes.io/instance: shop-web-gvmu737xnjbftivx
        app.kubernetes.io/name: shop-web-gvmu737xnjbftivx
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: rack
                operator: In
                values:
                - r1
                - r2
              - key: disk
                operator: NotIn
                values:
                - slow
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/instance: shop-web-gvmu737xnjbftivx
            matchLabelKeys:
            - pod-template-hash
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - args:
        - serve
        env:
        - name: HOST
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: LIBPROCESS_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: MARATHON_APP_DOCKER_IMAGE
          value: shop/web:1
        - name: MARATHON_APP_ID
          value: /shop-web
        - name: MARATHON_APP_LABELS
        - name: MARATHON_APP_RESOURCE_CPUS
          value: "1.0"
        - name: MARATHON_APP_RESOURCE_DISK
          value: "0.0"
        - name: MARATHON_APP_RESOURCE_GPUS
          value: "0"
        - name: MARATHON_APP_RESOURCE_MEM
          value: "128.0"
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
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: MESOS_SANDBOX
          value: /mnt/mesos/sandbox
        - name: MESOS_SLAVE_ID
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: MESOS_TASK_ID
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: PORT
          value: "80"
        - name: PORT0
          value: "80"
        - name: PORTS
          value: "80"
        - name: PORT_80
          value: "80"
        image: docker.io/shop/web:1
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            sleep:
              seconds: 3
        name: app
        ports:
        - containerPort: 80
          name: port0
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
      restartPolicy: Always
      securityContext:
        sysctls:
        - name: net.ipv4.ip_unprivileged_port_start
          value: "0"
      terminationGracePeriodSeconds: 6
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/instance: shop-web-gvmu737xnjbftivx
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: DoNotSchedule
      volumes:
      - emptyDir: {}
        name: sandbox-0
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: shop-web-gvmu737xnjbftivx
  name: shop-web
spec:
  ports:
  - name: port0
    port: 8080
    protocol: TCP
    targetPort: port0
  - name: tcp-31080
    port: 31080
    protocol: TCP
    targetPort: port0
  - name: tcp-80
    port: 80
    protocol: TCP
    targetPort: port0
  selector:
    app.kubernetes.io/instance: shop-web-gvmu737xnjbftivx
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  labels:
    app.kubernetes.io/name: shop-web-gvmu737xnjbftivx
  name: shop-web-gvmu737xnjbftivx
spec:
  rules:
  - host: '*.shop.example'
    http:
      paths:
      - backend:
          service:
            name: shop-web
            port:
              number: 8080
        path: /
        pathType: Prefix
---
# /shop/db
# not exported: role: use a namespace with a ResourceQuota
# not exported: host networking: each pod has its own IP address, and localhost is not the node
# not exported: the Secret registry: it must exist in the namespace marathon
# not exported: the data of the volume data: copy it into the new claims, starting with claim-1-shop-db-0
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: shop-db
  name: shop-db
spec:
  podManagementPolicy: Parallel
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/instance: shop-db
  serviceName: db-shop
  template:
    metadata:
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
      labels:
        app.kubernetes.io/instance: shop-db
        app.kubernetes.io/name: shop-db
        app.kubernetes.io/part-of: shop
    spec:
      automountServiceAccountToken: false
      containers:
      - command:
        - /bin/sh
        - -c
        - trap 'trap "" TERM INT QUIT; stadion_stopping=1; kill -s TERM 0' TERM INT QUIT; exec 3<&0; (trap - INT QUIT; exec /bin/sh -c "$$1" <&3 3<&-) & wait $$! 2>/dev/null; set -- $$?; [ -z "$$stadion_stopping" ] || { wait $$! 2>/dev/null; set -- $$?; }; exit $$1
        - sh
        - run
        env:
        - name: HOST
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: LIBPROCESS_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: MARATHON_APP_ID
          value: /shop/db
        - name: MARATHON_APP_LABELS
        - name: MARATHON_APP_RESOURCE_CPUS
          value: "1.0"
        - name: MARATHON_APP_RESOURCE_DISK
          value: "0.0"
        - name: MARATHON_APP_RESOURCE_GPUS
          value: "0"
        - name: MARATHON_APP_RESOURCE_MEM
          value: "128.0"
        - name: MESOS_CONTAINER_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: MESOS_DIRECTORY
          value: /mnt/mesos/sandbox
        - name: MESOS_EXECUTOR_ID
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: MESOS_SANDBOX
          value: /mnt/mesos/sandbox
        - name: MESOS_SLAVE_ID
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: MESOS_TASK_ID
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        image: docker.io/library/debian:12
        imagePullPolicy: IfNotPresent
        name: app
        resources:
          limits:
            memory: 160Mi
          requests:
            cpu: "1"
            memory: 128Mi
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /mnt/mesos/sandbox
          name: sandbox-0
        - mountPath: /mnt/mesos/sandbox/data
          name: claim-1
          subPath: data
        - mountPath: /dev/shm
          name: memory-2
        workingDir: /mnt/mesos/sandbox
      enableServiceLinks: false
      imagePullSecrets:
      - name: registry
      restartPolicy: Always
      shareProcessNamespace: true
      terminationGracePeriodSeconds: 3
      volumes:
      - emptyDir: {}
        name: sandbox-0
      - emptyDir:
          medium: Memory
        name: memory-2
  updateStrategy: {}
  volumeClaimTemplates:
  - metadata:
      name: claim-1
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 100Mi
    status: {}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: shop-db
  name: shop-db.budget
spec:
  maxUnavailable: 2
  selector:
    matchLabels:
      app.kubernetes.io/instance: shop-db
  unhealthyPodEvictionPolicy: AlwaysAllow
---
# /shop/old
# NO MANIFEST: this definition cannot run on Kubernetes
# not exported: executor: custom executors require Mesos; remove the field or run the app on Mesos
# /shop/pod
# not exported: networks.name: all pods join the cluster's network
# not exported: role: use a namespace with a ResourceQuota
# not exported: the Secret registry: it must exist in the namespace marathon
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: shop-pod
  name: shop-pod
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/instance: shop-pod
  strategy:
    type: Recreate
  template:
    metadata:
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
      labels:
        app.kubernetes.io/instance: shop-pod
        app.kubernetes.io/name: shop-pod
        app.kubernetes.io/part-of: shop
    spec:
      automountServiceAccountToken: false
      containers:
      - env:
        - name: ENDPOINT_API
          value: "90"
        - name: EP_CONTAINER_API
          value: "90"
        - name: EP_HOST_API
          value: "90"
        - name: HOST
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: LIBPROCESS_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: MARATHON_APP_ID
          value: /shop/pod
        - name: MARATHON_APP_LABELS
        - name: MARATHON_CONTAINER_ID
          value: main
        - name: MARATHON_CONTAINER_RESOURCE_CPUS
          value: "0.5"
        - name: MARATHON_CONTAINER_RESOURCE_DISK
          value: "0.0"
        - name: MARATHON_CONTAINER_RESOURCE_GPUS
          value: "0"
        - name: MARATHON_CONTAINER_RESOURCE_MEM
          value: "64.0"
        - name: MESOS_CONTAINER_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: MESOS_DIRECTORY
          value: /mnt/mesos/sandbox
        - name: MESOS_EXECUTOR_ID
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: MESOS_SANDBOX
          value: /mnt/mesos/sandbox
        - name: MESOS_SLAVE_ID
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: MESOS_TASK_ID
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        image: docker.io/shop/main:2
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            sleep:
              seconds: 3
        name: main
        ports:
        - containerPort: 90
          name: api
          protocol: TCP
        resources:
          limits:
            memory: 96Mi
          requests:
            cpu: 500m
            memory: 64Mi
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /mnt/mesos/sandbox
          name: sandbox-0
        - mountPath: /dev/shm
          name: memory-1
      enableServiceLinks: false
      imagePullSecrets:
      - name: registry
      restartPolicy: Always
      shareProcessNamespace: true
      terminationGracePeriodSeconds: 6
      volumes:
      - emptyDir: {}
        name: sandbox-0
      - emptyDir:
          medium: Memory
        name: memory-1
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: shop-pod
  name: pod-shop
spec:
  ports:
  - name: tcp-90
    port: 90
    protocol: TCP
    targetPort: api
  selector:
    app.kubernetes.io/instance: shop-pod
---
apiVersion: v1
data:
  Corefile: |
    mesos:53 thisdcos.directory:53 {
        errors
        template IN ANY {
            match ^(shop-web)[.]marathon[.]((slave[.])?mesos|[a-z]+ip[.]dcos[.]thisdcos[.]directory)[.]$
            match ^shop[.]marathon[.]l4lb[.]thisdcos[.]directory[.]$
            answer "{{ .Name }} 5 IN CNAME shop-web.marathon.svc.cluster.local."
            fallthrough
        }
        template IN SRV {
            match ^_(shop-web)[.]_tcp[.]marathon[.]mesos[.]$
            answer "{{ .Name }} 5 IN SRV 0 1 8080 shop-web.marathon.svc.cluster.local."
            fallthrough
        }
        template IN ANY {
            match ^(pod-shop|pod[.]shop)[.]marathon[.]((slave[.])?mesos|[a-z]+ip[.]dcos[.]thisdcos[.]directory)[.]$
            answer "{{ .Name }} 5 IN CNAME pod-shop.marathon.svc.cluster.local."
            fallthrough
        }
        template IN SRV {
            match ^_(pod-shop|pod[.]shop)[.]_tcp[.]marathon[.]mesos[.]$
            match ^_api[.]_(pod-shop|pod[.]shop)[.]_tcp[.]marathon[.]mesos[.]$
            answer "{{ .Name }} 5 IN SRV 0 1 90 pod-shop.marathon.svc.cluster.local."
            fallthrough
        }
        template IN ANY {
            match ^(web-shop|web[.]shop)[.]marathon[.]((slave[.])?mesos|[a-z]+ip[.]dcos[.]thisdcos[.]directory)[.]$
            answer "{{ .Name }} 5 IN CNAME web-shop.marathon.svc.cluster.local."
            fallthrough
        }
        template IN SRV {
            match ^_(web-shop|web[.]shop)[.]_tcp[.]marathon[.]mesos[.]$
            match ^_http[.]_(web-shop|web[.]shop)[.]_tcp[.]marathon[.]mesos[.]$
            answer "{{ .Name }} 5 IN SRV 0 1 10000 web-shop.marathon.svc.cluster.local."
            fallthrough
        }
        template ANY ANY {
            rcode NXDOMAIN
        }
    }
kind: ConfigMap
metadata:
  name: mesos-dns-rules
---
