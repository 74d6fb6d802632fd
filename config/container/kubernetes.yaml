# Three servers on three nodes. Set the image to where you pushed it, and create the Secret
# `quorate-config` as docs/kubernetes.md shows under "Without Helm": no pod starts without it. Then:
#   sed '/# your namespace$/s/default/NAMESPACE/' config/container/kubernetes.yaml | kubectl apply -n NAMESPACE -f -
#
# Generated from config/helm by config/container/generate-manifest.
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
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quorate-server
---
# Each installation has its own, so that removing one takes nothing from another.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-server.default # your namespace
rules:
  # For cloud.enabled: the own zone, and whether the pod of an agent in any namespace is gone.
  - {apiGroups: [""], resources: [pods, nodes], verbs: [get]}
  # For clients that enrol with their service account.
  - {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quorate-server.default # your namespace
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quorate-server.default # your namespace
subjects:
  - kind: ServiceAccount
    name: quorate-server
    namespace: "default" # your namespace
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
# Clients find the servers through this Service, even while none is ready.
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
  selector:
    matchLabels: {app.kubernetes.io/name: quorate}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quorate
      annotations:
        # Unlike a ConfigMap, these settings belong to the pod. So a change replaces one pod at a time,
        # and a mistake reaches only the first.
        quorate/settings: |
          {
            "auto_reload_config": true,
            "ui_config": {
              "enabled": true
            }
          }
        quorate/extra-settings: |
          {}
    spec:
      serviceAccountName: quorate-server
      automountServiceAccountToken: true
      # Otherwise the Services would appear as variables that begin with QUORATE_.
      enableServiceLinks: false
      # The hook's 5 s, and the 45 s that an agent may need to stop.
      terminationGracePeriodSeconds: 50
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
          args:
            - agent
            - -server
            # It stays at 3 for five servers. Otherwise shrinking would restart one while two others stop.
            - -bootstrap-expect=3
            # The API lists a pod before DNS does.
            - -retry-join=provider=k8s namespace=$(POD_NAMESPACE) include_not_ready=true label_selector="app.kubernetes.io/name=quorate"
            - -bind=$(POD_IP)
            - -client=0.0.0.0
          image: quorate:latest
          imagePullPolicy: IfNotPresent
          env:
            - name: POD_IP
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
          ports:
            - {name: http, containerPort: 8500}
            - {name: https, containerPort: 8501}
          # The agent goes on serving until every node has taken the pod out of the Services.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          # A server that replays a long log opens its port late.
          startupProbe:
            exec: {command: [sh, -c, "curl -fs http://127.0.0.1:8500$0 || curl -fsk https://127.0.0.1:8501$0", /v1/status/live]}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          # This one passes without a quorum, because a restart would not bring it back.
          livenessProbe:
            exec: {command: [sh, -c, "curl -fs http://127.0.0.1:8500$0 || curl -fsk https://127.0.0.1:8501$0", /v1/status/live]}
            timeoutSeconds: 5
          readinessProbe:
            exec: {command: [sh, -c, "curl -fs http://127.0.0.1:8500$0 || curl -fsk https://127.0.0.1:8501$0", /v1/status/ready]}
            periodSeconds: 3
            timeoutSeconds: 5
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests:
              cpu: 100m
              memory: 128Mi
          volumeMounts:
            - {name: data, mountPath: /consul/data}
            - {name: settings, mountPath: /consul/config, readOnly: true}
      volumes:
        - name: settings
          projected:
            # Readable by the group of fsGroup only (octal 440).
            defaultMode: 288
            sources:
              # The agent reads its files in the order of their names, and the last one wins.
              - downwardAPI:
                  items:
                    - {path: 0-chart.json, fieldRef: {fieldPath: "metadata.annotations['quorate/settings']"}}
                    - {path: 0-extra.json, fieldRef: {fieldPath: "metadata.annotations['quorate/extra-settings']"}}
              - secret: {name: quorate-config}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
