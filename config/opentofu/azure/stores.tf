# The places for the secret file and the backups.
#
# Their names come from a data source, which a plan may not know if the module has `depends_on`. So they are
# in ignore_changes.

# The operator stores the secret file here, so that it never enters OpenTofu's state. Until then the
# servers restart and try again.
resource "azurerm_key_vault" "cluster" {
  name                       = local.global_name
  resource_group_name        = azurerm_resource_group.cluster.name
  location                   = var.location
  tenant_id                  = data.azurerm_client_config.current.tenant_id
  sku_name                   = "standard"
  rbac_authorization_enabled = true

  lifecycle {
    prevent_destroy = true
    ignore_changes  = [name]
  }
}

resource "azurerm_storage_account" "backups" {
  name                            = local.global_name
  resource_group_name             = azurerm_resource_group.cluster.name
  location                        = var.location
  account_tier                    = "Standard"
  account_replication_type        = "ZRS"
  allow_nested_items_to_be_public = false

  # OpenTofu's state has the account's keys, so they must not work.
  shared_access_key_enabled = false

  # What the servers have deleted can be brought back for a week.
  blob_properties {
    delete_retention_policy {
      days = 7
    }

    container_delete_retention_policy {
      days = 7
    }
  }

  lifecycle {
    prevent_destroy = true
    ignore_changes  = [name]
  }
}

resource "azurerm_storage_container" "backups" {
  name               = "backups"
  storage_account_id = azurerm_storage_account.backups.id

  lifecycle {
    prevent_destroy = true
  }
}
