# `tofu test` applies the module with the providers' schemas and checks, and calls no cloud.

mock_provider "azurerm" {
  mock_data "azurerm_client_config" {
    defaults = {
      tenant_id       = "00000000-0000-0000-0000-00000000007e"
      subscription_id = "00000000-0000-0000-0000-00000000005b"
      object_id       = "00000000-0000-0000-0000-000000000001"
    }
  }

  mock_resource "azurerm_resource_group" {
    defaults = { id = "/subscriptions/00000000-0000-0000-0000-00000000005b/resourceGroups/quorate" }
  }

  mock_resource "azurerm_key_vault" {
    defaults = {
      id        = "/subscriptions/00000000-0000-0000-0000-00000000005b/resourceGroups/quorate/providers/Microsoft.KeyVault/vaults/cluster"
      vault_uri = "https://cluster.vault.azure.net/"
    }
  }

  mock_resource "azurerm_storage_account" {
    defaults = { id = "/subscriptions/00000000-0000-0000-0000-00000000005b/resourceGroups/quorate/providers/Microsoft.Storage/storageAccounts/backups" }
  }

  mock_resource "azurerm_application_security_group" {
    defaults = { id = "/subscriptions/00000000-0000-0000-0000-00000000005b/resourceGroups/quorate/providers/Microsoft.Network/applicationSecurityGroups/agents" }
  }

  mock_resource "azurerm_network_security_group" {
    defaults = { id = "/subscriptions/00000000-0000-0000-0000-00000000005b/resourceGroups/quorate/providers/Microsoft.Network/networkSecurityGroups/agent" }
  }

  mock_resource "azurerm_linux_virtual_machine_scale_set" {
    defaults = { id = "/subscriptions/00000000-0000-0000-0000-00000000005b/resourceGroups/quorate/providers/Microsoft.Compute/virtualMachineScaleSets/agent" }
  }
}

mock_provider "azuread" {
  mock_resource "azuread_application_registration" {
    defaults = {
      id        = "/applications/00000000-0000-0000-0000-0000000000a0"
      client_id = "6f1c2b7e-53a4-4d19-9c60-2e8b7a41d0a1"
    }
  }
}

override_resource {
  target = azurerm_user_assigned_identity.server
  values = {
    id           = "/subscriptions/00000000-0000-0000-0000-00000000005b/resourceGroups/quorate/providers/Microsoft.ManagedIdentity/userAssignedIdentities/server"
    client_id    = "00000000-0000-0000-0000-0000000000c0"
    principal_id = "00000000-0000-0000-0000-0000000000b0"
  }
}

override_resource {
  target = azurerm_user_assigned_identity.client
  values = {
    id           = "/subscriptions/00000000-0000-0000-0000-00000000005b/resourceGroups/quorate/providers/Microsoft.ManagedIdentity/userAssignedIdentities/client"
    client_id    = "00000000-0000-0000-0000-0000000000c1"
    principal_id = "00000000-0000-0000-0000-0000000000b1"
  }
}

variables {
  location       = "westeurope"
  subnet_id      = "/subscriptions/00000000-0000-0000-0000-00000000005b/resourceGroups/network/providers/Microsoft.Network/virtualNetworks/main/subnets/agents"
  package        = { url = "https://example.com/quorate.deb", sha256 = "0000000000000000000000000000000000000000000000000000000000000000" }
  ca_digest      = "sha256:0000000000000000000000000000000000000000000000000000000000000000"
  ssh_public_key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
  ssh_networks   = ["10.0.0.0/24"]
}

# These two come first, because the zones of existing sets do not change.
run "one_zone_is_refused" {
  command = plan

  variables {
    zones = ["1"]
  }

  expect_failures = [var.zones]
}

run "two_zones_are_taken_with_a_warning" {
  command = plan

  variables {
    zones = ["1", "3"]
  }

  assert {
    condition     = module.server.set.zones == toset(["1", "3"]) && module.client.set.zones == toset(["1", "3"])
    error_message = "The sets are in other zones."
  }

  expect_failures = [check.three_zones]
}

run "stock_debian_installs_the_package" {
  assert {
    condition     = module.server.set.disk_gib == 128 && module.client.set.disk_gib == 32
    error_message = "The servers' disk is too slow, or the clients pay for it too."
  }

  assert {
    condition     = module.server.set.stock_sku == "13-gen2"
    error_message = "The servers do not start Debian."
  }

  assert {
    condition     = strcontains(module.agent.scripts.client, var.package.url)
    error_message = "The clients do not install the package."
  }

  assert {
    condition     = !module.server.set.overprovisions
    error_message = "Azure may delete servers that have founded the cluster."
  }
}

run "arm_gets_its_image_and_sizes" {
  variables {
    architecture = "arm64"
  }

  assert {
    condition = [
      for set in [module.client.set, module.server.set] : "${set.instance_type} ${set.stock_sku}"
    ] == ["Standard_B2pls_v2 13-arm64", "Standard_D2ps_v5 13-arm64"]
    error_message = "The machines are not for ARM."
  }
}

run "clients_can_have_their_own_image_and_autoscaler" {
  variables {
    client_image_id = "/subscriptions/00000000-0000-0000-0000-00000000005b/resourceGroups/quorate/providers/Microsoft.Compute/images/web"
    client_count    = null
  }

  assert {
    condition     = module.client.set.stock_sku == null && module.server.set.stock_sku != null
    error_message = "client_image_id is not for the clients alone."
  }

  assert {
    condition     = module.server.set.keeps_size && !module.client.set.keeps_size
    error_message = "A scale set can have only one autoscale setting."
  }
}

run "large_disks_of_servers_do_not_shrink" {
  variables {
    disk_gib = 256
  }

  assert {
    condition     = module.server.set.disk_gib == 256
    error_message = "The servers' disk is smaller than disk_gib."
  }
}

run "servers_can_keep_a_small_disk" {
  variables {
    server_disk_gib = 32
  }

  assert {
    condition     = module.server.set.disk_gib == 32
    error_message = "server_disk_gib has no effect."
  }
}

run "existing_application_is_the_audience" {
  variables {
    application = { client_id = "0B9E4C52-7A31-4F68-8D20-5C1E9A7B3F46" }
  }

  assert {
    condition     = length(azuread_application_registration.cluster) + length(azuread_application_identifier_uri.cluster) + length(azuread_service_principal.cluster) == 0
    error_message = "The module still writes to Entra ID."
  }

  assert {
    condition     = alltrue([for script in module.agent.scripts : strcontains(script, "audience = \"api://0b9e4c52-7a31-4f68-8d20-5c1e9a7b3f46\"")])
    error_message = "The servers and the clients do not both name the application."
  }
}

run "uri_of_an_application_is_refused" {
  command = plan

  variables {
    application = { client_id = "api://0b9e4c52-7a31-4f68-8d20-5c1e9a7b3f46" }
  }

  expect_failures = [var.application]
}
