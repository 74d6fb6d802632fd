# What the machines may do in Azure, and which ports they open to each other.

locals {
  identities = { server = azurerm_user_assigned_identity.server, client = azurerm_user_assigned_identity.client }
  audience   = var.application == null ? azuread_application_identifier_uri.cluster[0].identifier_uri : "api://${lower(var.application.client_id)}"
}

resource "azurerm_user_assigned_identity" "server" {
  name                = "${var.name}-server"
  resource_group_name = azurerm_resource_group.cluster.name
  location            = var.location
}

resource "azurerm_user_assigned_identity" "client" {
  name                = "${var.name}-client"
  resource_group_name = azurerm_resource_group.cluster.name
  location            = var.location
}

# With `principal_type`, Azure accepts an identity that is too new to have reached all of Entra ID.
resource "azurerm_role_assignment" "find_servers" {
  for_each = local.roles

  role_definition_name = "Reader"
  scope                = azurerm_resource_group.cluster.id
  principal_id         = local.identities[each.key].principal_id
  principal_type       = "ServicePrincipal"
}

resource "azurerm_role_assignment" "read_secret" {
  role_definition_name = "Key Vault Secrets User"
  scope                = azurerm_key_vault.cluster.id
  principal_id         = azurerm_user_assigned_identity.server.principal_id
  principal_type       = "ServicePrincipal"
}

resource "azurerm_role_assignment" "store_backups" {
  role_definition_name = "Storage Blob Data Contributor"
  scope                = azurerm_storage_account.backups.id
  principal_id         = azurerm_user_assigned_identity.server.principal_id
  principal_type       = "ServicePrincipal"
}

# Taken straight from the data source, this would replace the assignment whenever a plan does not know it.
resource "terraform_data" "first_operator" {
  input = data.azurerm_client_config.current.object_id

  lifecycle {
    ignore_changes = [input]
  }
}

resource "azurerm_role_assignment" "store_secret" {
  role_definition_name = "Key Vault Secrets Officer"
  scope                = azurerm_key_vault.cluster.id
  principal_id         = var.secret_officer_id == null ? terraform_data.first_operator.input : var.secret_officer_id
}

# A client enrols with a token for this application, which is of no use anywhere else.
resource "azuread_application_registration" "cluster" {
  count = var.application == null ? 1 : 0

  display_name = "Quorate cluster ${var.name}"
}

resource "azuread_application_identifier_uri" "cluster" {
  count = var.application == null ? 1 : 0

  application_id = azuread_application_registration.cluster[0].id
  identifier_uri = "api://${azuread_application_registration.cluster[0].client_id}"
}

# Without it, Entra ID issues no token for the application.
resource "azuread_service_principal" "cluster" {
  count = var.application == null ? 1 : 0

  client_id = azuread_application_registration.cluster[0].client_id
}

resource "azurerm_application_security_group" "agents" {
  name                = "${var.name}-agents"
  resource_group_name = azurerm_resource_group.cluster.name
  location            = var.location
}

resource "azurerm_network_security_group" "agent" {
  for_each = local.roles

  name                = "${var.name}-${each.key}"
  resource_group_name = azurerm_resource_group.cluster.name
  location            = var.location
}

# The rules take the priorities from 4000 on, so that the operator's own come first.
resource "azurerm_network_security_rule" "agents" {
  for_each = { server = "8300-8301", client = "8301" }

  name                                  = "agents"
  resource_group_name                   = azurerm_resource_group.cluster.name
  network_security_group_name           = azurerm_network_security_group.agent[each.key].name
  priority                              = 4000
  direction                             = "Inbound"
  access                                = "Allow"
  protocol                              = "*"
  source_application_security_group_ids = [azurerm_application_security_group.agents.id]
  source_port_range                     = "*"
  destination_address_prefix            = "*"
  destination_port_range                = each.value
}

resource "azurerm_network_security_rule" "ssh" {
  for_each = length(var.ssh_networks) > 0 ? local.roles : []

  name                        = "ssh"
  resource_group_name         = azurerm_resource_group.cluster.name
  network_security_group_name = azurerm_network_security_group.agent[each.key].name
  priority                    = 4010
  direction                   = "Inbound"
  access                      = "Allow"
  protocol                    = "Tcp"
  source_address_prefixes     = var.ssh_networks
  source_port_range           = "*"
  destination_address_prefix  = "*"
  destination_port_range      = "22"
}

resource "azurerm_network_security_rule" "probes" {
  name                        = "load-balancer-probes"
  resource_group_name         = azurerm_resource_group.cluster.name
  network_security_group_name = azurerm_network_security_group.agent["client"].name
  priority                    = 4020
  direction                   = "Inbound"
  access                      = "Allow"
  protocol                    = "*"
  source_address_prefix       = "AzureLoadBalancer"
  source_port_range           = "*"
  destination_address_prefix  = "*"
  destination_port_range      = "*"
}

# By default, Azure opens all ports to the whole virtual network.
resource "azurerm_network_security_rule" "others" {
  for_each = local.roles

  name                        = "others"
  resource_group_name         = azurerm_resource_group.cluster.name
  network_security_group_name = azurerm_network_security_group.agent[each.key].name
  priority                    = 4096
  direction                   = "Inbound"
  access                      = "Deny"
  protocol                    = "*"
  source_address_prefix       = "*"
  source_port_range           = "*"
  destination_address_prefix  = "*"
  destination_port_range      = "*"

  depends_on = [azurerm_network_security_rule.agents]
}
