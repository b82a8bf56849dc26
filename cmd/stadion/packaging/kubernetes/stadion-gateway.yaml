# Runs two gateways that resolve *.mesos and *.thisdcos.directory names for pods. They need no Kubernetes permissions.
#   kubectl apply -f stadion-gateway.yaml
#   kubectl -n stadion-gateway create secret generic flags --from-literal=MARATHON_MARATHON=http://a:8080,http://b:8080
# Then add this block to the Corefile of CoreDNS:
#   mesos:53 thisdcos.directory:53 {
#       errors
#       forward . 10.96.0.53
#   }
# "make image IMAGE=..." pushes Stadion's image to your registry and writes a copy of this file that names it.
apiVersion: v1
kind: Namespace
metadata:
  name: stadion-gateway
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: Service
metadata:
  name: gateway
  namespace: stadion-gateway
spec:
  clusterIP: 10.96.0.53 # CoreDNS forwards only to IP addresses; choose a free address in your cluster's Service range
  selector: {app: gateway}
  ports:
    - {name: dns, port: 53, targetPort: dns, protocol: UDP}
    - {name: dns-tcp, port: 53, targetPort: dns-tcp}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: gateway
  namespace: stadion-gateway
spec:
  replicas: 2
  selector: {matchLabels: {app: gateway}}
  template:
    metadata: {labels: {app: gateway}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 1
              podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: gateway}}}
      containers:
        - name: gateway
          image: stadion:latest
          imagePullPolicy: IfNotPresent
          args: [gateway, --in_cluster, "--dns=:5353", "--admin=:9090", --state_dir=/state]
          envFrom: [{secretRef: {name: flags}}] # the key MARATHON_<NAME> sets the flag --<name>
          ports:
            - {name: dns, containerPort: 5353, protocol: UDP}
            - {name: dns-tcp, containerPort: 5353}
            - {name: admin, containerPort: 9090}
          readinessProbe: {httpGet: {path: /_haproxy_health_check, port: admin}, periodSeconds: 2, timeoutSeconds: 5}
          lifecycle: {preStop: {sleep: {seconds: 5}}} # keeps serving until kube-proxy has removed the pod
          resources: {requests: {cpu: 100m, memory: 128Mi}}
          volumeMounts: [{name: state, mountPath: /state}]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
      volumes: [{name: state, emptyDir: {}}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gateway
  namespace: stadion-gateway
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: gateway}}
