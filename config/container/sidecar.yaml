# A program with a client beside it, which registers the service `web`. Set the images, the CA's
# digest and the servers' namespace, and give the servers the rule in docs/kubernetes.md.

apiVersion: v1
kind: ServiceAccount
metadata:
  name: web
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      serviceAccountName: web
      # Otherwise Quorate's Services would appear as variables that begin with QUORATE_.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: quorate
          image: registry.example/quorate:0.8.0
          # This makes it a sidecar, which is ready before the program starts and stops after it.
          restartPolicy: Always
          args:
            - agent
            - -retry-join=quorate-servers.default.svc
            - -ca-digest=CA_DIGEST
            - -hcl=advertise_reconnect_timeout = "5m"
            - -hcl=services { name = "web", port = 8080 }
          startupProbe:
            exec: {command: [curl, -fs, "http://127.0.0.1:8500/v1/status/ready"]}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: quorate-data, mountPath: /consul/data}
            - {name: quorate-token, mountPath: /var/run/secrets/quorate}
      containers:
        # Put your program here.
        - name: web
          image: registry.example/quorate:0.8.0
          args: [sleep, infinity]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumes:
        - {name: quorate-data, emptyDir: {}}
        - name: quorate-token
          projected:
            sources:
              - serviceAccountToken: {path: token, audience: quorate-prod, expirationSeconds: 600}
