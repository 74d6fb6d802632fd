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

run "stock_debian_installs_the_package" {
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
