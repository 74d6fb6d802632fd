# One of three servers that find each other in Google Cloud.
# On each server, run:
#   sudo quorate setup -config-file=gce.hcl -secret-file=cluster.secret
# If the credentials are variables, first put them into /etc/consul.d/consul.env.
# The guide is docs/bootstrap-by-tag.md.
# For an instance group, follow docs/google-cloud.md: the default update replaces all servers at once.
# Least permission: `compute.instances.list`; with `instance_group` also `compute.instanceGroupManagers.list` and `compute.instanceGroupManagers.get`; with `zone_pattern`, the optional `compute.zones.list` avoids reading the other zones; a VM also needs the access scope `compute.readonly`.
# Credentials: the file of `credentials_file` or `GOOGLE_APPLICATION_CREDENTIALS` (service account, user, workload identity, impersonation); gcloud's `application_default_credentials.json`; the metadata server.

data_dir         = "/opt/consul"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=gce label_key=role label_value=prod-server"]

secure_join {
  # Turns on mutual TLS, gossip encryption and ACLs. Create the file once for the cluster with
  # `quorate secure-join init cluster.secret`.
  secret_file = "/etc/consul.d/cluster.secret"

  # To admit clients by their cloud identity, fill in this rule:
  # rules { platform = "gce", project = "shop", service_account = "prod-web@shop.iam.gserviceaccount.com", services = ["web"], dns = true }
}

# Learns the zone, acts on termination notices if the platform gives any, and removes terminated machines. Set it on the clients too.
# Permission for this: `compute.instances.get` and the scope `compute.readonly`, for servers.
cloud {
  enabled = true
}
