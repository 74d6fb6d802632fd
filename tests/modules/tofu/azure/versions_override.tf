# conda-forge, from which install-tofu takes the providers, has no azurerm after 4.74.

terraform {
  required_providers {
    azurerm = {
      source  = "hashicorp/azurerm"
      version = "~> 4.74"
    }
  }
}
