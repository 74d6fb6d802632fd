# The servers or the clients. They are two calls of this module, so that one can wait for the other.

terraform {
  required_providers {
    azurerm = { source = "hashicorp/azurerm" }
  }
}

# The set is uniform, because a flexible one takes a new image only with a feature flag of the subscription.
resource "azurerm_linux_virtual_machine_scale_set" "agent" {
  name                = var.name
  resource_group_name = var.common.resource_group_name
  location            = var.common.location
  sku                 = var.instance_type
  instances           = coalesce(var.size, 0)
  zones               = var.common.zones
  admin_username      = "azureuser"
  source_image_id     = var.image_id
  custom_data         = base64encode(var.script)

  # Otherwise Azure starts extra machines and deletes some, which may have founded the cluster by then.
  overprovision = false

  # Otherwise a zone's outage leaves two servers in another zone for good.
  zone_balance = var.is_server

  # Otherwise the set ends at 100 machines.
  single_placement_group = false

  dynamic "source_image_reference" {
    for_each = var.image_id == null ? [var.common.stock_sku] : []

    content {
      publisher = "Debian"
      offer     = "debian-13"
      sku       = source_image_reference.value
      version   = "latest"
    }
  }

  admin_ssh_key {
    username   = "azureuser"
    public_key = var.common.ssh_public_key
  }

  identity {
    type         = "UserAssigned"
    identity_ids = [var.identity_id]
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
    network_security_group_id = var.security_group_id

    ip_configuration {
      name                                   = "primary"
      primary                                = true
      subnet_id                              = var.common.subnet_id
      application_security_group_ids         = [var.common.application_security_group_id]
      load_balancer_backend_address_pool_ids = var.backend_pool_ids
    }
  }

  # Keeps the console, where the boot script says why it waits.
  boot_diagnostics {}

  extension {
    name                 = "ready"
    publisher            = "Microsoft.ManagedServices"
    type                 = "ApplicationHealthLinux"
    type_handler_version = "1.0"

    # A machine is unhealthy after 40 s without an answer, so a restart does not cause a repair. Azure
    # waits as long before it calls a new machine healthy, which comes out of its time for an upgrade.
    settings = jsonencode({ protocol = "tcp", port = var.common.ready_port, intervalInSeconds = 10, numberOfProbes = 4 })

    # Running machines do not get new custom data or a new SSH key. With this, either also changes the
    # extension, which is a change that Azure's upgrade policy has to bring to each machine.
    force_update_tag = substr(sha256(jsonencode([var.script, var.common.ssh_public_key])), 0, 32)
  }

  # An old machine is deleted only once its replacement is healthy, and the first that is not stops the upgrade.
  # A change of the policy would replace the set, and end all its machines at once.
  upgrade_mode = "Rolling"

  rolling_upgrade_policy {
    maximum_surge_instances_enabled         = true
    max_batch_instance_percent              = var.is_server ? 5 : 20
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
    # The autoscale setting keeps the size. Dropping a zone would replace the set, and end all its machines at once.
    ignore_changes = [instances, rolling_upgrade_policy, zones]
  }
}

# Deleting a machine shrinks its set. This brings the set back to its size.
resource "azurerm_monitor_autoscale_setting" "size" {
  count = var.size == null ? 0 : 1

  name                = var.name
  resource_group_name = var.common.resource_group_name
  location            = var.common.location
  target_resource_id  = azurerm_linux_virtual_machine_scale_set.agent.id

  profile {
    name = "fixed"

    capacity {
      minimum = var.size
      default = var.size
      maximum = var.size
    }
  }
}

output "set" {
  description = "What the outputs and the tests need of the scale set."
  value = {
    id             = azurerm_linux_virtual_machine_scale_set.agent.id
    name           = azurerm_linux_virtual_machine_scale_set.agent.name
    instance_type  = azurerm_linux_virtual_machine_scale_set.agent.sku
    stock_sku      = one(azurerm_linux_virtual_machine_scale_set.agent.source_image_reference[*].sku)
    zones          = azurerm_linux_virtual_machine_scale_set.agent.zones
    disk_gib       = azurerm_linux_virtual_machine_scale_set.agent.os_disk[0].disk_size_gb
    overprovisions = azurerm_linux_virtual_machine_scale_set.agent.overprovision
    keeps_size     = length(azurerm_monitor_autoscale_setting.size) > 0
  }
}
