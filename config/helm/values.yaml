# A value has its name from Consul's chart if it means the same. Where that chart takes YAML or JSON
# as a string, this one takes both the string and the structure.
#
# To take over an installation of kubernetes.yaml, name the release `quorate`, and give Helm 4
# --take-ownership --force-conflicts once.

global:
  # The prefix of all objects, called NAME below. By default it is the release's name, followed by
  # "-quorate" unless it contains that word.
  name: ""
  # No image is published. Build config/container/Containerfile, and push it.
  image: quorate:latest
  imagePullPolicy: IfNotPresent
  imagePullSecrets: []
  # By default dc1. It cannot change after the installation.
  datacenter: ""
  # The Secret that you create. The servers also read settings from its *.hcl and *.json files,
  # which override those given here.
  secretFile:
    # By default NAME-config.
    secretName: ""
    # With "", the chart leaves secure_join, ports.https and cloud.enabled to the Secret's settings.
    secretKey: cluster.secret
  # Runs the probes inside the pod, so that plain HTTP may be off or only on loopback. This costs CPU time.
  execProbes: false
  metrics:
    # Adds the annotations prometheus.io/* to the pods. Prometheus needs a token with agent:read.
    enableAgentMetrics: false

server:
  # 1, or 3 to 5. 0 stops the servers, and keeps their volumes.
  replicas: 3
  # Kubernetes does not let these two change after the installation.
  storage: 10Gi
  storageClass: ""
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  # By default each server needs a node of its own. {} lets them share one.
  affinity: null
  # By default the servers spread over the zones where they can.
  topologySpreadConstraints: null
  nodeSelector: null
  tolerations: []
  priorityClassName: ""
  annotations: null
  extraLabels: {}
  serviceAccount:
    # For example the cloud role that may write the backups.
    annotations: null
  # Any settings of the agent, such as {log_level: debug}, but not in HCL. Whoever may read pods can read these,
  # so put tokens and keys into the Secret.
  extraConfig: null
  extraEnvironmentVars: {}
  # For example AWS_SECRET_ACCESS_KEY: {secretName: store, secretKey: key}
  extraSecretEnvironmentVars: {}
  # The setting secure_join.rules: which clients may enrol.
  enrolmentRules: []
  # The block `backup` of the settings, such as {url: "s3://BUCKET/PREFIX", restore_at_bootstrap: true}
  backup: {}

client:
  # Runs a client on each node, which the pods of that node reach through the Service NAME-client.
  enabled: false
  # What `quorate secure-join show ca-digest FILE` prints.
  caDigest: ""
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

ui:
  # Serves the web page at /ui/ on the servers.
  enabled: true
