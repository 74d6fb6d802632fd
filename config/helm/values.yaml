# A value that has its name from Consul's chart means the same, except for `server.affinity: null`.
# Where that chart takes YAML or JSON as a string, this one takes both the string and the structure,
# but it refuses Helm templates in them.
#
# A null, or a key without a value, means the default or is refused. Only in `resources` does it
# remove what is stated here.
#
# To take over an installation of kubernetes.yaml with Helm 4, run these commands. The pods keep serving.
# If your Secret has no cluster.secret, set global.secretFile.secretKey to "".
#   kubectl delete statefulset quorate --cascade=orphan
#   helm install quorate config/helm -f values.yaml --take-ownership --force-conflicts

global:
  # The prefix of all objects, called NAME below. By default it is the release's name, followed by
  # "-quorate" unless it contains that word.
  name: ""
  # No image is published. Build config/container/Containerfile, and push it.
  image: quorate:latest
  imagePullPolicy: IfNotPresent
  imagePullSecrets: []
  # By default dc1. Servers cannot change it after the installation. With client.join, state that of those servers.
  datacenter: ""
  # The Secret that you create. The servers also read settings from its *.hcl and *.json files,
  # which override those given here.
  secretFile:
    # By default NAME-config.
    secretName: ""
    # With "", the chart leaves secure_join, ports.https and cloud.enabled to the Secret's settings.
    # The API is then open, unless those turn on ACLs.
    secretKey: cluster.secret
  # Runs the probes inside the pod, so that plain HTTP may be off or only on loopback. This costs CPU time.
  execProbes: false
  metrics:
    # Adds the annotations prometheus.io/* to the pods. Prometheus needs a token with agent:read.
    enableAgentMetrics: false

server:
  # With false, the release has only clients, which need client.join.
  enabled: true
  # Makes ACLs deny by default, whatever extraConfig and the Secret's settings say. It needs the secret file,
  # and a change restarts the servers. Without it those settings apply again, and may open the API.
  enforceACLs: false
  # 1, or 3 to 5. 0 stops the servers, and keeps their volumes.
  replicas: 3
  # The manual's page "Kubernetes" shows how to grow the volumes. Their class cannot change.
  storage: 10Gi
  storageClass: ""
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  # With null, each server needs a node of its own. {} or "" lets them share one, as null does in Consul's chart.
  affinity: null
  # By default the servers spread over the zones where they can. [] or "" turns that off.
  topologySpreadConstraints: null
  nodeSelector: null
  tolerations: []
  priorityClassName: ""
  annotations: null
  extraLabels: {}
  serviceAccount:
    # For example the cloud role that may write the backups.
    annotations: null
  # The headless Service NAME-servers, through which clients find the servers.
  service:
    annotations: null
  # Any settings of the agent, such as {log_level: debug}, but not in HCL. Whoever may read pods can read these,
  # so put tokens and keys into the Secret. The words HOST_IP, POD_IP and HOSTNAME are replaced in each pod,
  # unless they follow a $. A top-level setting that has one of them overrides the Secret.
  extraConfig: null
  extraEnvironmentVars: {}
  # For example AWS_SECRET_ACCESS_KEY: {secretName: store, secretKey: key}
  extraSecretEnvironmentVars: {}
  # The setting secure_join.rules: which clients may enrol.
  enrolmentRules: []
  # The block `backup` of the settings, such as {url: "s3://BUCKET/PREFIX", restore_at_bootstrap: true}
  # With restore_at_bootstrap, servers whose pods were all replaced at once need the store, and wait 20 s longer
  # before they serve. A replaced pod answers nothing, not even DNS, until there is a quorum.
  backup: {}

client:
  # Runs a client on each node, which the pods of that node reach through the Service NAME-client.
  enabled: false
  # What `quorate secure-join show ca-digest FILE` prints.
  caDigest: ""
  # The clients' retry_join, such as [servers.example.com]. By default they join this release's servers.
  # For another release's, write NAME-servers.NAMESPACE.svc; clients cannot use provider=k8s.
  # Other servers must reach the pods' addresses, and need the enrolment rule that Helm's notes print.
  join: null
  # What the clients may do, as in an enrolment rule.
  grants: {dns: true, services: [], policies: []}
  resources:
    requests: {cpu: 50m, memory: 64Mi}
  affinity: null
  nodeSelector: null
  tolerations: []
  priorityClassName: ""
  annotations: null
  extraLabels: {}
  serviceAccount:
    annotations: null
  extraConfig: null
  extraEnvironmentVars: {}
  extraSecretEnvironmentVars: {}

# The Service NAME, through which programs inside Kubernetes reach the servers.
service:
  # A fixed address, as CoreDNS needs it. It stays the same across reinstalls.
  clusterIP: null
  annotations: null

# The Service NAME-dns. It leads to the servers, or to the clients if the release has no servers.
dns:
  enabled: true
  # ClusterIP, NodePort or LoadBalancer. DNS asks for no token, so whoever reaches it can look up names.
  type: ClusterIP
  # The nodes' port for both UDP and TCP, such as 30053. The type NodePort needs it.
  nodePort: null
  clusterIP: null
  annotations: null
  # Further fields of the Service's spec, such as loadBalancerIP or loadBalancerSourceRanges.
  additionalSpec: null

ui:
  # Serves the web page at /ui/ on the servers. As in Consul's chart, false also removes the Service and the Ingress below.
  enabled: true
  # The Service NAME-ui is the way in from outside, to the web page and to the whole API. It needs
  # server.enforceACLs, and leads only to pods that run with that value.
  service:
    # By default the Service exists if one of its values is set, or the Ingress is enabled.
    enabled: null
    # ClusterIP (the default), NodePort or LoadBalancer.
    type: null
    # By default {http: 80, https: 443}. HTTPS needs the cluster's own CA, and the server name server.DATACENTER.consul.
    port: {}
    # Such as {http: 30080, https: 30443}. By default Kubernetes chooses them.
    nodePort: {}
    annotations: null
    additionalSpec: null
  # An Ingress for the HTTP port of that Service.
  ingress:
    enabled: false
    ingressClassName: ""
    pathType: Prefix
    # Such as [{host: quorate.example.com}]. An entry's `paths` are ["/"] by default; the page needs /ui and /v1.
    hosts: []
    # Such as [{hosts: [quorate.example.com], secretName: quorate-tls}]. The Ingress needs this or the next value.
    tls: []
    # Accepts an Ingress without `tls`. Tokens then travel in plain text, unless something else adds TLS,
    # such as a load balancer that an annotation gives a certificate.
    allowPlainHTTP: false
    annotations: null
