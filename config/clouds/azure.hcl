# One of three servers that find each other in Azure.
# On each server, run:
#   sudo quorate setup -config-file=azure.hcl -secret-file=cluster.secret
# If the credentials are variables, first put them into /etc/consul.d/consul.env.
# The guide is docs/bootstrap-by-tag.md.
# For a scale set, follow docs/azure.md: with the default settings, an update can replace all servers at once.
# Least permission: `Microsoft.Network/networkInterfaces/read`; for tags of machines, and to leave out stopped ones, `Microsoft.Compute/virtualMachines/read`; for scale sets `Microsoft.Compute/virtualMachineScaleSets/read`, `.../virtualMachines/read` and `.../networkInterfaces/read`; for public addresses `Microsoft.Network/publicIPAddresses/read`, and in uniform sets `Microsoft.Compute/virtualMachineScaleSets/publicIPAddresses/read`.
# Credentials: `tenant_id`, `client_id` and `secret_access_key`, or their `ARM_...` and `AZURE_...` variables; the workload identity of `AZURE_FEDERATED_TOKEN_FILE`; the managed identity of the machine, the service, or the server under Azure Arc.

data_dir         = "/opt/consul"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=azure tag_name=role tag_value=prod-server"]

secure_join {
  # Turns on mutual TLS, gossip encryption and ACLs. Create the file once for the cluster with
  # `quorate secure-join init cluster.secret`.
  secret_file = "/etc/consul.d/cluster.secret"

  # To admit clients by their cloud identity, fill in this rule:
  # rules { platform = "azure", tenant = "ID", subscription = "ID", object_id = "ID", audience = "api://ID", services = ["web"], dns = true }
}

# Learns the zone, acts on termination notices if the platform gives any, and removes terminated machines. Set it on the clients too.
# Permission for this: `Microsoft.Compute/virtualMachines/read` and `Microsoft.Compute/virtualMachineScaleSets/virtualMachines/read`, for servers.
cloud {
  enabled = true
  # Polling them makes your own restarts wait for up to 15 minutes.
  # azure_scheduled_events = true
}
