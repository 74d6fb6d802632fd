# Servers that come back with their data after all of them are lost, and a group of clients.
# docs/opentofu.md and docs/azure.md have the steps.

terraform {
  required_version = ">= 1.8"

  required_providers {
    azurerm = {
      source  = "hashicorp/azurerm"
      version = "~> 4.74"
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

  groups = {
    server = {
      size          = var.server_count
      type          = coalesce(var.server_instance_type, local.is_arm ? "Standard_D2ps_v5" : "Standard_D2s_v5")
      image         = var.image_id
      backend_pools = null
    }
    client = {
      size          = var.client_count
      type          = coalesce(var.client_instance_type, local.is_arm ? "Standard_B2pls_v2" : "Standard_B2ls_v2")
      image         = var.client_image_id == null ? var.image_id : var.client_image_id
      backend_pools = var.client_backend_pool_ids
    }
  }
}

resource "azurerm_resource_group" "cluster" {
  name     = var.name
  location = var.location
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

  # Azure proves no name of a machine, so the rule can only keep clients from the servers' names.
  rule = {
    tenant       = data.azurerm_client_config.current.tenant_id
    subscription = data.azurerm_client_config.current.subscription_id
    object_id    = azurerm_user_assigned_identity.client.principal_id
    audience     = azuread_application_identifier_uri.cluster.identifier_uri
    name_prefix  = "${var.name}-client"
  }

  proof = {
    audience        = azuread_application_identifier_uri.cluster.identifier_uri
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
  server_settings           = var.server_settings
  backup_interval           = var.backup_interval
  backup_retain             = var.backup_retain
  client_package            = var.client_package
  client_services           = var.client_services
  client_settings           = var.client_settings
  client_waits_for_services = var.client_waits_for_services
}

# The sets are uniform, because a flexible one takes a new image only with a feature flag of the subscription.
resource "azurerm_linux_virtual_machine_scale_set" "agent" {
  for_each = local.groups

  name                = "${var.name}-${each.key}"
  resource_group_name = azurerm_resource_group.cluster.name
  location            = var.location
  sku                 = each.value.type
  instances           = coalesce(each.value.size, 0)
  zones               = ["1", "2", "3"]
  admin_username      = "azureuser"
  source_image_id     = each.value.image
  custom_data         = base64encode(module.agent.scripts[each.key])

  # Otherwise Azure starts extra machines and deletes some, which may have founded the cluster by then.
  overprovision = false

  # Otherwise the set ends at 100 machines.
  single_placement_group = false

  dynamic "source_image_reference" {
    for_each = each.value.image == null ? [local.is_arm ? "13-arm64" : "13-gen2"] : []

    content {
      publisher = "Debian"
      offer     = "debian-13"
      sku       = source_image_reference.value
      version   = "latest"
    }
  }

  admin_ssh_key {
    username   = "azureuser"
    public_key = var.ssh_public_key
  }

  identity {
    type         = "UserAssigned"
    identity_ids = [local.identities[each.key].id]
  }

  # With a write cache, a host's crash could lose what Raft has stored.
  os_disk {
    caching              = "ReadOnly"
    disk_size_gb         = var.disk_gib
    storage_account_type = "Premium_LRS"
  }

  network_interface {
    name                      = "primary"
    primary                   = true
    network_security_group_id = azurerm_network_security_group.agent[each.key].id

    ip_configuration {
      name                                   = "primary"
      primary                                = true
      subnet_id                              = var.subnet_id
      application_security_group_ids         = [azurerm_application_security_group.agents.id]
      load_balancer_backend_address_pool_ids = each.value.backend_pools
    }
  }

  # Keeps the console, where the boot script says why it waits.
  boot_diagnostics {}

  extension {
    name                 = "ready"
    publisher            = "Microsoft.ManagedServices"
    type                 = "ApplicationHealthLinux"
    type_handler_version = "1.0"
    settings             = jsonencode({ protocol = "tcp", port = module.agent.ready_port })

    # Running machines do not get new custom data. A change of the extension makes Azure replace them.
    force_update_tag = substr(sha256(module.agent.scripts[each.key]), 0, 32)
  }

  # An old machine is deleted only once its replacement is healthy, and the first that is not stops the upgrade.
  # A change of the policy would replace the set, and end all its machines at once.
  upgrade_mode = "Rolling"

  rolling_upgrade_policy {
    maximum_surge_instances_enabled         = true
    max_batch_instance_percent              = each.key == "server" ? 5 : 20
    max_unhealthy_upgraded_instance_percent = 0
    cross_zone_upgrades_enabled             = false
    pause_time_between_batches              = "PT30S"

    # What a broken image has left behind must not block the way back.
    max_unhealthy_instance_percent         = 100
    prioritize_unhealthy_instances_enabled = true
  }

  # The time covers a boot, a restore, and the ten minutes that a new role may take to work.
  automatic_instance_repair {
    enabled      = true
    action       = "Replace"
    grace_period = "PT30M"
  }

  # Gives an agent the time to leave before its machine ends.
  termination_notification {
    enabled = true
    timeout = "PT5M"
  }

  # An apply waits for the upgrade, in which each batch waits for that notice.
  timeouts {
    update = "4h"
  }

  lifecycle {
    # The autoscale setting keeps the size.
    ignore_changes = [instances, rolling_upgrade_policy]
  }

  # `tofu destroy` must keep these until the agents have left.
  depends_on = [
    azuread_service_principal.cluster,
    azurerm_network_security_rule.agents,
    azurerm_role_assignment.find_servers,
    azurerm_role_assignment.read_secret,
    azurerm_role_assignment.store_backups,
  ]
}

# Deleting a machine shrinks its set. This brings the set back to its size.
resource "azurerm_monitor_autoscale_setting" "size" {
  for_each = { for role, group in local.groups : role => group.size if group.size != null }

  name                = "${var.name}-${each.key}"
  resource_group_name = azurerm_resource_group.cluster.name
  location            = var.location
  target_resource_id  = azurerm_linux_virtual_machine_scale_set.agent[each.key].id

  profile {
    name = "fixed"

    capacity {
      minimum = each.value
      default = each.value
      maximum = each.value
    }
  }
}
