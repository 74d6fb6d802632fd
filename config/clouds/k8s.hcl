# One of three servers that find each other in Kubernetes. The same file on each of them:
#   quorate agent -config-file config/clouds/k8s.hcl
# Least permission: `list` on `pods`; for `source=endpointslice` on `endpointslices` of `discovery.k8s.io`; for `source=service_dns` and `source=ordinal` none.
# Credentials: `token`, `token_file`; else from `kubeconfig`, `KUBECONFIG`, `~/.kube/config`: token, client certificate, password or credential plugin; else the pod's service account.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=k8s namespace=own label_selector=\"role=prod-server\""]

# Learns the zone, acts on notices, and removes terminated machines. Set it on the clients too.
# Permission for this: `get` on `pods`, and before Kubernetes 1.35 on `nodes`, for all agents.
cloud {
  enabled = true
}
