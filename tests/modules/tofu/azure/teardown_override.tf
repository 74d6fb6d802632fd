# `tofu test` ends by destroying what it has created.

resource "azurerm_resource_group" "cluster" {
  lifecycle {
    prevent_destroy = false
  }
}

resource "azurerm_key_vault" "cluster" {
  lifecycle {
    prevent_destroy = false
  }
}

resource "azurerm_storage_account" "backups" {
  lifecycle {
    prevent_destroy = false
  }
}

resource "azurerm_storage_container" "backups" {
  lifecycle {
    prevent_destroy = false
  }
}
