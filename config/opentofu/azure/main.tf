# Servers that come back with their data after all of them are lost, and a group of clients.
# docs/opentofu.md and docs/azure.md have the steps.

terraform {
  required_version = ">= 1.8"

  required_providers {
    # Older versions use an API of Key Vault that Azure retires on 27 February 2027.
    azurerm = {
      source  = "hashicorp/azurerm"
      version = "~> 4.81"
    }
    azuread = {
      source  = "hashicorp/azuread"
      version = "~> 3.8"
    }
  }
}

data "azurerm_client_config" "current" {}

locals {
  roles  = toset(["server", "client"])
  is_arm = var.architecture == "arm64"

  # The names of vaults and storage accounts are unique in all of Azure, and have at most 24 characters.
  global_name = "quorate${substr(sha256("${data.azurerm_client_config.current.subscription_id}/${var.name}"), 0, 16)}"

  backup_url = "azure://${azurerm_storage_container.backups.name}?account=${azurerm_storage_account.backups.name}"
  secret_url = "${azurerm_key_vault.cluster.vault_uri}secrets/cluster"

  # What both scale sets have in common.
  machines = {
    resource_group_name           = azurerm_resource_group.cluster.name
    location                      = var.location
    subnet_id                     = var.subnet_id
    application_security_group_id = azurerm_application_security_group.agents.id
    stock_sku                     = local.is_arm ? "13-arm64" : "13-gen2"
    ssh_public_key                = var.ssh_public_key
    zones                         = var.zones
    ready_port                    = module.agent.ready_port
  }
}

# It only warns, because some regions offer a size in no more than two zones.
check "three_zones" {
  assert {
    condition     = length(var.zones) >= 3
    error_message = "With two zones, the loss of one can stop the cluster."
  }
}

resource "azurerm_resource_group" "cluster" {
  name     = var.name
  location = var.location

  # It holds the secret file and the backups.
  lifecycle {
    prevent_destroy = true
  }
}

module "agent" {
  source = "../aws/agent"

  cloud      = "azure"
  backup_url = local.backup_url

  # The identities are named, because Azure Policy may give a machine more of them.
  retry_join = {
    for role, identity in local.identities :
    role => "provider=azure subscription_id=${data.azurerm_client_config.current.subscription_id} resource_group=${var.name} vm_scale_set=${var.name}-server client_id=${identity.client_id}"
  }

  # Changing this can take a new scale set.
  fixed = { image = var.image_id == null ? "stock Debian" : "an image_id" }

  # Azure proves no name of a machine, so the rule can only keep clients from the servers' names.
  rule = {
    tenant       = data.azurerm_client_config.current.tenant_id
    subscription = data.azurerm_client_config.current.subscription_id
    object_id    = azurerm_user_assigned_identity.client.principal_id
    audience     = local.audience
    name_prefix  = "${var.name}-client"
  }

  proof = {
    audience        = local.audience
    azure_client_id = azurerm_user_assigned_identity.client.client_id
  }

  secret_program = templatefile("${path.module}/secret.tftpl", {
    client_id  = azurerm_user_assigned_identity.server.client_id
    secret_url = local.secret_url
  })

  has_own_image             = var.image_id != null
  package                   = var.package
  datacenter                = var.datacenter
  ca_digest                 = var.ca_digest
  server_count              = var.server_count
  server_settings           = var.server_settings
  backup_interval           = var.backup_interval
  backup_retain             = var.backup_retain
  client_package            = var.client_package
  client_services           = var.client_services
  client_settings           = var.client_settings
  client_waits_for_services = var.client_waits_for_services
}

module "server" {
  source = "./scale-set"

  name              = "${var.name}-server"
  is_server         = true
  size              = var.server_count
  instance_type     = coalesce(var.server_instance_type, local.is_arm ? "Standard_D2ps_v5" : "Standard_D2s_v5")
  image_id          = var.image_id
  disk_gib          = coalesce(var.server_disk_gib, max(var.disk_gib, 128))
  script            = module.agent.scripts.server
  identity_id       = azurerm_user_assigned_identity.server.id
  security_group_id = azurerm_network_security_group.agent["server"].id
  common            = local.machines

  # `tofu destroy` must keep these until the agents have left.
  depends_on = [
    azuread_service_principal.cluster,
    azurerm_network_security_rule.agents,
    azurerm_role_assignment.find_servers,
    azurerm_role_assignment.read_secret,
    azurerm_role_assignment.store_backups,
  ]
}

module "client" {
  source = "./scale-set"

  name              = "${var.name}-client"
  is_server         = false
  size              = var.client_count
  instance_type     = coalesce(var.client_instance_type, local.is_arm ? "Standard_B2pls_v2" : "Standard_B2ls_v2")
  image_id          = var.client_image_id == null ? var.image_id : var.client_image_id
  disk_gib          = var.disk_gib
  script            = module.agent.scripts.client
  identity_id       = azurerm_user_assigned_identity.client.id
  security_group_id = azurerm_network_security_group.agent["client"].id
  backend_pool_ids  = var.client_backend_pool_ids
  common            = local.machines

  # A new client may need the servers' new rule, and Azure gives up an upgrade within minutes.
  depends_on = [module.server]
}
