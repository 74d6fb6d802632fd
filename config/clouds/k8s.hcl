# One of three servers that find each other in Kubernetes.
# Mount this file into /consul/config of each server's container, and the secret file at the path below.
# The guide is docs/bootstrap-by-tag.md.
# Least permission: `list` on `pods`; for `source=endpointslice` on `endpointslices` of `discovery.k8s.io`; for `source=service_dns` and `source=ordinal` none.
# Credentials: `token`, `token_file`; else from `kubeconfig`, `KUBECONFIG`, `~/.kube/config`: token, client certificate, password or credential plugin; else the pod's service account.

data_dir         = "/opt/consul"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=k8s namespace=own include_not_ready=true label_selector=\"role=prod-server\""]

secure_join {
  # Turns on mutual TLS, gossip encryption and ACLs. Create the file once for the cluster with
  # `quorate secure-join init cluster.secret`.
  secret_file = "/etc/consul.d/cluster.secret"

  # To admit clients by their cloud identity, fill in this rule:
  # rules { platform = "k8s", namespace = "shop", service_account = "web", audience = "quorate-prod", services = ["web"], dns = true }
}

# Learns the zone, acts on termination notices if the platform gives any, and removes terminated machines. Set it on the clients too.
# Permission for this: `get` on `pods`, and before Kubernetes 1.35 on `nodes`, for all agents.
cloud {
  enabled = true
}
