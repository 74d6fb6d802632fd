# Three servers on three nodes. Set the image to where you pushed it, then:
#   kubectl apply -n NAMESPACE -f config/container/kubernetes.yaml
# The files of the Secret `quorate-config`, if it exists, are the agents' further configuration.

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
      # In a StatefulSet, provider=auto uses only DNS, and needs no permission.
      automountServiceAccountToken: false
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
          # A server that replays a long log opens its port late.
          startupProbe:
            httpGet: {path: /v1/status/live, port: 8500}
            periodSeconds: 2
            failureThreshold: 300
          # This one passes without a quorum, because a restart would not bring it back.
          livenessProbe:
            httpGet: {path: /v1/status/live, port: 8500}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /v1/status/ready, port: 8500}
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
          secret: {secretName: quorate-config, optional: true}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
