# Values that the steps do not set. The servers' are structures, and the clients' are strings, as in Consul's chart.
global:
  name: named
  datacenter: west
  imagePullSecrets: [{name: registry}]
  secretFile: {secretName: own, secretKey: file}
  metrics: {enableAgentMetrics: true}
server:
  storage: 1Gi
  storageClass: fast
  resources: {limits: {memory: 1Gi}}
  affinity: {}
  topologySpreadConstraints: []
  nodeSelector: {pool: servers}
  tolerations: [{key: dedicated, operator: Exists}]
  priorityClassName: high
  annotations: {team: platform}
  extraLabels: {team: platform}
  serviceAccount: {annotations: {role: backups}}
  extraEnvironmentVars: {NUMBER: 1}
client:
  grants: {dns: false, services: [web]}
  resources: "limits: {memory: 1Gi}"
  nodeSelector: "pool: clients"
  tolerations: "- operator: Exists"
  annotations: "team: platform"
  serviceAccount: {annotations: "role: none"}
  extraConfig: '{"log_level": "debug"}'
ui: {enabled: false}
