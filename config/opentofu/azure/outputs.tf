output "secret_id" {
  description = "The URL of the secret file in Key Vault."
  value       = local.secret_url
}

output "key_vault_name" {
  description = "Store the secret file here with `az keyvault secret set --name cluster`."
  value       = azurerm_key_vault.cluster.name
}

output "backup_url" {
  description = "For `quorate snapshot list`, `inspect`, `save` and `restore`."
  value       = local.backup_url
}

output "resource_group_name" {
  description = "Holds the scale sets and the security groups."
  value       = azurerm_resource_group.cluster.name
}

output "client_group_name" {
  description = "The name of the clients' scale set, and of their security group."
  value       = module.client.set.name
}

output "client_group_id" {
  description = "The clients' scale set. With `client_count = null`, attach your autoscale setting to it."
  value       = module.client.set.id
}

output "client_role" {
  description = "The principal id of the identity with which machines may enrol as clients. Assign your application's roles to it."
  value       = azurerm_user_assigned_identity.client.principal_id
}

output "client_security_group_id" {
  description = "Open your application's ports in this group, with priorities below 4000."
  value       = azurerm_network_security_group.agent["client"].id
}

output "server_role" {
  description = "The principal id of the servers' identity."
  value       = azurerm_user_assigned_identity.server.principal_id
}

output "server_security_group_id" {
  description = "Open further ports in this group, such as 8300 for another datacenter."
  value       = azurerm_network_security_group.agent["server"].id
}
