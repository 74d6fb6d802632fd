# One of three servers that find each other in any cloud, with a tag.
# On each server, run:
#   sudo quorate setup -config-file=auto-tag.hcl -secret-file=cluster.secret
# If the credentials are variables, first put them into /etc/consul.d/consul.env.
# The guide is docs/bootstrap-by-tag.md.
# Least permission: those of the cloud's own provider.
# Credentials: those of the cloud's own provider: the machine's identity in AWS, Azure, Google Cloud, Kubernetes, Oracle, Alibaba, Tencent and IBM; elsewhere a token, by that provider's variable.

data_dir         = "/opt/consul"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=auto tag_key=role tag_value=prod-server"]

secure_join {
  # Turns on mutual TLS, gossip encryption and ACLs. Create the file once for the cluster with
  # `quorate secure-join init cluster.secret`.
  secret_file = "/etc/consul.d/cluster.secret"

  # To admit a group of clients for years, add the rule that this command prints, and put web.token into
  # their image. STRING is like the entry of retry_join, with the clients' tag.
  #   quorate secure-join lasting-token -group=web -machines='STRING' -service=web -dns cluster.secret
  # Clients need no credentials for the API if their retry_join has a DNS name or fixed addresses of the servers.
}

# Removes terminated clients, and learns the zone if the provider lists one. Set it on the clients too.
cloud {
  enabled = true
}
