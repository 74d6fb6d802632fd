# One of three servers that find each other in Google Cloud. The same file on each of them:
#   quorate agent -config-file config/clouds/gce.hcl
# Least permission: `compute.instances.list`; with `instance_group` also `compute.instanceGroupManagers.list` and `compute.instanceGroupManagers.get`; with `zone_pattern`, the optional `compute.zones.list` avoids reading the other zones; a VM also needs the access scope `compute.readonly`.
# Credentials: the file of `credentials_file` or `GOOGLE_APPLICATION_CREDENTIALS` (service account, user, workload identity, impersonation); gcloud's `application_default_credentials.json`; the metadata server.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=gce label_key=role label_value=prod-server"]

# Learns the zone, acts on notices, and removes terminated machines. Set it on the clients too.
# Permission for this: `compute.instances.get` and the scope `compute.readonly`, for servers.
cloud {
  enabled = true
}
