# One of three servers that find each other in Azure. The same file on each of them:
#   quorate agent -config-file config/clouds/azure.hcl
# Least permission: `Microsoft.Network/networkInterfaces/read`; for tags of machines, and to leave out stopped ones, `Microsoft.Compute/virtualMachines/read`; for scale sets `Microsoft.Compute/virtualMachineScaleSets/read`, `.../virtualMachines/read` and `.../networkInterfaces/read`; for public addresses `Microsoft.Network/publicIPAddresses/read`.
# Credentials: `tenant_id`, `client_id` and `secret_access_key`, or their `ARM_...` and `AZURE_...` variables; the workload identity of `AZURE_FEDERATED_TOKEN_FILE`; the managed identity of the machine, the service, or the server under Azure Arc.

data_dir         = "/var/lib/quorate"
server           = true
bootstrap_expect = 3
# The query must find only this cluster, here called "prod". Give every other cluster its own tag or group.
retry_join       = ["provider=azure subscription_id=00000000-0000-0000-0000-000000000000 tag_name=role tag_value=prod-server"]

# Learns the zone, acts on notices, and removes terminated machines. Set it on the clients too.
# Permission for this: `Microsoft.Compute/virtualMachines/read` and `Microsoft.Compute/virtualMachineScaleSets/virtualMachines/read`, for servers.
cloud {
  enabled = true
  # Polling them makes your own restarts wait for up to 15 minutes.
  # azure_scheduled_events = true
}
