# A program with a client beside it, which registers the service `web`. Set the images, your program's
# port, the CA's digest, and the servers' namespace and -datacenter. Give the servers the rule in docs/kubernetes.md.
# Services have no namespaces: copies in staging and production both join web.service.consul, unless you rename one.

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
  # An old pod stays until the check has put the new one into DNS.
  minReadySeconds: 5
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
          image: registry.example/quorate:0.10.0
          # This makes it a sidecar, which is ready before the program starts and stops after it.
          restartPolicy: Always
          args:
            - agent
            - -retry-join=quorate-servers.default.svc
            - -datacenter=dc1
            - -ca-digest=CA_DIGEST
            # A pod's name is unique only within its namespace.
            - -node=$(POD_NAME).$(POD_NAMESPACE)
            - -bind=$(POD_IP)
            - -hcl=advertise_reconnect_timeout = "5m"
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            # The image writes this to /consul/config/local.json. The check keeps the pod out of DNS while the program is down.
            - name: CONSUL_LOCAL_CONFIG
              value: '{"service": {"name": "web", "port": 8080, "check": {"tcp": "127.0.0.1:8080", "interval": "1s"}}}'
          # Removes the service as soon as the pod begins to stop. The agent itself runs until the program has ended.
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - echo {} >/consul/config/local.json && quorate reload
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
          image: registry.example/web:1
          # A version that does not start stops the rollout.
          readinessProbe:
            tcpSocket: {port: 8080}
            periodSeconds: 2
          # The program goes on serving until the service has left DNS.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumes:
        - {name: quorate-data, emptyDir: {}}
        - name: quorate-token
          projected:
            sources:
              - serviceAccountToken: {path: token, audience: quorate-prod, expirationSeconds: 600}
