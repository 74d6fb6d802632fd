# Three servers on three nodes. Set the image to where you pushed it, and create the Secret
# `quorate-config` as src/docs/containers.md shows: no pod starts without it. Then:
#   sed '/# your namespace$/s/default/NAMESPACE/' config/container/kubernetes.yaml | kubectl apply -n NAMESPACE -f -

apiVersion: v1
kind: ServiceAccount
metadata:
  name: quorate-server
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quorate-server
rules:
  # For provider=k8s.
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quorate-server
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: quorate-server}
subjects:
  - {kind: ServiceAccount, name: quorate-server}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-server
rules:
  # For cloud.enabled: the own zone, and whether the pod of an agent in any namespace is gone.
  - {apiGroups: [""], resources: [pods, nodes], verbs: [get]}
  # For clients that enrol with their service account.
  - {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
---
# `kubectl -n` does not apply to this binding.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quorate-server-default # your namespace
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quorate-server}
subjects:
  - kind: ServiceAccount
    name: quorate-server
    namespace: default # your namespace
---
# The servers find each other through this Service, so it lists pods that are not ready yet.
apiVersion: v1
kind: Service
metadata:
  name: quorate-servers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: quorate}
  ports:
    - {name: server, port: 8300}
    - {name: gossip, port: 8301}
    - {name: gossip-udp, port: 8301, protocol: UDP}
---
# For applications.
apiVersion: v1
kind: Service
metadata:
  name: quorate
spec:
  selector: {app.kubernetes.io/name: quorate}
  ports:
    - {name: http, port: 8500}
    - {name: https, port: 8501}
    - {name: dns, port: 53, targetPort: 8600}
    - {name: dns-udp, port: 53, targetPort: 8600, protocol: UDP}
---
# For resolvers. Without a quorum no pod is ready, but each still answers DNS from its own data.
apiVersion: v1
kind: Service
metadata:
  name: quorate-dns
spec:
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: quorate}
  ports:
    - {name: dns, port: 53, targetPort: 8600}
    - {name: dns-udp, port: 53, targetPort: 8600, protocol: UDP}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: quorate}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
spec:
  serviceName: quorate-servers
  # For a single server, set this and -bootstrap-expect to 1.
  replicas: 3
  # No server is ready before the others have started.
  podManagementPolicy: Parallel
  # A server that joins anew becomes a voter after 10 s. An update must wait for that.
  minReadySeconds: 15
  selector:
    matchLabels: {app.kubernetes.io/name: quorate}
  template:
    metadata:
      labels: {app.kubernetes.io/name: quorate}
    spec:
      serviceAccountName: quorate-server
      # Only the features that the roles name need the token. Here, provider=auto uses only DNS.
      automountServiceAccountToken: true
      # Otherwise the Services would appear as variables that begin with QUORATE_.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 100
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: quorate}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          # DoNotSchedule enforces the spread, but starts no pod on a node without a zone.
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: quorate}
      containers:
        - name: quorate
          image: quorate:latest
          imagePullPolicy: IfNotPresent
          args:
            - agent
            - -server
            - -bootstrap-expect=3
            - -retry-join=provider=auto
            - -bind=$(POD_IP)
            - -client=0.0.0.0
          env:
            - name: POD_IP
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
          # The probes run inside the pod, so plain HTTP may be off or only on loopback.
          # A server that replays a long log opens its port late.
          startupProbe:
            exec: {command: [sh, -c, "curl -fs http://127.0.0.1:8500$0 || curl -fsk https://127.0.0.1:8501$0", /v1/status/live]}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          # This one passes without a quorum, because a restart would not bring it back.
          livenessProbe:
            exec: {command: [sh, -c, "curl -fs http://127.0.0.1:8500$0 || curl -fsk https://127.0.0.1:8501$0", /v1/status/live]}
            timeoutSeconds: 5
          readinessProbe:
            exec: {command: [sh, -c, "curl -fs http://127.0.0.1:8500$0 || curl -fsk https://127.0.0.1:8501$0", /v1/status/ready]}
            periodSeconds: 3
            timeoutSeconds: 2
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /consul/data}
            - {name: config, mountPath: /consul/config, readOnly: true}
      volumes:
        - name: config
          # Readable by the group of fsGroup only (octal 440).
          secret: {secretName: quorate-config, defaultMode: 288}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
